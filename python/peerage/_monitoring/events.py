"""Merges the workers' log lines into the fleet's events.

Most events are logged by every worker. So equal lines of different workers are one event, and equal lines of one worker
are several.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Iterable, Mapping
from typing import TypedDict

from .usage_text import span

SAME_S = 30  # workers notice an event at different moments, and their clocks may differ, by up to this time
MEETING_S = 3  # within this time, a new worker discovers the existing workers
OF_ITSELF = ("This process", "This node", "Peers had declared this node", "Another node")  # about the logging worker

# The engine's lines about a member, after its address (native/shell/loop/membership.c).
JOINED = "joined"
DOWN = "is down"
BACK = "is back"
LEFT = "left"
REPLACED = "was started anew"  # a new worker took over the address before the old one was detected as down

# A new worker logs this line too, when it finds an open breaker. So the event must not say that it opened just then.
_BREAKER_OPENED = re.compile(r"' has opened its (?=circuit breaker, [^']*$)")
_SECONDS_OF_PAUSE = re.compile(r"(?<= is paused for )([\d.]+) s$")

Line = tuple[float, int, str]  # the time, the level and the text


class Event(TypedDict):
    time: float
    level: int
    text: str


def merge(lines: Mapping[str, Iterable[Line]], starts: Mapping[str, float]) -> list[Event]:
    """Return each event once, the newest first. Both arguments are by address, and `starts` has the live members."""
    told = sorted(
        (*line, teller) for teller, logged in lines.items() for raw in logged for line in _news(raw, teller, starts)
    )
    events: list[Event] = []
    latest: dict[str, tuple[float, set[str]]] = {}  # by text: when it last happened, and which workers logged it
    for at, level, text, teller in told:
        began, tellers = latest.get(text, (at, None))
        if tellers is None or teller in tellers or at - began > SAME_S:
            events.append(Event(time=at, level=level, text=text))
            latest[text] = at, {teller}
        else:
            tellers.add(teller)
    return events[::-1]


def _news(line: Line, teller: str, starts: Mapping[str, float]) -> list[Line]:
    """Return the events in one log line, worded so that they are equal for all workers."""
    at, level, text = line
    address, _, what = text.partition(" ")
    if what == REPLACED:
        return [(at, logging.INFO, f"{address} {DOWN}"), (at + 0.001, level, f"{address} {JOINED}")]
    if what == JOINED:
        return [(at, level, text)] if _has_seen_start(teller, address, at, starts) else []
    if level <= logging.DEBUG or text.startswith("Peer layer on"):
        return []
    text = _SECONDS_OF_PAUSE.sub(lambda found: span(float(found[1])), text)
    text = _BREAKER_OPENED.sub("' has an open ", text)
    return [(at, level, f"{teller}: {text}" if text.startswith(OF_ITSELF) else text)]


def _has_seen_start(teller: str, address: str, at: float, starts: Mapping[str, float]) -> bool:
    """Return whether a worker started after `teller`. A new worker also logs "joined" for each existing member."""
    teller_start = starts.get(teller, at)
    if address in starts and starts[address] <= at:
        return starts[address] > teller_start
    return at > teller_start + MEETING_S

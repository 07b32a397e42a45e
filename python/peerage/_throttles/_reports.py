"""Describes this worker's throttles for the monitors: the engine's figures, and what only the callers know."""

from __future__ import annotations

import dataclasses
from collections import OrderedDict
from types import CodeType
from typing import Any, NamedTuple

from .. import _native
from .._base.interruptions import expected
from .._base.log_lines import printable
from .._node.throttle_names import OTHERS_MARK, is_of_visitor

NAMES_MAX = 1000
LABEL_CHARS_MAX = 200
STRAGGLERS_MS = 2000  # a failure this soon after the last one does not count as a trial
SHIELDED = "a request of a shielded client"


class Event(NamedTuple):
    text: str
    at_ms: int


class RunningBlock(NamedTuple):
    name: str
    seconds: float
    place: str  # such as "app.py:12"


@dataclasses.dataclass(slots=True)
class History:
    """The latest events of one throttle name in this process."""

    limits: dict[str, Any]
    failure: Event | None = None
    refusal: Event | None = None
    pause: Event | None = None  # the cause and the end time of the pause that ends last
    pattern: str | None = None  # the pattern in the `throttle` dict from which the limits come
    holder: str | None = None  # a digest of the paused credentials, which is the same for all models


# These map names to histories, in LRU order. Throttles of models and of users have a separate dict, so that they never
# evict a declared throttle.
_histories: OrderedDict[str, History] = OrderedDict()
_histories_of_visitors: OrderedDict[str, History] = OrderedDict()


def _histories_for(name: str) -> OrderedDict[str, History]:
    return _histories_of_visitors if is_of_visitor(name) else _histories


def note_limits(name: str, limits: dict[str, Any]) -> History:
    """Note that the name is used with these limits, and return its history."""
    name = _shown_name(name)
    histories = _histories_for(name)
    history = histories.get(name) or History(limits)
    if limits:  # a throttle object without limits serves only to pause
        history.limits = limits
    histories[name] = history
    try:
        histories.move_to_end(name)
        if len(histories) > NAMES_MAX:
            histories.popitem(last=False)
    except expected(KeyError):  # another thread has just dropped it
        pass
    return history


def _shown_name(name: str) -> str:
    return name.removesuffix(OTHERS_MARK) or name


def note_failure(native: _native.Node, name: str, limits: dict[str, Any], label: str) -> None:
    """Record a failed block. While the breaker is open, only a failed trial replaces the failure that opened it.

    Any other failing block began before the breaker opened, and usually ends soon afterwards."""
    history = note_limits(name, limits)
    is_other = history.failure is not None and history.failure.text != label
    is_recent = history.failure is not None and _native.wall_ms() < history.failure.at_ms + STRAGGLERS_MS
    if not (is_other and is_recent and "failures" in limits and engine_row(native, name).get("breaker_open")):
        history.failure = Event(label, _native.wall_ms())


def note_refusal(name: str, limits: dict[str, Any], reason: str) -> None:
    note_limits(name, limits).refusal = Event(reason, _native.wall_ms())


def note_pause(name: str, limits: dict[str, Any], pause_ms: int, cause: str) -> None:
    """Record a call of `pause`, or a call of `resume` if `pause_ms` is negative.

    The `cause` is the source location of the user's call, or the upstream's header or status."""
    history = note_limits(name, limits)
    until_ms = _native.wall_ms() + pause_ms
    if pause_ms < 0:
        history.pause = None
    elif history.pause is None or until_ms > history.pause.at_ms:
        history.pause = Event(cause, until_ms)


def label_of(error: BaseException) -> str:
    """Return the name of an exception's class. The message is left out, because it may contain secrets."""
    kind = type(error)
    return kind.__qualname__ if kind.__module__ == "builtins" else f"{kind.__module__}.{kind.__qualname__}"


def engine_rows(native: _native.Node) -> list[dict[str, Any]]:
    """Return the engine's statistics for the most recently used names.

    A shielded client keeps an upstream's pause in a throttle `#others`, whose row is merged into the declared one's."""
    found = {row["name"]: row for row in _native.throttle_rows(native)}
    for name in [name for name in found if name != _shown_name(name)]:
        others = found.pop(name)
        shown = _shown_name(name)
        row = found.setdefault(shown, others | {"name": shown, "running": 0, "waiting": 0, "entered": 0, "refused": 0})
        row["paused_seconds"] = max(row["paused_seconds"], others["paused_seconds"])
        row["waiting"] += others["waiting"]
        row["refused"] += others["refused"]
    return list(found.values())


def engine_row(native: _native.Node, name: str) -> dict[str, Any]:
    """Return the engine's statistics for one name, or an empty dict if the name was not used recently."""
    return next((row for row in engine_rows(native) if row["name"] == name), {})


def oldest_blocks(native: _native.Node, least_s: float = 0) -> dict[str, RunningBlock]:
    """Return, for each name, the block that has run longest in this worker, if it has run for `least_s`."""
    oldest: dict[str, RunningBlock] = {}
    for encoded, age_ms, code, offset in _native.running_blocks(native, int(least_s * 1000)):
        name = encoded.decode(errors="replace")
        if name not in oldest:
            oldest[name] = RunningBlock(name, age_ms / 1000, _place(code, offset))
    return oldest


def _place(code: CodeType | None, offset: int) -> str:
    if code is None:
        return SHIELDED
    lines = (line for start, end, line in code.co_lines() if line and start <= offset < end)
    return printable(f"{code.co_filename}:{next(lines, code.co_firstlineno)}")


def rows(native: _native.Node) -> list[dict[str, Any]]:
    """Return one row of plain values for each throttle that the engine shows. A field that is unknown is absent."""
    found = engine_rows(native)
    oldest = oldest_blocks(native)
    for row in found:
        if history := _histories_for(row["name"]).get(row["name"]):
            row.update(_describe(history))
        if block := oldest.get(row["name"]):
            row.update(oldest_seconds=block.seconds, oldest_place=block.place)
    return found


def _describe(history: History) -> dict[str, Any]:
    now_ms = _native.wall_ms()
    fields: dict[str, Any] = {"limits": history.limits}
    fields |= {field: text for field in ("pattern", "holder") if (text := getattr(history, field))}
    for field, event in ("failure", history.failure), ("refusal", history.refusal):
        if event is not None:
            fields[field] = printable(event.text[:LABEL_CHARS_MAX])
            fields[f"{field}_ago_seconds"] = max(now_ms - event.at_ms, 0) / 1000
    if (pause := history.pause) is not None and pause.at_ms > now_ms:
        fields["pause_place"] = printable(pause.text)
        fields["pause_left_seconds"] = (pause.at_ms - now_ms) / 1000
    return fields

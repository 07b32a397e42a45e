"""`peerage throttle`: lists the fleet's throttles, reports on one, pauses it or resumes it."""

from __future__ import annotations

import argparse
import difflib
import json
import sys
import time
from collections.abc import Sequence
from datetime import timedelta
from typing import Any, NamedTuple

from .._base import checks, durations
from .._base.log_lines import printable
from .._monitoring import saved_reports, throttle_rows, throttle_text
from .._monitoring.throttle_rows import Row
from .._monitoring.typed_keys import NEAR, Unknown
from .._node.throttle_names import OTHERS_MARK, prefixes_below
from .._peers.peers import Peers
from .._throttles import _arguments, _waits
from .output import print_json, print_table, say

SPREAD_S = 2.0  # all workers learn of a resume within this time


class Order(NamedTuple):
    """The parsed arguments of the command. Without a name, the command lists all throttles."""

    name: str | None
    action: str | None
    pause: timedelta | None
    is_forced: bool
    as_json: bool


class Survey(NamedTuple):
    """The fleet's throttles. `silent` has the addresses of the workers that sent no figures."""

    rows: list[Row]
    silent: list[str]

    def row(self, name: str) -> Row:
        """Return the row of a name, which is empty if no worker knows the name."""
        return next((row for row in self.rows if row["name"] == name), throttle_rows.sum_up(name, []))

    def paused_credentials(self, name: str) -> list[Row]:
        """Return the pauses that apply to only one set of credentials among the clients of this throttle."""
        return [row for row in self.rows if row["parent"] and name in (row["parent"], row["part_of"])]

    def blocked_parts(self, name: str) -> list[Row]:
        """Return the models and patterns of this throttle that are paused, or whose circuit breaker is open."""
        parts = [row for row in self.rows if row["part_of"] == name and not row["parent"]]
        return list(filter(throttle_rows.is_blocked, parts))

    def paused_seconds(self, name: str) -> float:
        """Return the length of the longest pause that resuming this name would end."""
        below = tuple(prefixes_below(name))
        rows = [row for row in self.rows if row["name"] == name or row["name"].startswith(below)]
        return max((row["paused_seconds"] for row in rows), default=0)

    def describe(self, name: str) -> dict[str, Any]:
        """Return what `--json` prints for one name."""
        return {
            **self.row(name),
            "blocked_parts": self.blocked_parts(name),
            "paused_credentials": self.paused_credentials(name),
            "silent": self.silent,
        }


def add_arguments(command: argparse.ArgumentParser) -> None:
    command.usage = "peerage throttle [OPTION...] [NAME [pause DURATION | resume]]"
    about = "a throttle; without it, all are listed. `pause 10m` after it lets nobody in, and `resume` ends a pause"
    command.add_argument("arguments", metavar="NAME", nargs="*", help=about)
    command.add_argument("--force", action="store_true", help="accept a name that no worker knows")


def read_order(options: argparse.Namespace) -> Order:
    """Check the arguments, and raise ValueError for wrong ones."""
    order = Order(name=None, action=None, pause=None, is_forced=options.force, as_json=options.json)
    if not options.arguments:
        return order
    name, *words = options.arguments
    _arguments.name_bytes(name)
    match words:
        case []:
            return order._replace(name=name)
        case ["resume"]:
            return order._replace(name=name, action="resume")
        case ["pause", duration]:
            return order._replace(name=name, action="pause", pause=_read_pause(duration))
        case ["pause"]:
            raise ValueError("pause needs a duration, such as 90s, 10m or 2h")
    typed = checks.shown(" ".join(words))
    raise ValueError(f"after the throttle's name, write `pause DURATION` or `resume`, not {typed}")


def _read_pause(text: str) -> timedelta:
    """Parse a duration strictly. `Throttle.pause` would take a typo for an unreadable `Retry-After`."""
    if pause_ms := durations.to_bounded_ms("pause", text):
        return timedelta(milliseconds=pause_ms)
    raise ValueError(f"pause: more than 0, not {checks.shown(text)}; to end a pause, use resume")


def carry_out(peers: Peers, order: Order) -> bool:
    """Execute the command and print the outcome. Return False if a worker does not answer after a pause or resume."""
    _waits.prepare(peers._node)  # loads the saved pauses, which a worker reads only before its first block
    survey = _ask(peers)
    if order.name is None:
        _show_all(survey, as_json=order.as_json)
        return True
    name = _find_name(order.name, survey, is_forced=order.is_forced)
    if order.action is None:
        _show_one(survey, name, throttle_text.report(survey.row(name)), as_json=order.as_json)
        return True
    if order.pause:
        peers.throttle(name).pause(order.pause)
        after = _ask(peers)
    else:
        peers.throttle(name).resume()
        after = _ask_until_resumed(peers, name)
    _show_one(after, name, [f"{name}: {_describe_change(order, survey, after.row(name))}"], as_json=order.as_json)
    if peers._node.works_on_snapshots:
        peers.close()  # only a graceful close updates this host's file of throttles
    return not after.silent


def _ask(peers: Peers) -> Survey:
    node = peers._node
    answers = dict(node.native.inquire("throttles", b"", True)[1:])
    workers = {member.address for member in peers.members() if member.owns and not member.self}
    reports = saved_reports.complete(node, [each for said in answers.values() if said for each in json.loads(said)])
    return Survey(throttle_rows.merge(reports), sorted(address for address in workers if not answers.get(address)))


def _find_name(typed: str, survey: Survey, *, is_forced: bool) -> str:
    """Resolve a typed name. Control characters may be typed as the escapes that the list shows."""
    names = sorted({name for row in survey.rows for name in (row["name"], row["parent"], row["part_of"]) if name})
    by_spelling = {printable(name): name for name in names} | {name: name for name in names}
    for spelling in typed, typed.removesuffix(OTHERS_MARK), typed.rstrip("/"):  # the log prints names with that suffix
        if spelling in by_spelling:
            return by_spelling[spelling]
    if is_forced:
        return typed
    text = f"no worker has used a throttle named {checks.shown(typed)} lately"
    if survey.silent:
        text += f" (no figures came from {', '.join(survey.silent)})"
    if near := difflib.get_close_matches(typed, names, NEAR, cutoff=0):
        text += f"; the nearest names are {', '.join(map(checks.shown, near))}"
    raise Unknown(f"{text}. If the name is right, pass --force")


def _show_all(survey: Survey, *, as_json: bool) -> None:
    if as_json:
        print_json({"throttles": survey.rows, "silent": survey.silent})
        return
    if survey.rows:
        _print_rows(survey.rows)
    else:
        say("No worker has used a throttle.")
    _note_silent(survey)


def _show_one(survey: Survey, name: str, lines: Sequence[str], *, as_json: bool) -> None:
    """Print the lines about one throttle, and then those of its parts that are blocked."""
    if as_json:
        print_json(survey.describe(name))
        return
    for line in lines:
        say(line)
    if rows := survey.blocked_parts(name):
        print()
        say("These models and patterns are blocked:")
        _print_rows(rows)
    if rows := survey.paused_credentials(name):
        print()
        say("The upstream has paused these sets of credentials, or routes of theirs:")
        _print_rows(rows)
    _note_silent(survey)


def _ask_until_resumed(peers: Peers, name: str) -> Survey:
    """Survey the workers until none reports the pause any more, or SPREAD_S has passed.

    `resume` returns once the deciding worker knows of it, and the others hear of it a moment later.
    """
    until = time.monotonic() + SPREAD_S
    while (survey := _ask(peers)).paused_seconds(name) and time.monotonic() < until:
        time.sleep(SPREAD_S / 20)
    return survey


def _describe_change(order: Order, before: Survey, after: Row) -> str:
    if order.pause:
        if before.row(after["name"])["paused_seconds"] > order.pause.total_seconds():
            return f"{after['says']}. The longer pause stays; to shorten it, resume first"
        return after["says"]
    text = "resumed" if before.paused_seconds(after["name"]) else "it was not paused"
    if after["paused_seconds"]:
        text += f", but a worker has paused it again: it is {after['says']}"
    if after["breaker_open"]:
        text += ". Its circuit breaker stays open until a trial succeeds"
    return text


def _print_rows(rows: Sequence[Row]) -> None:
    empty = throttle_text.empty_columns(rows)
    columns = {heading: cell for heading, cell in throttle_text.COLUMNS.items() if heading not in empty}
    print_table([heading.upper() for heading in columns], [[cell(row) for cell in columns.values()] for row in rows])


def _note_silent(survey: Survey) -> None:
    if survey.silent:
        note = "A worker sends none while it is busy."
        say(f"peerage: no figures came from {', '.join(survey.silent)}. {note}", sys.stderr)

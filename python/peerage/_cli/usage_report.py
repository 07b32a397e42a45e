"""Asks the workers what they have counted for a function, view or cache, and prints the report."""

from __future__ import annotations

import shlex
import sys
from typing import NamedTuple

from .._base import checks
from .._monitoring import usage_text
from .._monitoring.diagnosis import inquiry
from .._monitoring.diagnosis.rows import Row, is_named
from .._node.node import Node
from .._node.usage import shown
from .output import print_table, say

NO_NAME = "-"  # a probe: each worker that understands the request answers this name with an empty list


class UsageReport(NamedTuple):
    """The fleet's rows for one name. `silent` has the addresses of the workers that sent no figures."""

    name: str
    rows: list[Row]
    silent: list[str]

    def show(self) -> None:
        """Print the full report on each function or view of this name, and a table for the cache of this name."""
        detailed = [
            row
            for row in self.rows
            if is_named(row["name"], self.name) or self.name == row["function"] or len(self.rows) == 1
        ]
        of_cache = [row for row in self.rows if row["cache"] == self.name and len(self.rows) > 1]
        for at, row in enumerate(detailed):
            _say_paragraph(usage_text.report(row), is_first=not at)
        if of_cache:
            _show_cache(self.name, of_cache, is_first=not detailed)
        if self.silent:
            note = f"No figures came from {', '.join(self.silent)}. A worker sends none while it is busy."
            _say_paragraph([note], is_first=not self.rows)
        elif not self.rows:
            say(f"{self.name} has no entries, and has not been used since the workers started.")


def _say_paragraph(lines: list[str], *, is_first: bool = False) -> None:
    """Print the lines, after an empty line unless they are the first of the report."""
    for line in lines if is_first else ["", *lines]:
        say(line)


def _show_cache(cache: str, rows: list[Row], *, is_first: bool) -> None:
    """Print the totals of a cache, a table of what it holds, and the advice for each row that has some."""
    size = sum(row["bytes"] for row in rows)
    entries = sum(row["entries"] for row in rows)
    saved = sum(row["saved_seconds"] for row in rows)
    balance = f"{'cost' if saved < 0 else 'saved'} {usage_text.duration(abs(saved))}"
    held = usage_text.counted(entries, "entry", "entries")
    totals = f"The cache {cache} has {usage_text.mib(size)} in {held}, and has {balance}."
    _say_paragraph([totals, ""], is_first=is_first)
    columns = usage_text.COLUMNS
    print_table([heading.upper() for heading in columns], [[cell(row) for cell in columns.values()] for row in rows])
    for line in [*usage_text.failure_lines(rows), *usage_text.advice(rows)]:
        _say_paragraph([line])


def ask(node: Node, name: str) -> UsageReport:
    """Ask all workers for their figures on the function, view or cache with this name."""
    name = shown(name)
    workers = {member.address for member in node.native.members() if member.owns and not member.self}
    answers = inquiry.ask(node, f"usage {NO_NAME}")
    silent = [address for address in workers if answers.get(address) is None]
    return UsageReport(name, inquiry.ask_fleet(node, name) if name else [], sorted(silent))


def point_to_results(node: Node, cache: str, *, has_listed_keys: bool) -> None:
    """Say on standard error where to see a cache's function results, because `peerage keys` lists only plain keys.

    A busy worker does not report its results. If one is busy, a note is also printed when no key was listed.
    """
    report = ask(node, cache)
    if any(row["cache"] == report.name and row["name"] for row in report.rows):
        say(
            f"peerage: the cache {checks.shown(cache)} holds results of functions or views. "
            f"To see their hits and memory, run: peerage explain {shlex.quote(report.name)}",
            sys.stderr,
        )
    elif report.silent and not has_listed_keys:
        say("peerage: no key matches. Results of functions are not listed; peerage top shows the functions", sys.stderr)

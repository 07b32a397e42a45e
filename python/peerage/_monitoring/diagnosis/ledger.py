"""Builds one worker's rows from what its callers have counted (usage.py) and from the tallies of its store."""

from __future__ import annotations

import itertools
import weakref
from collections import Counter
from collections.abc import Iterable, Mapping

from ..._native import Node
from ..._node.call_costs import median
from ..._node.usage import FETCHED, NAMES_MAX, Usage, shown
from . import failures, traffic, upstreams
from .rows import (
    CAUSES,
    COUNTS,
    OTHER,
    Subject,
    WorkerRow,
    add_row,
    empty_row,
    is_named,
    latest_of,
    merge_failures,
    name_of_source,
    table_of,
)

ROWS_MAX = 200  # the most rows that a worker sends, apart from the row that sums up all others
QUERIES_MAX = 32  # the most queries that a worker sends for one function


class UsageLedger:
    """Holds one node's counts since its start. A count outlives its Usage object, so it never decreases."""

    def __init__(self, native: Node, usages: Iterable[Usage]) -> None:
        """Start counting. `usages` are the existing ones, whose counts so far belong to the parent of a fork."""
        self._native = native
        self._inherited = weakref.WeakKeyDictionary(
            {usage: counts for usage in usages if (counts := _counts_of(usage))}
        )
        self._last_seen: dict[weakref.ref[Usage], tuple[Subject, Counter[str]]] = {}
        self._of_collected: dict[Subject, Counter[str]] = {}

    def _own_counts(self, usage: Usage) -> Counter[str]:
        counts = _counts_of(usage)
        inherited = self._inherited.get(usage)
        return counts - inherited if inherited else counts

    def save(self, changed: Iterable[Usage]) -> None:
        """Remember the counts of these usages, and sum up those that were garbage-collected."""
        for usage in changed:
            self._last_seen[weakref.ref(usage)] = Subject.of(usage.tally), self._own_counts(usage)
        for reference in [reference for reference in list(self._last_seen) if reference() is None]:
            subject, counts = self._last_seen.pop(reference)
            if subject not in self._of_collected and len(self._of_collected) >= NAMES_MAX:
                subject = OTHER
            self._of_collected[subject] = self._of_collected.get(subject, Counter()) + counts

    def rows(self, usages: list[Usage], name: str = "", *, is_bounded: bool = True) -> list[WorkerRow]:
        """Return this worker's rows. With a name, return only those of this function, view or cache."""
        rows: dict[Subject, WorkerRow] = {}
        sampling: dict[Subject, Usage] = {}

        def row_of(subject: Subject) -> WorkerRow:
            return rows.get(subject) or rows.setdefault(subject, empty_row(subject))

        for tally_name, entries, size, just_expired, misses in self._native.tallies():
            if entries or size or any(misses):
                of_store = {"entries": entries, "bytes": size, "just_expired": just_expired}
                _add_counts(row_of(Subject.of(tally_name)), of_store | dict(zip(CAUSES, misses, strict=True)))
        for tally_name, label, count in self._native.blames():
            outdated_by = row_of(Subject.of(tally_name))["outdated_by"]
            source = name_of_source(label)
            outdated_by[source] = outdated_by.get(source, 0) + count
        # Another thread may change these dicts. `copy` is atomic, whereas `list(items())` may be interrupted.
        collected = [seen for reference, seen in self._last_seen.copy().items() if reference() is None]
        for subject, counts in (*self._of_collected.copy().items(), *collected):
            _add_counts(row_of(subject), counts)
        for usage in usages:
            counts = self._own_counts(usage)
            if isinstance(usage, traffic.Traffic) and (kinds := usage.describe()):
                row_of(Subject.of(usage.tally))["traffic"] += kinds
            if counts:
                subject = Subject.of(usage.tally)
                row = row_of(subject)
                _add_counts(row, counts)
                row["function"] = usage.function
                if usage.last_failure:
                    row["failure"] = merge_failures([row["failure"], failures.of_usage(self._native, usage)])
                row["succeeded_ago_seconds"] = latest_of(row["succeeded_ago_seconds"], usage.succeeded_ago())
                if is_bounded:
                    _add_timings(row, usage, counts)
                    _add_queries(row, usage)
                row["tables"] = sorted({*row["tables"], *map(shown, usage.tables)})
                row["slices"] |= {shown(table): read for table, read in usage.slices.copy().items()}
                if usage.observer is not None and usage.runs >= sampling.get(subject, usage).runs:
                    sampling[subject] = usage
        if not is_bounded:  # series.py has its own limit, and also starts series for idle functions
            for usage in usages:
                row_of(Subject.of(usage.tally))
            return list(rows.values())
        chosen = _bounded(
            {
                subject: row
                for subject, row in rows.items()
                if name in ("", row["function"], row["cache"]) or is_named(row["name"], name)
            }
        )
        for subject in chosen.keys() & sampling.keys():
            if observer := sampling[subject].observer:
                observer.describe(chosen[subject])
        return list(chosen.values())


def _counts_of(usage: Usage) -> Counter[str]:
    """Return the nonzero counts of a Usage, keyed by row field, by cause and by reason."""
    totals = usage.totals()
    if not (totals.lookups or totals.runs):
        return Counter()
    counts: Counter[str] = Counter(dict(usage.notes))
    passed_on = counts.pop("passed_on", 0)  # these hits only told the request which variant of a page to ask for
    exempt_runs = counts.pop("exempt_runs", 0)
    runs = totals.runs - exempt_runs
    # Only a function counts a request that ends with an exception.
    if usage.function:
        requests = totals.lookups
    else:
        requests = max(totals.lookups, totals.hits + totals.waited + totals.runs)
    counts.update(
        {
            "requests": requests - passed_on - exempt_runs,
            "hits": totals.hits - passed_on,
            "waited": usage.waited,
            "awaited_runs": usage.awaited_runs,
            "errors": usage.errors,
            "runs": runs,
            "failed": totals.failed,
            "seconds": totals.seconds,
            "following_seconds": usage.costs.following,
            "preparing_seconds": usage.costs.not_of_function(runs),
            "deferred_seconds": usage.costs.deferred,
            "computed": runs + counts.pop("further_ids", 0) + usage.misses,
        }
    )
    return +counts


def _add_timings(row: WorkerRow, usage: Usage, counts: Counter[str]) -> None:
    """Estimate the cost of all misses and remote hits from the median of those that were timed."""
    if (miss := median(usage.costs.misses)) is not None:
        row["timed_misses"] += counts["computed"]
        row["miss_seconds"] += counts["computed"] * miss
    if (fetch := median(usage.costs.fetches)) is not None:
        fetched = min(sum(usage.answers[tier] for tier in FETCHED), counts["hits"])
        row["fetched"] += fetched
        row["fetch_seconds"] += fetched * fetch


def _add_queries(row: WorkerRow, usage: Usage) -> None:
    """Add the most frequent queries, preferring those whose tables have invalidated results in this worker."""
    blames = {table_of(source): count for source, count in row["outdated_by"].items()}
    ranked = sorted((blames.get(site[1], 0) * runs, runs, site) for site, runs in usage.queries.copy().items())
    row["queries"] += [(site, runs) for _, runs, site in ranked[-QUERIES_MAX:]]


def _add_counts(row: WorkerRow, counts: Mapping[str, int]) -> None:
    for field, count in counts.items():
        if field in row["misses"]:
            row["misses"][field] += count
        elif field == "awaited_runs":
            row["waited"] -= count
        elif field in COUNTS:
            row[field] += count  # type: ignore[literal-required]
        else:
            row["reasons"][field] = row["reasons"].get(field, 0) + count


def _bounded(rows: dict[Subject, WorkerRow]) -> dict[Subject, WorkerRow]:
    """Keep up to ROWS_MAX rows: named upstreams, then the largest, most missed and most hit. Sum up the rest."""
    if len(rows) <= ROWS_MAX:
        return rows
    other = rows.pop(OTHER, None) or empty_row(OTHER)
    largest = sorted(rows, key=lambda subject: -rows[subject]["bytes"])
    most_missed = sorted(rows, key=lambda subject: -rows[subject]["computed"] - sum(rows[subject]["misses"].values()))
    most_hit = sorted(rows, key=lambda subject: -rows[subject]["hits"])
    named = [subject for subject in rows if upstreams.naming(subject.name, upstreams.named)]
    in_turn = dict.fromkeys(itertools.chain(named, *zip(largest, most_missed, most_hit, strict=True)))
    kept = {subject: rows.pop(subject) for subject in itertools.islice(in_turn, ROWS_MAX)}
    for row in rows.values():
        add_row(other, row)
    other["queries"] = []
    other["traffic"] = []
    return {**kept, OTHER: other}

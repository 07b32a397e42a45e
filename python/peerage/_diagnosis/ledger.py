"""One worker's rows: what its callers have counted (usage.py), together with the tallies of its store."""

from __future__ import annotations

import itertools
import weakref
from collections import Counter
from collections.abc import Iterable, Mapping

from .._native import Node
from ..usage import NAMES_MAX, Usage
from .rows import CAUSES, OTHER, Subject, WorkerRow, add_row, empty_row

ROWS_MAX = 200      # that a worker sends, beside the row of all others


class UsageLedger:
    """The counts of one node since its start. They outlive their Usage, so that they only grow."""

    def __init__(self, native: Node, usages: Iterable[Usage]) -> None:
        """`usages`: those that exist already. What they have counted so far belongs to a fork's parent."""
        self._native = native
        self._inherited = weakref.WeakKeyDictionary(
            {usage: counts for usage in usages if (counts := _counts_of(usage))})
        self._last_seen: dict[weakref.ref[Usage], tuple[Subject, Counter[str]]] = {}
        self._of_collected: dict[Subject, Counter[str]] = {}

    def _own_counts(self, usage: Usage) -> Counter[str]:
        counts, inherited = _counts_of(usage), self._inherited.get(usage)
        return counts - inherited if inherited else counts

    def save(self, changed: Iterable[Usage]) -> None:
        """Remember the counts of these usages, and sum up those that the garbage collector has taken."""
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
        # Another thread may change these dicts. `copy` is one step, whereas `list(items())` may be interrupted.
        collected = [seen for reference, seen in self._last_seen.copy().items() if reference() is None]
        for subject, counts in (*self._of_collected.copy().items(), *collected):
            _add_counts(row_of(subject), counts)
        for usage in usages:
            if counts := self._own_counts(usage):
                _add_counts(row := row_of(subject := Subject.of(usage.tally)), counts)
                row["function"] = usage.function
                if usage.describe_samples is not None and usage.runs >= sampling.get(subject, usage).runs:
                    sampling[subject] = usage
        if not is_bounded:      # series.py has a bound of its own
            return list(rows.values())
        chosen = _bounded({subject: row for subject, row in rows.items()
                           if name in ("", row["name"], row["function"], row["cache"])})
        for subject in chosen.keys() & sampling.keys():
            describe = sampling[subject].describe_samples
            chosen[subject]["sampled"] = describe() if describe else None
        return list(chosen.values())


def _counts_of(usage: Usage) -> Counter[str]:
    """Return the counts of a Usage that are not zero, by the fields of a row and by cause."""
    totals = usage.totals()
    if not (totals.requests or totals.runs):
        return Counter()
    counts: Counter[str] = Counter(dict(usage.notes))
    passed_on = counts.pop("passed_on", 0)      # the page under a URL only told the request which variant to ask for
    exempt_runs = counts.pop("exempt_runs", 0)
    runs = totals.runs - exempt_runs
    # Only a function counts a request that ends with an exception.
    requests = totals.requests if usage.function else max(totals.requests, totals.hits + totals.runs)
    counts.update({
        "requests": requests - passed_on - exempt_runs, "hits": totals.hits - passed_on, "runs": runs,
        "failed": totals.failed, "seconds": totals.seconds,
        "computed": runs + counts.pop("further_ids", 0) + usage.misses})
    return +counts


def _add_counts(row: WorkerRow, counts: Mapping[str, int]) -> None:
    for field, count in counts.items():
        if field in row["misses"]:
            row["misses"][field] += count
        else:
            row[field] += count     # type: ignore[literal-required]


def _bounded(rows: dict[Subject, WorkerRow]) -> dict[Subject, WorkerRow]:
    """Keep the ROWS_MAX largest, most missed and most hit, and add all others up in one row."""
    if len(rows) <= ROWS_MAX:
        return rows
    other = rows.pop(OTHER, None) or empty_row(OTHER)
    largest = sorted(rows, key=lambda subject: -rows[subject]["bytes"])
    most_missed = sorted(rows, key=lambda subject: -rows[subject]["computed"] - sum(rows[subject]["misses"].values()))
    most_hit = sorted(rows, key=lambda subject: -rows[subject]["hits"])
    in_turn = dict.fromkeys(itertools.chain.from_iterable(zip(largest, most_missed, most_hit, strict=True)))
    kept = {subject: rows.pop(subject) for subject in itertools.islice(in_turn, ROWS_MAX)}
    for row in rows.values():
        add_row(other, row)
    return {**kept, OTHER: other}

"""Records, for some runs of a cached function, which line has read each table and how.

_monitoring/diagnosis/queries.py shows that. Neither the SQL nor a parameter of a query is kept beyond the run.
"""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Mapping
from typing import TYPE_CHECKING

from ..._monitoring.diagnosis.rows import WHOLE, QuerySite, Subject
from ..._node.usage import Usage, shown, usages_running
from .call_sites import place_of_query

if TYPE_CHECKING:
    from ..slices.queries import Query

FIRST_RUNS = 64  # each of a function's first runs is sampled
SAMPLE_EVERY = 31  # a prime, so that the samples don't fall in step with a pattern of the application
QUERIES_MAX = 256  # the most queries that are recorded for one run
SITES_MAX = 512  # the most call sites that are recorded for one function

ROWS_ARE_OFF = "row-level invalidation is off"
NO_POSTGRESQL = "row-level invalidation needs PostgreSQL"
NO_QUERY = "its rows come from an argument or a session's earlier objects"
_CURES_WITHOUT_ROWS = {WHOLE + NO_QUERY: "load_inside", WHOLE + ROWS_ARE_OFF: "follow_rows", WHOLE + NO_POSTGRESQL: ""}


def sample_of(usage: Usage) -> Sample | None:
    """Return a record for the run that is about to begin, or None if it is not sampled."""
    number = usage.runs + len(usage.running)
    if number < FIRST_RUNS:
        return Sample(usage, 1)
    if number % SAMPLE_EVERY:
        return None
    return Sample(usage, SAMPLE_EVERY)


class Sample:
    """Holds the queries of one sampled run, which represents `runs` runs."""

    def __init__(self, usage: Usage, runs: int) -> None:
        self._runs = runs
        self._name = usage.function or Subject.of(usage.tally).name or usage.cache
        # The result of a dependent caller is invalidated by these queries too.
        self._usages = {usage, *(caller for caller in usages_running() if caller.is_dependent)}
        self._task = None
        if asyncio._get_running_loop():
            self._task = asyncio.current_task()
        self._queries: list[tuple[str, frozenset[str], Query | str]] = []

    def note_query(self, tables: frozenset[str], query: Query | None, database: str) -> None:
        """Note the current statement. `query` will say which rows it has read, if rows are tracked."""
        if len(self._queries) < QUERIES_MAX:
            place = place_of_query(self._name.partition(".")[0], self._task) or self._name
            self._queries.append((place, tables, query or ROWS_ARE_OFF if database == "postgresql" else NO_POSTGRESQL))

    def finish(self, followed: Mapping[str, str]) -> None:
        """Count the queries. `followed` maps the result's tables to what the run has read of each, or to ""."""
        by_table: dict[str, set[tuple[str, str]]] = {}
        for place, tables, query in self._queries:
            for table in tables & followed.keys():
                if isinstance(query, str):
                    reads = WHOLE + query
                else:
                    reads = query.describe(table)
                if _cure_of(reads) is not None:
                    by_table.setdefault(table, set()).add((place, reads))
        if len(self._queries) < QUERIES_MAX:
            for table in followed.keys() - by_table.keys():
                by_table[table] = {(self._name, followed[table] or WHOLE + NO_QUERY)}
        for table, found in by_table.items():
            whole = {(place, reads) for place, reads in found if reads.startswith(WHOLE)}
            if not whole and followed[table].startswith(WHOLE):  # the queries have read too much together
                whole = {(place, followed[table]) for place, _ in found}
            for place, reads in whole or found:
                site = QuerySite(place, shown(table), shown(reads), _cure_of(reads) or "")
                self._count(site, 1 / len(whole or found))

    def _count(self, site: QuerySite, share: float) -> None:
        for usage in self._usages:
            if len(usage.queries) < SITES_MAX or site in usage.queries:
                usage.queries[site] = usage.queries.get(site, 0.0) + share * self._runs


@functools.lru_cache(maxsize=1024)
def _cure_of(reads: str) -> str | None:
    if reads in _CURES_WITHOUT_ROWS:
        return _CURES_WITHOUT_ROWS[reads]
    from ..slices.cures import cure_of  # a process that tracks no rows does not load that package

    return cure_of(reads)

"""Finds the queries that cause a function's misses, and the share of each.

Owners count how many results each table has invalidated. Callers sample which queries read each table
(_databases/tables/sampling.py). A write ends every result that has read the whole table, but few of those that have
read some rows. So a table's invalidations go to the queries of the whole table first, up to one for each of their runs.
"""

from __future__ import annotations

from collections import Counter

from . import table_advice
from .rows import BlamedQuery, QuerySite, WorkerRow, table_of

SHOWN_MAX = 8
SHARE_MIN = 0.01


def blame(total: WorkerRow) -> list[BlamedQuery]:
    """Return the queries whose tables have invalidated the most results, the worst first."""
    runs = _runs_by_site(total)
    invalidations = sum(total["outdated_by"].values())
    misses = sum(total["misses"].values())
    shares: dict[QuerySite, float] = {}
    if misses:
        for source, count in total["outdated_by"].items():
            # A result counts as invalidated in each worker that has a copy, but misses only once.
            left = count * min(total["misses"]["invalidated"] / invalidations, 1.0)
            sites = [site for site in runs if site.table == table_of(source)]
            groups = [group for is_whole in (True, False) if (group := [s for s in sites if s.is_whole == is_whole])]
            for group in groups:
                group_runs = sum(runs[site] for site in group)
                if group is groups[-1]:
                    taken = left
                else:
                    taken = min(left, group_runs)
                shares |= {site: taken * runs[site] / group_runs / misses for site in group}
                left -= taken
    return [
        BlamedQuery(
            place=site.place, table=site.table, reads=site.reads, share=share, cure=table_advice.cure_for(site, total)
        )
        for site, share in Counter(shares).most_common(SHOWN_MAX)
        if share >= SHARE_MIN
    ]


def usual_reads(total: WorkerRow, blamed: list[BlamedQuery]) -> dict[str, str]:
    """Return what is read of each table in `slices`: by its most blamed query, or else by its most frequent one."""
    runs = _runs_by_site(total)
    reads = {site.table: site.reads for site in sorted(runs, key=runs.__getitem__)}
    reads |= {query["table"]: query["reads"] for query in reversed(blamed)}
    return {table: reads.get(table, last) for table, last in total["slices"].items()}


def _runs_by_site(total: WorkerRow) -> dict[QuerySite, float]:
    runs: dict[QuerySite, float] = {}
    for fields, count in total["queries"]:
        site = QuerySite(*fields[: len(QuerySite._fields)])
        runs[site] = runs.get(site, 0.0) + count
    return runs

"""Says what helps a function whose misses are caused by a table.

The text of each `of_` function continues the words "Most runs". tests/slices/test_cures.py applies each cure.
"""

from __future__ import annotations

from ..usage import OWN_WRITE
from .rows import TABLE_SOURCE, WHOLE, BlamedQuery, QuerySite, WorkerRow

# A function with a single key has at most this many `new` misses: the first one, and another if the key's owner
# changes.
SOLE_KEY_NEW_MAX = 2

OF_ALL_TABLES = (
    "follow an invalidation of all tables. The log names its cause, unless that is a change of the "
    "schema or a call of `invalidate_tables()`."
)

CURES = {
    "follow_rows": "If each result needs only a few of its rows, follow rows on PostgreSQL, with PEERAGE_WATCH_ROWS or "
    "watch_tables(rows=True).",
    "restrict": "Filter it, or the table that it is joined to, by = or IN on a primary or foreign key.",
    "use_orm": "Query the table itself through the ORM, without raw SQL, and filter it by a primary or foreign key.",
    "add_key": "Filter or join by an integer or UUID column, and make that a primary or foreign key in the database.",
    "add_index": "Create that index.",
    "query_apart": "Load its rows by a query of their own, as `prefetch_related` and `selectinload` do.",
    "query_once": "Replace the loop of queries by one query with IN.",
    "narrow_writes": "Some writes invalidate all rows of the table, as raw SQL, upserts, cascades and large writes do. "
    "Replace them by writes through the ORM that name a key.",
}
STOP_POLLING = (
    "That table is polled, so each of your own writes invalidates it twice, and as a whole even if rows "
    "are followed. If no other program writes it, leave it out of the list in "
    "`PEERAGE_WATCH_OTHER_WRITES` or `other_writes=`."
)
BOUND_RUNS = (
    "Each id of a list stores the names of all rows that its run has read. Make the runs shorter, as with "
    "`cached_many(max_ids=50)`."
)
MOVE_COLUMN = (
    "If the writes change only a column that the result does not need, such as a counter, move that to a "
    "table of its own."
)


def of_own_writes(total: WorkerRow, cause: str) -> str | None:
    """Return the advice for a function whose runs outdate their own results, or None if that is not the cause."""
    counts = {
        name.removeprefix(OWN_WRITE): count for name, count in total["reasons"].items() if name.startswith(OWN_WRITE)
    }
    table = max(counts, key=counts.__getitem__, default=None)
    if table is None or 2 * counts[table] < total["misses"][cause]:
        return None
    return (
        f"write to the table `{table}` themselves, which ends their own result. Move that write to the caller. If "
        "the result does not depend on that table, name it in `skip_tables=`."
    )


def cure_for(site: QuerySite, total: WorkerRow) -> str:
    """Return the advice for one query. There is none if it misses because its own rows are written."""
    if site.table in total["polled"]:
        return STOP_POLLING
    if site.cure == "bound_runs":
        return BOUND_RUNS
    if site.cure == "narrow_writes" and not _is_written_widely(total, site.table):
        return ""
    return CURES.get(site.cure) or _of_not_following(total, site.table)


def _is_written_widely(total: WorkerRow, table: str) -> bool:
    """Return whether writes of all rows can explain most of a table's invalidations. Each ends one result per key."""
    most = total["wide_writes"].get(table, 0) * max(total["misses"]["new"], 1)
    return 2 * most > min(total["outdated_by"].get(TABLE_SOURCE + table, 0), total["misses"]["invalidated"])


def of_busy_table(total: WorkerRow, table: str, blamed: list[BlamedQuery]) -> str:
    """Return the advice for a function whose results are invalidated by other code's writes to this table."""
    sentences = [f"follow a write to a table, most often to `{table}`."]
    last_resort = _of_not_following(total, table)
    if table in total["polled"]:
        return f"{sentences[0]} {STOP_POLLING}"
    if query := next((query for query in blamed if query["table"] == table), None):
        sentences += [f"It reads {_what_is_read(query)} (`{query['place']}`).", query["cure"]]
    elif table not in total["tables"]:
        sentences.append("A cached function that it calls reads that table, and has the query in its own report.")
    # A function with only one result usually needs all rows of the table.
    if table in total["tables"] and total["misses"]["new"] <= SOLE_KEY_NEW_MAX:
        sentences.append(MOVE_COLUMN)
    return " ".join(dict.fromkeys(filter(None, [*sentences, last_resort])))


def _what_is_read(query: BlamedQuery) -> str:
    """Return the words that follow "It reads"."""
    reads = query["reads"]
    if reads.startswith(WHOLE):
        return f"the whole table, because {reads.removeprefix(WHOLE)}"
    return f"only {reads}"


def _of_not_following(total: WorkerRow, table: str) -> str:
    where = ""
    if table not in total["tables"]:
        where = " of the cached function that reads it"
    return (
        f"To stop following the table, name it in `skip_tables=`{where}, and invalidate those results by a tag, or "
        "use a short `ttl` in place of `tables=True`."
    )

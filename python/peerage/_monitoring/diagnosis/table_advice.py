"""Says what helps a function whose misses are caused by a table.

The text of each `of_` function continues the words "Most runs". tests/databases/slices/test_cures.py applies each fix.
"""

from __future__ import annotations

from ..._node.usage import OWN_WRITE
from .cures import BOUND_RUNS, MOVE_COLUMN, MOVE_WRITE, STOP_FOLLOWING, STOP_POLLING, UNWRAP_ROW
from .rows import TABLE_SOURCE, WHOLE, BlamedQuery, QuerySite, WorkerRow

# A function with a single key has at most this many `new` misses: the first, and one more if the key's owner changes.
SOLE_KEY_NEW_MAX = 2

OF_ALL_TABLES = (
    "follow an invalidation of all tables. The log names its cause, unless that is a one-time change of the "
    "schema or a call of `invalidate_tables()`."
)

CURES = {
    "follow_rows": "If each result needs only a few of its rows, use row-level invalidation on PostgreSQL, with "
    "PEERAGE_WATCH_ROWS or watch_tables(rows=True).",
    "restrict": "Filter it, or the table that it is joined to, by = or IN on a primary or foreign key that selects few "
    "of its rows. In place of an OR, make one such query for each side. If the query needs all rows, or goes through "
    "a generic relation, there is no fix.",
    "fewer_values": "Pass plain integers or UUIDs. In place of a long list, filter by a foreign key of its rows.",
    "use_orm": "Query the table itself through the ORM, without raw SQL, and filter it by a primary or foreign key.",
    "name_once": "If raw SQL names the table, use the ORM there. If a column has its name, rename the column.",
    "enclose_or": "Put the OR in parentheses, and each AND within it too. Keep a filter by a key beside it.",
    "add_key": "Filter or join by an integer or UUID column, and make that a primary or foreign key in the database. "
    "A generic relation can't have such a key, so there is no fix for it.",
    "load_inside": "Pass ids in place of rows. Let the function load its rows itself, in a session that holds no "
    "objects yet, and watch all engines with the same `rows=`.",
    "add_index": "Create that index.",
    "query_apart": "Load its rows by a query of their own, as `prefetch_related` and `selectinload` do.",
    "query_once": "Replace the loop of queries by one query with IN.",
    "narrow_writes": "Some writes invalidate all rows of the table, as raw SQL, upserts, cascades and large writes do. "
    "Replace them by writes through the ORM that name a key.",
}
NO_CURE = "There is no fix for this query."
OF_FOLLOWED_ROWS = (
    f"Those very rows are written. {MOVE_COLUMN} Otherwise there is no fix, unless the query can filter by a "
    "narrower key. A generic relation has none, because only its content type is a key."
)


def of_own_writes(total: WorkerRow, cause: str) -> str | None:
    """Return the advice for a function whose runs invalidate their own results, or None if that is not the cause."""
    counts = {
        name.removeprefix(OWN_WRITE): count for name, count in total["reasons"].items() if name.startswith(OWN_WRITE)
    }
    table = max(counts, key=counts.__getitem__, default=None)
    if table is None or 2 * counts[table] < total["misses"][cause]:
        return None
    return f"write to the table `{table}` themselves, which invalidates their own result. {MOVE_WRITE}"


def cure_for(site: QuerySite, total: WorkerRow) -> str:
    """Return the advice for one query. If nothing helps, it says so."""
    if site.table in total["polled"]:
        return STOP_POLLING
    if site.cure == "load_inside" and total["kind"] == "view":
        return UNWRAP_ROW
    if site.cure == "bound_runs":
        return BOUND_RUNS
    if site.cure == "narrow_writes" and not _is_written_widely(total, site.table):
        return OF_FOLLOWED_ROWS
    return CURES.get(site.cure) or f"{NO_CURE} {_of_not_following(total, site.table)}"


def _is_written_widely(total: WorkerRow, table: str) -> bool:
    """Return whether table-wide writes can explain most of a table's invalidations. Each costs one result per key."""
    most = total["wide_writes"].get(table, 0) * max(total["misses"]["new"], 1)
    return 2 * most > min(total["outdated_by"].get(TABLE_SOURCE + table, 0), total["misses"]["invalidated"])


def of_busy_table(total: WorkerRow, table: str, blamed: list[BlamedQuery]) -> str:
    """Return the advice for a function whose results are invalidated by other code's writes to this table."""
    sentences = [f"follow a write to a table, most often to `{table}`."]
    if table in total["polled"]:
        return f"{sentences[0]} {STOP_POLLING}"
    if query := next((query for query in blamed if query["table"] == table), None):
        sentences += [f"It reads {_what_is_read(query)} (`{query['place']}`).", query["cure"]]
    elif table not in total["tables"]:
        sentences.append("A cached function that it calls reads that table, and has the query in its own report.")
    # A function with only one result usually needs all rows of the table.
    if table in total["tables"] and total["misses"]["new"] <= SOLE_KEY_NEW_MAX:
        sentences.append(MOVE_COLUMN)
    advice = sentences[0]
    for sentence in *sentences, _of_not_following(total, table):
        if sentence not in advice:
            advice += f" {sentence}"
    return advice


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
    return STOP_FOLLOWING.format(where)

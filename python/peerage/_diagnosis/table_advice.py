"""Says what helps a function whose misses are caused by a table. Each text continues the words "Most runs"."""

from __future__ import annotations

from ..usage import OWN_WRITE
from .rows import WorkerRow

# A function with a single key has at most this many `new` misses: the first one, and another if the key's owner
# changes.
SOLE_KEY_NEW_MAX = 2

OF_ALL_TABLES = ("follow an invalidation of all tables. The log names its cause, unless that is a change of the "
                 "schema, as by temporary tables, or a worker's crash.")


def of_own_writes(total: WorkerRow, cause: str) -> str | None:
    """Return the advice for a function whose runs outdate their own results, or None if that is not the cause."""
    counts = {name.removeprefix(OWN_WRITE): count for name, count in total["reasons"].items()
              if name.startswith(OWN_WRITE)}
    table = max(counts, key=counts.__getitem__, default=None)
    if table is None or 2 * counts[table] < total["misses"][cause]:
        return None
    return (f"write to the table `{table}` themselves, which ends their own result. Move that write to the caller. If "
            "the result does not depend on that table, name it in `skip_tables=`.")


def of_busy_table(total: WorkerRow, table: str) -> str:
    """Return the advice for a function whose results are invalidated by other code's writes to this table."""
    cause, is_own = f"follow a write to a table, most often to `{table}`.", table in total["tables"]
    if table in total["polled"]:
        return (f"{cause} That table is polled, so each of your own writes invalidates it twice, and as a whole even "
                "if rows are followed. If no other program writes it, leave it out of the list in "
                "`PEERAGE_WATCH_OTHER_WRITES` or `other_writes=`.")
    if (read := total["slices"].get(table)) is not None:
        return f"{cause} {_of_slices(read)}"
    where = "" if is_own else " of the cached function that reads it"
    by_tag = ("needs only a few of its rows, follow rows on PostgreSQL, with PEERAGE_WATCH_ROWS or "
              f"watch_tables(rows=True), or name it in `skip_tables=`{where}, and invalidate those results by a tag.")
    # A function with only one result usually needs all rows of the table.
    if is_own and total["misses"]["new"] <= SOLE_KEY_NEW_MAX:
        return (f"{cause} If the writes change only a column that the result does not need, such as a counter, move "
                "that to a table of its own. If the result sums up the whole table, use a short `ttl` in place of "
                f"`tables=True`. Only if it {by_tag}")
    return f"{cause} If each result {by_tag} Otherwise use a short `ttl` in place of `tables=True`."


def _of_slices(read: str) -> str:
    """Return the advice for a function that follows rows already. `read` says what it reads of the table."""
    if read.startswith("all, "):
        return (f"It reads the whole table, {read.removeprefix('all, ')}. If that can't change, use a short `ttl`, or "
                "`skip_tables=` and a tag.")
    return (f"It reads only {read}. If those are seldom written, look for raw SQL, upserts, cascades and large writes, "
            "which reach all rows.")

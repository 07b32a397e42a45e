"""Implements `tables=True`: a commit invalidates the results whose runs have read a table that it wrote.

The *ledger* is the engine's record of the names that each cached result depends on (native/core/store/ledger.h), and
each table is such a name. A run adds the tables of its queries to the names of its result. A writer deletes the names
of its tables after its commit. So the ledger decides every race:

    1. A writer commits.
    2. It invalidates its tables, and waits until all workers have heard of that.
    3. Its commit returns.

A run that began before step 2 has recorded an older version of the table's name, so its result is never served. A run
that begins later reads the new rows, unless it reads an older snapshot, a session's objects or a row that was loaded
earlier. The load times of those are known (ages/), and such a result goes to its own caller alone. If the writer dies
before step 2, the other workers invalidate all tables.

A job that the transaction has queued in a table may start between steps 1 and 2. So the writer also invalidates before
step 1. That is no guarantee, because another caller may store an old result again before the commit.

A result that was computed in a writing transaction is shared only at the commit (`writers.py`). Some results can become
outdated without any write, and these only get a warning: `unfollowed.py` and `clock.py` find runs that use other caches
or the present time, and `middleware.py` finds requests that can't see their own writes.
"""

"""Implements `tables=True`: a commit invalidates the results whose runs have read a table that it wrote.

A table is a name in the ledger of dependent results (native/core/store/ledger.h). A run adds the tables of its queries
to what it has used, and a writer deletes their names after its commit. So the ledger decides every race:

    1. A writer commits.
    2. It invalidates its tables, and waits until all workers have heard of that.
    3. Its commit returns.

A run that began before step 2 has an older version of the table, and is hidden or never stored. A run that begins
later reads the new rows, unless it reads a snapshot, a session's objects or a row from before. Those have an age, and
such a run goes to its caller alone. If the writer dies before step 2, the others invalidate all tables.

A result of a writing transaction waits for the commit (`writers.py`). What no write can end is only reported:
`unfollowed.py` and `clock.py` have the inputs of a run, and `middleware.py` a request that can't see its own writes.
"""

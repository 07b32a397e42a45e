"""Follows rows, so that a write leaves the results alone that have read only other rows. This header has the argument.

A *key* is an integer or UUID column of a primary or foreign key, by PostgreSQL's catalog (keys.py). Only equal values
are equal in these types, which collations do not promise for text. A *slice* is the rows of a table that have one value
in one key. It is a name in the ledger, as a table is, so the ledger decides every race (tables/__init__.py).

    1. A query reads only slices of a table if the library's tree restricts each occurrence of the table by
       `key = value` or `IN`, at the top of its WHERE. A tree may hold raw SQL, so the text has a veto: a further
       mention, a bare OR, a comment, or a view, policy or routine that reaches the table (reads.py).
    2. A write invalidates the old and the new slices of its rows in every key, and all who read the whole table. Values
       that are unknown, or more than VALUES_MAX, stand for all slices of that key (writes.py).
    3. Old values come from the statement's WHERE or from the database. An instance may be stale, so none is asked.
    4. No lock is taken that the write would not take at that point, and no transaction is begun.
    5. Every other write invalidates the whole table.
    6. A busy table falls back to its whole name before the ledger overflows (names.py).
    7. A transaction's own writes and a session's earlier objects count as whole tables.
    8. A write of a process that follows no rows reaches every result, and the other way round (fleet.py).

Take a result R that has read a slice, and a write W that changes what R's query returns. By 1, W has changed a row that
is in the slice before or after it. By 2, 3 and 5, W invalidates the slice, its key or its table, and R uses all three.

A statement counts for its whole tables until an adapter explains it (connection.py). So a hook that fails, or that a
library no longer calls, costs only hits.

Two guarantees of whole tables are weaker here. If W moves a row, and a later write to that row is invalidated before W
is, the row's old slice misses both until W's invalidation arrives. And a write that nobody has seen is healed only by
the next write to the same slice.
"""

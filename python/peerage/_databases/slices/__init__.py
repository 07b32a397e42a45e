"""Lets cached results depend on rows instead of whole tables, so that a write to other rows does not invalidate them.

A *key* is an integer or UUID column of a primary or foreign key, according to PostgreSQL's catalog (keys.py). Text is
left out, because a collation can make two different strings equal. A *slice* is the set of a table's rows that have one
value in one key, such as the orders of user 7. Like a table, a slice has a name on which a result can depend. The
*ledger* records when each name was last invalidated, and so decides races of reads and writes (tables/__init__.py).

These rules keep the results correct:

    1. A query depends only on slices of a table if the ORM's query tree restricts each occurrence of the table by
       `key = value` or `IN`, at the top level of its WHERE, or by rules 9 to 14. The tree may hold raw SQL, so the text
       is checked too. The query depends on the whole table if the text names the table more often than the tree, has a
       comment or an OR that may cancel a condition, or reaches the table through a view, policy or routine
       (queries.py). An OR inside its own parentheses is one more condition, so it only removes rows
       (sql/restrictions.py). Of several restricted keys, any one is enough, so the narrowest is taken (cuts.py).
    2. A write invalidates the slices that its rows were in before it and are in after it, for every key. It also
       invalidates all results that have read the whole table. If the values of a key are unknown, or more than
       VALUES_MAX, it invalidates all slices of that key. A write of no row invalidates nothing (writes.py).
    3. A row's old values come from the statement's WHERE or from the database. They never come from a model instance,
       which may be stale, or from the conditions of a subquery, which a concurrent write can outdate (returning.py).
    4. Looking up these values takes no lock that the write would not take at that point, and begins no transaction. It
       reads each written row at most once more, by a unique key, and widens no conflict under SERIALIZABLE.
    5. Every other write, such as raw SQL, an upsert or a cascade, invalidates the whole table.
    6. If a process writes so many slices that the ledger could overflow, it invalidates whole tables (names.py).
    7. A result depends on a whole table if its transaction has written that table, or if it uses objects of that table
       that an SQLAlchemy session has loaded earlier. But if the session has changed nothing, and these objects have
       only their own columns, the result depends on their rows, from the time of their loading
       (sqlalchemy/held_rows.py).
    8. Processes with and without the option invalidate each other's results (fleet.py).
    9. A join, a correlated equality or an `IN (subquery)` *ties* one occurrence to another (ties.py). If the source of
       a tie is cut to slices, its target is cut to the slices for the values in all rows of the source's slices. The
       returned rows would not be enough, because a joined row can bring another row into the result. No tie leads from
       a skipped table, and the ties that are used form no cycle (cuts.py).
   10. One statement directly after the query looks up these values. If it fails or reaches its bound, the tied tables
       count whole (lookups.py).
   11. A run that gathers too many names takes whole tables in place of their slices. By rules 2 and 5, each write
       invalidates one of a table's two names. Steps 11 and 12 of native/core/store/ledger.h cover late arrivals.
   12. A table that only adds columns to a query's rows is *attached*. It is cut to the keys in the returned rows
       (attached.py). This assumes that validated foreign keys hold. Nothing is attached beside a skipped table, or if a
       part of the text is not understood (sql/outline.py).
   13. The lookup leaves out a source's rows that fail a plain comparison in the query's WHERE. The source itself keeps
       its slices, and these rows count for the lookup's bound.
   14. If an occurrence gives values for a whole unique key, and each has a row, it is cut to a key of those rows. That
       key comes from the returned rows, or else from a *search* before the lookup (searches.py). The index must hold
       for all rows at all times, and compare as the query does (unique_keys.py). An occurrence that is already cut by
       another key keeps that cut (plans.py).

Take a result R that has read a slice, and a write W that changes what R's query returns. By rule 1, W has changed a row
that is in the slice before or after W. By rules 2, 3 and 5, W invalidates the slice, all slices of its key, or its
table. R depends on all three names, so W invalidates R.

With ties, cut the occurrences one after the other, each source before its targets. No cut changes what the query
returns, so the result is a function of the rows that remain. Let W be the first write since the query's snapshot that
changes those rows. If W came after the lookup, the lookup has seen the values that the query saw, so R depends on W's
slice. Otherwise, take the first occurrence that any write before the lookup has changed. Its sources were unchanged, so
its own slices were found correctly, and that write invalidates R. So the lookup need not share the query's snapshot.

Rules 12 to 14 leave out more rows. Each of these can come to matter only after a write that invalidates R:

    12. The tables that are not attached alone decide which of their rows are returned, and no tie leads to them from an
        attached one. So the returned keys change only by a write that R follows. Along attached joins, the same holds
        for each next table.
    13. A row that fails the comparison is in no result, whatever it is joined to. It passes only after a write to it,
        and it is in a slice of R. That covers a write between the query and the lookup too.
    14. No other row can take a unique value before a write to the row that has it. If the search finds a row that did
        not have its value at the query, that row has been written since, and R depends on it.

An object with only its own columns is the result of an earlier query for its primary key, so R depends on that slice.
If W invalidates it between the object's loading and the end of the run, R is withheld. From such an object, the run
reaches others only by a query or by a search of the session, and rule 7 applies again to the tables of each.

An *adapter* is the code for one ORM (django/slices.py, sqlalchemy/slices.py). It *explains* a statement by reporting
the key values that the statement reads or writes. A statement that is not explained counts as reading or writing its
whole tables (connection.py). So a hook that fails, or that an ORM no longer calls, costs hits but no wrong answer.

Two guarantees are weaker than with whole tables. If a write moves a row to another slice, results of the old slice stay
until that write's invalidation arrives, even if a later write to the row has been confirmed by then. If the row moved
between a query and its lookup, the same holds for a later write to the row that it was joined to. Likewise, while a
unique value or a place on a page passes to another row, a result may stay until the invalidations of both have arrived.
And after a write that peerage has not seen, a stale result is dropped by the next write to its slices, not by any write
to its tables.
"""

"""Makes the rows of SQLAlchemy in a result behave on a hit as on the miss (docs/data/transactions-and-rows.md).

A result with rows is an ordinary pickle, and a reader without `session=` gets detached rows.

    plugin.py       fills the seam by which caches reach this folder
    sessions.py     checks the option `session=`, and finds the session of each call
    storing.py      which results may be stored, and the check that makes a row with other columns a miss
    lost_columns.py whether a row has lost a column, or its query has not selected it
    completion.py   loads the columns that a query has not selected
    first_format.py which rows of earlier releases may show such columns
    columns.py      packs the rows of a query for columns; stored_forms.py gives both forms to the core
    notes.py        what a row has from the cache, by the numbers of checksums.py
    holders.py      lets a row name the results that hold it, and row_invalidation.py invalidates those
    flushes.py      keeps a row's outdated values from losing an edit; merges.py does so for `merge`
    bulk_saves.py   does so for `bulk_save_objects`
    conflicts.py    ends such a checked write
    edits.py        lets a detached row join its call's session at its first edit; homes.py finds that session
    hooks.py        installs the wrappers of those modules
    django_notes.py and django_saves.py check the writes of Django's rows
    joining.py      puts the rows of a hit into the caller's session
    renewal.py      lets the first query that finds such a row renew its columns
    search.py       finds the rows of a value
"""

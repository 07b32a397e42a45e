"""Lets database rows be arguments of cached functions (docs/ROWS.md).

A row stands in a key by its *identity*, which is its table and primary key, and by its *version*, a digest of all that
it has loaded. The version makes the key a variant (../variants.py), so one invalidation reaches all versions.

    models.py       what the rules need to know of a class of rows. django.py and sqlalchemy.py answer that
    versions.py     the digest
    arguments.py    finds the rows among the arguments of a call
    templates.py    rows in tags and channels

../../_row_keys.py writes their texts. Rows of SQLModel, and rows that are dataclasses, are also records. Where their
fields have a key, they stand by that.
"""

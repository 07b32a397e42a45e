"""Defines how rows and databases are represented in a key (docs/data/transactions-and-rows.md).

A key represents a row by its *identity*, which is its table and primary key, and by its *version*, a digest of all that
it has loaded. The version makes the key a variant (_keys/variants.py), so one invalidation reaches all versions.

    plugin.py       fills the seam `rows` of `_keys`, and reads the rows that tags and channels name
    encoding.py     writes the texts of rows
    arguments.py    finds the rows among the arguments of a call
    classes.py      finds the Model of a class. The next four are imported only once a library can have rows
    models.py       what the rules need to know of a class of rows. django.py and sqlalchemy.py answer that
    versions.py     the digest
    prefetches.py   the siblings that a version leaves out
    criteria.py     the filters that a row of SQLAlchemy applies to its later loads

Rows of SQLModel, and rows that are dataclasses, are also records. If a key can represent their fields, the fields
replace the identity, because release 0.6.0 invalidates such a row only by its fields. The version then covers only the
row's *context*, such as its database, and the identity becomes a hidden tag.

An argument that a key leaves out still adds its database:

    sources.py            fills the seam `databases` of `_keys`
    databases.py          the address of a session, connection or engine
    holders.py            finds those in the attributes of an object, which attributes.py reads
    chosen_databases.py   the databases that a run has read, and that its key lacks
    routers.py            tells whether a router may choose by the caller
"""

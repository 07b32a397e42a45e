"""Tracks the application's databases.

    transactions/   keeps cached functions right inside a transaction
    ages/           finds the arguments that are older than an invalidation
    tables/         implements `tables=True`, by what sql/ reads in a statement and catalog/ knows of its database
    locks/          keeps those results right under a database lock
    polling/        invalidates the tables that other programs have written
    rows/           stores the rows in results, and checks their writes
    keys/           says how rows and databases stand in a key
    slices/         narrows tables down to rows

These folders hold the rules, and know no database library. django/ and sqlalchemy/ only report what their library does,
through the interface in libraries.py. Caches and functions reach this package only through their seams
(_cache/seams.py). plugin.py fills those that every cache asks, and loads entry.py when a program needs the rules.
A miss asks isolation.py, which combines them.

A *run* is one execution of a cached function. A *node* is this process's member of the fleet of workers. A *moment* is
a reading of a node's logical clock (moments.py).
"""

from .._base.interruptions import called_by_hooks
from . import patches  # noqa: F401

called_by_hooks.update(("django", "sqlalchemy", "asyncpg", "asyncmy"))  # the last two drivers don't implement DB-API

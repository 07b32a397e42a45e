"""Holds all that caches and functions know of databases. `_databases`, which lies above them, has the rules.

    interface.py            what a miss asks about its caller's transactions, with its records in calls.py
    databases.py            loads `_databases` when a program first needs it
    moments.py              points in time that can be compared with invalidations
    own_invalidations.py    the invalidations that the caller has made itself

The last two must record from a function's definition on, because the program may import its ORM only later.
"""

import importlib.util

# A server's master that still holds an earlier release comes here first, and must be asked for a restart. The check
# runs outside of `sys.modules`, where that master may have its own, and where it would hide that of the next release.
_check = importlib.util.find_spec("peerage._release")
if _check and _check.loader:
    _check.loader.exec_module(importlib.util.module_from_spec(_check))

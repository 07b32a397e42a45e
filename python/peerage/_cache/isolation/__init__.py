"""Holds all that caches and functions know of databases. `_databases`, which lies above them, has the rules.

    interface.py            what a miss asks about its caller's transactions, with its records in calls.py
    databases.py            loads `_databases` when a program first needs it
    plain_connections.py    finds the connections that a function gets without an ORM
    moments.py              points in time that can be compared with invalidations
    own_invalidations.py    the invalidations that the caller has made itself

The last two must record from a function's definition on, because the program may import its ORM only later.
"""

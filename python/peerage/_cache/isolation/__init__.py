"""Holds all that caches and functions know of databases. `_databases` has the rules.

interface.py            what a miss asks about its caller's transactions, with its records in calls.py
databases.py            the few facts that spare most calls a question to that layer, which ../seams.py declares
own_invalidations.py    the invalidations that the caller has made itself
"""

"""Keeps cached functions right inside a database transaction, which sees rows that others don't, and may yet roll back.

1. An invalidation happens at once, and again when the transaction ends. Until then, the transaction bypasses the
   cache, and runs the functions itself (`transaction.py`, `invalidations.py`), unless they have never sent a query
   (`queryless.py`).
2. If a function has queried a transaction that has written, its result is shared only at the commit, and is dropped by
   a rollback (`run_watcher.py`, `held_results.py`). If no write was seen, the database is asked (`unseen_effects.py`).
3. Writers wait for each other's runs only briefly, and then run the function concurrently
   (`_cache/loading/attempt.py`).
4. The option `stale` never hides an error after which an earlier write can't commit (`../drivers.py`).
5. A result is not stored if it was computed on a snapshot from before the last invalidation of its key.

The rule about `stale` holds for all caches. The other rules hold only for the database libraries that a cache names in
`Terms.transactions`. The code that handles a miss reaches this package only through `../isolation.py`.
"""

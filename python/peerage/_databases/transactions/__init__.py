"""Keeps cached functions right inside a database transaction, which sees rows that others don't, and may yet roll back.

1. An invalidation happens at once, and again when the transaction ends. Until then, the transaction runs cached
   functions itself (`transaction.py`, `invalidations.py`).
2. What a run makes after it has queried a written transaction is shared at the commit, and dropped by a rollback
   (`run_watcher.py`, `held_results.py`).
3. Writers wait for each other's runs only briefly, and then run the function concurrently (`_loading/attempt.py`).
4. `stale` never hides an error that leaves an earlier write unable to commit (`../drivers.py`).
5. A run on a snapshot that is older than its key's last invalidation stores nothing.

Rule 4 holds for all caches. The others hold for the libraries that `Terms.transactions` names. A miss sees them only
through `isolation.py`.
"""

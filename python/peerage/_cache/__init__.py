"""Caches and cached functions.

`cache.py` has the cache's methods, `functions/` implements `@cache.cached`, and `batches/` implements `cached_many`.
`loading/` handles a miss, `dependent/` records what a run has used, and `isolation/` makes calls transaction-aware.
`seams.py` declares what features add. Integrations reach into a cache only through `integration_api.py`.
"""

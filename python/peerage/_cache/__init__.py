"""Caches and cached functions.

`cache.py` has the verbs, `functions/` what `@cache.cached` makes, and `batches/` the same for lists of ids. `loading/`
handles a miss, `dependent/` records what a run has used, and `isolation/` says what the caller's transactions change.
`seams.py` declares what features add. Integrations reach into a cache only through `integration_api.py`.
"""

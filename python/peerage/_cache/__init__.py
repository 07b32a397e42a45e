"""Layer 5: caches and cached functions.

`cache.py` has the verbs, `functions/` what `@cache.cached` makes, and `batches/` the same for lists of ids. `loading/`
handles a miss, `dependent/` records what a run has used, and `isolation/` says what the caller's transactions change.
`rows/` stores rows and checks their writes, `http_paths/` invalidates HTTP responses, and `http_routes/` keeps the
counts of observed requests. Integrations reach into a cache only through `integration_api.py`.
"""

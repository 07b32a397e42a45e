"""The caching steps that the C driver delegates to Python.

- `steps.py`: the object on which the driver calls such a step
- `coalescing.py`: waits for another caller's slow fetch
- `shared_failures.py`: passes a failed fetch on to its waiters
- `background.py`: runs the revalidations that no caller waits for
- `s3_addresses.py`: finds the further paths that a write to S3 changes
- `contradictions.py`: invalidates a path when the response to a read shows that the path is outdated
- `invalidation.py`: invalidates paths in all caches
- `store.py`: the keys of a cache, and its lookups and loads
- `adoption.py`: takes over the entries of 0.13.0, and those from before the option `failed` was added
- `inflated_bodies.py`: caches decompressed bodies, so that hits need not decompress
- `origin_counts.py`: keeps the counts of each origin for the monitors
- `miss_hints.py`: logs why an origin gets no hits
"""

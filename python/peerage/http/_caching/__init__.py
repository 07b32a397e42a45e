"""Drives the exchange of a request, and carries out its steps in the fleet's cache.

- `steps.py`: the loop that asks the exchange for each step, and the steps of any request
- `reads.py`: the steps of a read
- `coalescing.py`: waits for another caller's fetch
- `shared_failures.py`: passes a failed fetch on to its waiters
- `background.py`: runs the revalidations that no caller waits for
- `writes.py`, `s3_deletes.py` and `s3_addresses.py`: find the paths that a write changes
- `contradictions.py`: notices the answers to reads that show a path to be outdated
- `invalidation.py`: invalidates those paths in all caches
- `store.py`: keeps the entries and the generations of paths in a cache
- `adoption.py`: migrates the entries of 0.13.0
- `unjudged.py`: keeps the entries from before the option `failed` was added
- `inflated_bodies.py`: spares hits their decompression
- `origin_counts.py`: keeps the counts of each origin for the monitors
- `miss_hints.py`: logs why an origin gets no hits
- `resources.py`: the record that these steps pass to each other
"""

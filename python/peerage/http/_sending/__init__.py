"""What the driver leaves to Python when it sends a request. Nothing here uses a cache.

- `turns.py`: derives the throttles of a request's model and path, and plans how the request enters them
- `throttling.py`: waits out pauses, charges costs, and leaves the throttles after a failure or a stream
- `fetch.py`: waits for the body, and judges a failure
- `waits.py`: lets a request wait until the fleet has its invalidation or pause
- `stated_limits.py`: recognizes a rate limit in a response's body
- `pauses.py`, `credentials.py` and `pause_scopes.py`: decide a pause's length, its credentials and its routes
- `refusals.py`: the response for a request that a throttle has refused
- `streams.py`: lets a streaming body hold its slots, and settles its cost
"""

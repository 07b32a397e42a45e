"""What the driver leaves to Python when it sends a request. Nothing here uses a cache.

- `turns.py`: derives the throttles of its model and its path, and plans how it enters them
- `throttling.py`: waits out pauses, books costs, and leaves the throttles after a failure or a stream
- `fetch.py`: waits for the body, and judges a failure
- `waits.py`: decides how long it waits until the fleet has its news
- `stated_limits.py`: recognizes a rate limit in a response's body
- `pauses.py`, `credentials.py` and `pause_scopes.py`: say for how long a response pauses, whom, and on which routes
- `refusals.py` and `aws_errors.py`: the response for a request that a throttle has refused
- `streams.py`: lets a flowing body hold its slots, and settles its cost
"""

"""Sends one request to the upstream. Nothing here uses a cache.

- `fetch.py`: the steps that send the request, read its body and report its outcome
- `throttling.py`: enters and leaves the request's throttles
- `waits.py`: decides how much of the caller's timeout each wait of ours may take
- `throttle_parts.py`: derives the throttles of its model and its path
- `stated_limits.py`: recognizes a rate limit in a response's body
- `pauses.py`, `credentials.py` and `pause_scopes.py`: say for how long a response pauses, whom, and on which routes
- `refusals.py` and `aws_errors.py`: the response for a request that a throttle has refused
- `streams.py`: lets a flowing body hold its slots, and settles its cost
- `answers.py`: what a hook turns into its library's response
"""

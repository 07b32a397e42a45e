"""Throttles: a concurrency limit, a rate limit, a pause and a circuit breaker for all workers together.

The engine decides (native/core/throttle). `_throttle.py` has the context manager, `_arguments.py` reads its arguments,
and `_waits.py` waits for the engine.
"""

import peerage._release  # noqa: F401

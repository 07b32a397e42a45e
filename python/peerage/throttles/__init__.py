"""Throttles: a concurrency limit, a rate limit, a pause and a circuit breaker for all workers together.

The engine decides (native/core/throttle). `_throttle.py` has the context manager, `_arguments.py` reads its arguments,
`_waits.py` waits for the engine, and `_refusals.py` has the exception. `_status.py` serves the monitors.
"""

import peerage._release  # noqa: F401

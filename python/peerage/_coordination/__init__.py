"""Holds the features that coordinate workers.

`leases/` has locks, one-time marks and schedules, and `owned/` has owned names (cluster singletons). `bus.py` sends
messages, `presence.py` says who is connected, and `counters.py` counts in time windows.
"""

from . import patches  # noqa: F401

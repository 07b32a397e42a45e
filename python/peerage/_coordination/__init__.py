"""The features with which workers act together.

`leases/` has locks, one-time marks and schedules, and `owned/` has the names that live in one worker. `bus.py` sends
messages, `presence.py` says who is connected, and `counters.py` counts in windows of time.
"""

from . import patches  # noqa: F401

"""Throttles, which give all workers together a concurrency limit, a rate, a quota, a pause and a breaker.

The engine decides (native/core/throttle).

- `_throttle.py` and `_turn.py` have the public classes.
- `_block.py` enters and leaves their blocks, and `_slots.py` does the same for shielded clients.
- `_arguments.py` reads the limits, and `_retry_after.py` the length of a pause.
- `_saved_pauses.py` stores pauses, so that they outlast a crash.
- `_waits.py` waits for the engine.
- `_reports.py` describes the throttles for monitoring, and `_hints.py` logs advice.
"""

"""Describes the fleet, for the commands, the health check and the dashboard.

`plugin.py` implements the node's monitor with `figures.py`, which records one worker's statistics, and `diagnosis/`.

`fleet.py` asks all workers for their figures, and `saved_reports.py` reads what earlier ones have saved. The rest does
no I/O: `snapshot.py` adds the figures up, and `judgement.py` says what is wrong. `events.py` merges the workers'
logs, and `ends.py` finds the workers that have ended. The other modules put replicas, throttles, schedules, upstreams
and the usage of functions into words.
"""

"""Real servers with a filled cache, for scripts/restarts.py, scripts/guests.py, the benchmark and tests/processes."""

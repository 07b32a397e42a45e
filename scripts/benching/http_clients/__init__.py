"""Compares shielded HTTP clients with hishel and requests-cache, in four workers in front of one upstream.

`contenders.py` makes the clients, `worker.py` sends their requests, and `upstream.py` answers and counts them.
`cpu.py` and `traffic.py` make the rows.
"""

from .worker import main

__all__ = ["main"]

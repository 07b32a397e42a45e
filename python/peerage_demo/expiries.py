"""Notes when each result is due to expire, so that the load test can tell an answer that came too late.

A ttl counts from the moment when the function returned, which only its worker knows. Each line of the file
DEMO_EXPIRIES has the stamp of the upstream's page, and that moment plus the ttl, by CLOCK_MONOTONIC.
"""

from __future__ import annotations

import asyncio
import os
import time
from pathlib import Path

_PATH = os.environ.get("DEMO_EXPIRIES")
_FD = os.open(_PATH, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600) if _PATH else None


def note(stamp: str, ttl_s: float) -> None:
    """Record that the result with this stamp expires in `ttl_s`. Call this after the cached function's last `await`.

    The clock is read when that function's task has yielded, so the recorded time is never too early.
    """
    if _FD is not None:
        asyncio.get_running_loop().call_soon(_write, _FD, stamp, ttl_s)


def _write(fd: int, stamp: str, ttl_s: float) -> None:
    os.write(fd, f"{stamp} {time.monotonic() + ttl_s}\n".encode())


def read(path: Path) -> dict[str, float]:
    """Return, for each stamp, when the last result that was made of its page expires."""
    found: dict[str, float] = {}
    if path.exists():
        for line in path.read_text().splitlines():
            stamp, _, at = line.rpartition(" ")
            found[stamp] = max(found.get(stamp, 0.0), float(at))
    return found

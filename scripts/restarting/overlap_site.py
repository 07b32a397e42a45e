"""The application of scripts/overlaps.py: that of crashes.py, whose workers also take turns with one lease."""

from __future__ import annotations

import json
import os
import secrets
import threading
import time
from collections.abc import Callable
from typing import Any

import peerage
from peerage.health import health

from . import crash_site


def take_turns() -> None:
    """Keep taking the lease, and write a new token five times in each turn. Two holders would interleave theirs."""
    with open(os.environ["TURNS_FILE"], "ab", buffering=0) as turns:
        while peerage.get_peers().state != "closed":
            try:
                with peerage.lease("turns").hold(wait=60):
                    for line in [secrets.token_hex(8).encode() + b"\n"] * 5:
                        turns.write(line)
                        time.sleep(0.02)
            except (peerage.ClosedError, peerage.LeaseLost):
                pass
            time.sleep(0.15)


def wsgi(environ: dict[str, Any], start_response: Callable[..., Any]) -> list[bytes]:
    if environ["REQUEST_METHOD"] == "POST":
        return crash_site.wsgi(environ, start_response)
    start_response("200 OK", [])
    return [json.dumps(health(peerage.get_peers()) | {"start_s": START_S}).encode()]


_begun = time.monotonic()
peerage.get_peers().start()
START_S = time.monotonic() - _begun
threading.Thread(target=take_turns, daemon=True).start()

"""The longest hold of a node's lock, while a full store of small entries goes through each job that grows with it."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator

from .measure import Row, Size
from .owner import _native

ALLOWED_MS = 10.0
QUICK_MIB = 16


def lock_hold(size: Size) -> Iterator[Row]:
    for mib in (64, 640):
        command = [_native("bench_hold"), str(size.calls(mib, QUICK_MIB))]
        lines = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
        phases = {phase: float(ms) for phase, ms, _ in map(str.split, lines)}
        yield Row(
            f"lock_hold_{mib}",
            "ms",
            max(phases.values()),
            {"allowed": ALLOWED_MS, **phases},
            "allowed",
            1.0,
            note="CPU time of the longest call of the core",
        )

"""Checks that work goes on: each lease gets a holder again, and each schedule runs again, soon after a fault has ended.
The log of runs has the lines of `checker.Step`, with the slot in place of the epoch."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path

from .checker import Step
from .vacancies import Span


def intervals(ttl: float) -> dict[str, int]:
    """Return the interval of each schedule by its name: one is below the lease's ttl, and one above."""
    return {"often": max(int(ttl / 3), 1), "seldom": int(ttl) + 2}


def read_steps(log: Path) -> list[Step]:
    return [Step(*json.loads(line)) for line in log.read_text().splitlines()]


def repeated_runs(runs: Sequence[Step], forgetting: Sequence[Span]) -> int:
    """Count the slots that ran twice, although the arbiter can't have lost its data in between."""
    first: dict[tuple[str, int], Step] = {}
    pairs = [(first.setdefault((run.name, run.epoch), run), run) for run in runs]
    return sum(
        first_run is not other
        and not any(begin <= other.checked and first_run.checked - 1 <= end for begin, end in forgetting)
        for first_run, other in pairs
    )

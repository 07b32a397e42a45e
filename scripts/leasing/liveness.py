"""Checks that work goes on: each lease gets a holder again, and each schedule runs again, soon after a fault has ended.
The log of runs has the lines of `checker.Step`, with the slot in place of the epoch."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path

from .checker import Step
from .vacancies import Span


def intervals(ttl: float) -> dict[str, int]:
    """Of the schedules, by name: below the ttl, and above it."""
    return {"often": max(int(ttl / 3), 1), "seldom": int(ttl) + 2}


def read_steps(log: Path) -> list[Step]:
    return [Step(*json.loads(line)) for line in log.read_text().splitlines()]


def repeated_runs(runs: Sequence[Step], forgetting: Sequence[Span]) -> int:
    """How many slots ran twice, although the arbiter can't have lost its data in between."""
    first: dict[tuple[str, int], Step] = {}
    pairs = [(first.setdefault((run.name, run.epoch), run), run) for run in runs]
    return sum(
        one is not other and not any(begin <= other.checked and one.checked - 1 <= end for begin, end in forgetting)
        for one, other in pairs)

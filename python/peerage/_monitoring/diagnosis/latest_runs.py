"""Sums up the latest runs of a function in one worker, from which the fleet judges whether it fails now."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

RUNS_ENOUGH = 20  # with fewer runs, nobody can say how often a function fails


class LatestRuns(NamedTuple):
    """The latest runs of one function in one worker."""

    runs: float
    failed: float
    failed_in_a_row: float  # the failures since the last success
    failed_ago_seconds: float | None = None  # None: no run has failed
    succeeded_ago_seconds: float | None = None  # when the last successful run ended. None: that is unknown


def count(steps: Iterable[tuple[float, float]]) -> LatestRuns:
    """Add up the runs and failures of these steps, the latest first, until there are enough runs.

    A step keeps no order, so `failed_in_a_row` lacks the failures that share a step with a success."""
    runs = 0.0
    failed = 0.0
    in_a_row = 0.0
    for step_runs, step_failed in steps:
        runs += step_runs
        failed += step_failed
        if failed >= runs:
            in_a_row = failed
        if runs >= RUNS_ENOUGH:
            break
    return LatestRuns(runs, min(failed, runs), in_a_row)

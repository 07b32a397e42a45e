"""Tracks the runs of a schedule, in this process and at the arbiter (lock backend), which has three records for it:

    every NAME              the note of its lease: the last slot that was started. All releases read it
    every:last:1 NAME       the last run and its result, in JSON
    every:since:1 NAME      its timetable and when a worker first used it, in JSON. No run was due before then

A slot is a due time in whole seconds. A slot in the future comes from a clock that is, or was, fast.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Callable
from typing import Any

from ..._base.greenlets import Wakeup
from ..._monitoring.schedule_status import ScheduleRun
from .keeper import Keeper

SKEW_S = 30.0  # the clocks of a fleet differ by less than this
READ_S = 0.5  # the longest time that a run waits for the result of the previous run


class Runs:
    """Reads and writes the arbiter's records of one schedule."""

    def __init__(self, keeper: Keeper, name: str, wall_time: Callable[[], float]) -> None:
        self._wall_time = wall_time
        self.keeper = keeper
        self.lease = f"every {name}"
        self._last_name = f"every:last:1 {name}"
        self._since_name = f"every:since:1 {name}"
        self._own: ScheduleRun | None = None
        self.begun = 0  # the last slot that anybody is known to have begun
        self._heard_at = time.monotonic()  # when `begun` last changed

    def is_ahead(self, slot: int) -> bool:
        """Return whether the slot lies further in the future than clock skew can explain."""
        return slot > self._wall_time() + SKEW_S

    def hear(self, note: str | None) -> int:
        """Update `begun` from the lease's note, which has the last slot that was begun, and return `begun`."""
        if note and note.isdecimal() and int(note) != self.begun:
            self.begun, self._heard_at = int(note), time.monotonic()
        return self.begun

    def has_begun(self, slot: int, note: str | None, patience: float) -> bool:
        """Return whether some worker has begun this slot or a later one.

        A slot in the future counts only for `patience` seconds. If no later slot follows, the worker with the fast
        clock no longer runs the schedule.
        """
        begun = self.hear(note)
        return begun >= slot and not (self.is_ahead(begun) and time.monotonic() - self._heard_at >= patience)

    def tell(self, run: ScheduleRun) -> None:
        """Record this process's run at the arbiter."""
        self._own = run
        self.keeper.record(self._last_name, json.dumps(run._asdict()))

    def last(self) -> ScheduleRun | None:
        known = [self._own] if self._own else []
        with contextlib.suppress(TypeError):
            known.append(ScheduleRun(**self._record(self._last_name)))
        return max(known, key=lambda run: (not self.is_ahead(run.slot), run.order()), default=None)

    def settled(self) -> int:
        """Return the last slot that was started, or that was recorded as missed."""
        last = self.last()
        return max(self.begun, last.slot if last else 0)

    def refresh(self) -> None:
        """Ask for the result of another worker's run, unless it is known."""
        last = self.last()
        if self.begun and (last is None or last.slot != self.begun or last.result == "running"):
            self.keeper.read(self._last_name)

    def unfinished(self) -> ScheduleRun | None:
        """Return the last run if its worker never recorded its end, or else None.

        Call this method while holding the lease, before the next run.
        """
        last = self.last()
        if not self.begun or (last and last.slot == self.begun and last.result != "running"):
            return None
        self.keeper.records.pop(self._last_name, None)
        self.keeper.read(self._last_name)
        until = time.monotonic() + READ_S
        pause = Wakeup()
        while self._last_name not in self.keeper.records and time.monotonic() < until:
            pause.wait(0.002)
        last = self.last()
        if last and last.slot == self.begun and last.result == "running":
            return last
        return None

    def load(self, timetable: str, started: float) -> float | None:
        """Read the schedule's records, and return the time since which runs have been due by this timetable.

        Return None if the arbiter has not answered yet; call this method again then.
        """
        names = self.lease, self._last_name, self._since_name
        if not all(name in self.keeper.records for name in names):
            self.keeper.read(*names)
            return None
        self.begun = max(self.begun, self.hear(self.keeper.records[self.lease]))
        known = self._record(self._since_name)
        if known.get("timetable") == timetable:
            return min(float(known["since"]), started)
        since = min(self.begun, started) if self.begun and not known else started  # an earlier release has run it
        self.keeper.record(self._since_name, json.dumps({"timetable": timetable, "since": since}))
        return since

    def _record(self, name: str) -> dict[str, Any]:
        with contextlib.suppress(ValueError, TypeError):
            return dict(json.loads(self.keeper.records.get(name) or "{}"))
        return {}

"""`@peerage.every(60)`: a function that one worker of the fleet runs in each minute.

Time is divided into slots. When one begins, all workers ask for the lease of the function. The first one writes at the
arbiter when the slot began, and then runs the function. All others find that time, and wait for the next slot. So a
slot is never run twice, and a run that takes longer than a slot is not joined by a second one.
"""

from __future__ import annotations

import dataclasses
import logging
import math
import os
import threading
import time
from collections.abc import Callable
from typing import Any

from ..._native import ClosedError, UnsupportedError
from ..._base.greenlets import Wakeup
from ..._node.node import Node
from ..._node.processes._serving import is_starting
from ..._node.processes._shutdown import shutdown
from . import _jobs
from ._runs import Runs
from ..._monitoring.schedule_status import ScheduleRun, OVERDUE_S, ask, utc
from ._timetables import Timetable, latest
from .lease import Held, Hold, LeaseLost, LeaseTimeout
from .leases import FOR_SCHEDULE, Leases

log = logging.getLogger("peerage")

LOOK_S = 10.0       # clocks may be set, and machines sleep
STARTUP_S = 2.0     # for the application to finish starting, before a run is made up
APPLICATION_S = 30.0        # at most, for a server to load the application, which may itself wait for a run
LOAD_S = 0.5        # between looks for the arbiter's first answer
YIELD_S = 2.0       # a guest leaves this time to workers that it can't ask
FORKED_S = 60.0     # a forked guest ends by os._exit, which waits for no run. One that is older is a daemon
RARE_S = 300.0      # with longer periods, no run is skipped to see whether a worker with a fast clock does it


@dataclasses.dataclass
class Plan:
    """A function with several decorators has several timetables."""

    name: str
    function: Callable[[], Any]
    timetables: dict[str, Timetable]
    grace: float
    best_effort: bool
    pid: int = dataclasses.field(default_factory=os.getpid)

    @property
    def when(self) -> str:
        return ", ".join(sorted(self.timetables))

    def after(self, moment: float) -> float:
        return min(timetable.after(moment) for timetable in self.timetables.values())


class Schedule:
    """A plan, from the start of the node to its end. With gevent, the thread is a greenlet, as the function expects."""

    def __init__(self, node: Node, leases: Leases, plan: Plan) -> None:
        self._node, self._plan = node, plan
        self._runs = Runs(leases.keeper(plan.best_effort, FOR_SCHEDULE), plan.name, time.time)
        self._started = self._since = time.time()       # runs are expected since then
        self._is_loaded = self.is_running = self._is_stopped = self._has_warned = False
        self._hold: Hold | None = None
        self._awaited: ScheduleRun | None = None        # the present run, unless it has been cut
        self._wakeup, self.has_ended = Wakeup(), Wakeup()
        self.thread = threading.Thread(target=self._run, name="peerage-every", daemon=True)

    # -- called by other threads -------------------------------------------------------------------

    def change(self, plan: Plan) -> None:
        self._plan = plan
        self._wakeup.set()

    def stop(self) -> None:
        self._is_stopped = True
        self._wakeup.set()
        if self._hold is not None:
            self._hold.give_up()

    @property
    def is_awaited(self) -> bool:
        """Has it a run that is worth waiting for?"""
        return self._awaited is not None and self.thread is not threading.current_thread()

    def cut(self) -> None:
        """Give up waiting for the present run. The process may end at any time now."""
        run, self._awaited = self._awaited, None
        if run is not None:
            self._log_cut(run, "its worker shuts down, and can't wait any longer")
            self._runs.tell(run._replace(result="failed", error="cut", seconds=time.time() - (run.started or 0)))

    def describe(self) -> dict[str, Any]:
        last = self._runs.last()
        return {
            "name": self._plan.name, "when": self._plan.when, "last": last and last._asdict(),
            "settled": self._runs.settled(), "next": self._pending(), "running": self.is_running,
            "guest": self._node.is_guest, "ttl": self._node.settings["lease_ttl"],
        }  # fmt: skip

    def _pending(self) -> float:
        """The first due time that nobody is known to have dealt with."""
        return self._plan.after(max(_end_of(self._runs.settled()), self._since))

    # -- the thread -------------------------------------------------------------------------------

    def _await_application(self) -> None:
        """A lookup at import starts the node, but a run may need what is defined or connected later."""
        until = time.monotonic() + APPLICATION_S
        while not self._is_stopped and time.monotonic() < until and is_starting():
            self._wakeup.wait(LOAD_S / 2)
            self._started = self._since = time.time()

    def _run(self) -> None:
        self._await_application()
        handled = self._started
        while not self._is_stopped:
            now = time.time()
            handled = min(handled, now)     # the clock was set back. The arbiter knows what has run
            self._started, self._since = min(self._started, now), min(self._since, _end_of(int(now)))
            due = self._plan.after(handled)
            try:
                if due <= now:      # if several were due during a long run or a standstill, only the last one
                    handled = latest(self._plan.after, due, now)
                    self._run_slot(int(handled))
                else:
                    self._idle(due)
            except ClosedError:
                break
            except Exception:
                log.exception("%s() could not be scheduled", self._plan.name)
                self._wakeup.wait(LOAD_S)
        self.has_ended.set()

    def _idle(self, until: float) -> None:
        loads = not self._is_loaded and not self._node.is_guest
        if loads and (since := self._runs.load(self._plan.when, self._started)) is not None:
            self._since, self._is_loaded = since, True
            self._make_up(until)
        else:
            self._runs.refresh()
            is_young = not self._is_loaded and time.time() - self._started < LOOK_S
            self._wakeup.wait(min(until - time.time(), LOAD_S if is_young else LOOK_S))

    def _make_up(self, until: float) -> None:
        """The last run that fell due before this process started, if nobody has begun it."""
        first = self._pending()
        if first > self._started:
            return
        self._wakeup.wait(min(min(self._started + STARTUP_S, until) - time.time(), STARTUP_S))
        slot = int(latest(self._plan.after, first, time.time()))
        if slot > self._started or any(row["settled"] >= slot for row in self._everywhere()):
            return      # the next one is due already, or the arbiter has lost a note that the others remember
        if self._started - slot <= self._plan.grace:
            self._run_slot(slot)
        else:
            self._log_missed(first, slot)
            self._runs.tell(ScheduleRun(slot, "missed"))

    def _everywhere(self) -> list[dict[str, Any]]:
        return [row for row in ask(self._node) if row["name"] == self._plan.name]

    def _run_slot(self, slot: int) -> None:
        while shutdown.is_under_way and self._node.role.is_served and not self._is_stopped:
            self._wakeup.wait(LOAD_S)
        ends_at = self._plan.after(_end_of(slot))
        if self._node.is_guest and self._yields(ends_at):
            self._since = _end_of(slot)
            return
        while not self._compete(slot, ends_at) and slot <= time.time() < ends_at:
            self._wakeup.wait(min(LOAD_S, ends_at - time.time()))

    def _yields(self, ends_at: float) -> bool:
        """Does this guest leave the run to others? Workers with the layer off don't answer."""
        if self._plan.pid != os.getpid() and time.time() - self._started < FORKED_S:
            return True
        self._wakeup.wait(min(YIELD_S, (ends_at - time.time()) / 2))
        return not self._is_stopped and self._node.is_guest and not all(row["guest"] for row in self._everywhere())

    def _compete(self, slot: int, ends_at: float) -> bool:
        """False: nobody is known to have begun the slot yet."""
        runs, wait = self._runs, min(max(ends_at - time.time(), 0.1), LOOK_S)
        patience = 0 if ends_at - slot > RARE_S else 1.5 * (ends_at - slot) + 1
        self._hold = Hold(runs.keeper, runs.lease, wait, lambda note: runs.has_begun(slot, note, patience), begun=str(slot))
        if self._is_stopped:
            return True
        try:
            with self._hold as held:
                if held:
                    self._perform(slot, held)
        except LeaseTimeout as error:
            if time.time() - self._pending() > self._node.settings["lease_ttl"] + OVERDUE_S:
                self._warn_overdue(str(error))
            return self._is_stopped
        except UnsupportedError as error:
            self._warn_overdue(str(error))
            self._wakeup.wait(wait)
            return False
        except LeaseLost as error:
            log.warning("%s(), due at %s: %s", self._plan.name, utc(slot), error)
            return runs.begun >= slot
        if runs.is_ahead(runs.begun):
            self._warn_overdue(f"it last ran for {utc(runs.begun)}, so a clock is wrong, or was")
        else:
            self._has_warned = False
        return True

    def _perform(self, slot: int, held: Held) -> None:
        first = self._pending() if self._is_loaded or not self._runs.begun else self._plan.after(_end_of(self._runs.begun))
        if first < slot:
            self._log_missed(first, latest(self._plan.after, first, _end_of(slot - 1)))
        if unfinished := self._runs.unfinished():
            self._log_cut(unfinished, "its worker was killed, or lost the lease")
        run, began = ScheduleRun(slot, "running", time.time(), worker=self._node.native.address()), time.monotonic()
        self.is_running, self._awaited = True, run
        self._runs.hear(str(slot))
        self._runs.tell(run)
        try:
            _jobs.run(self._plan.function, held, self._node)
            run = run._replace(result="ok")
        except _jobs.CutError:
            self.cut()
            run = run._replace(result="failed", error="cut")
        except BaseException as error:      # sys.exit() or a cancelled task would end this thread
            run = run._replace(result="failed", error=type(error).__name__)
            if held.is_valid or not isinstance(error, LeaseLost):       # else the end of the hold says it
                log.exception("%s() failed. It runs again when it is due", self._plan.name)
        self._runs.tell(run._replace(seconds=time.monotonic() - began))
        self.is_running, self._awaited = False, None

    def _log_cut(self, run: ScheduleRun, reason: str) -> None:
        log.warning("%s() was cut in its run for %s: %s", self._plan.name, utc(run.slot), reason)

    def _log_missed(self, first: float, last: float) -> None:
        when = f"at {utc(first)}" if int(first) == int(last) else f"from {utc(first)} to {utc(last)}"
        log.warning("%s() missed what was due %s", self._plan.name, when)

    def _warn_overdue(self, reason: str) -> None:
        if not self._has_warned:
            log.warning("%s() is due, but can't run: %s", self._plan.name, reason)
        self._has_warned = True


def _end_of(slot: int) -> float:
    """Of its first second, in which its due time lies."""
    return math.nextafter(slot + 1, 0)

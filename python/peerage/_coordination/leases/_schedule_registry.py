"""Registers the schedules of one node, and starts and stops them with that node."""

from __future__ import annotations

import asyncio
import atexit
import contextlib
import functools
import logging
import math
import os
import threading
import time
import weakref
from collections.abc import Callable
from types import FrameType
from typing import Any, TypeVar

from ..._base import checks, durations
from ..._base.durations import Seconds
from ..._base.greenlets import Wakeup, call_in_main, start_apart
from ..._base.patches import install
from ..._base.warn_once import warn_once
from ..._monitoring.figures import figures_of
from ..._native import Error
from ..._node.loops import in_loop
from ..._node.node import DRAIN_S
from ..._node.processes._refusal import refusing
from ..._node.processes._servers.base import UNSTATED_S, before_lifespan_ends
from ..._node.processes._shutdown import shutdown
from . import _job_names, _jobs
from ._timetables import Timetable
from .every import Plan, Schedule
from .leases import FOR_SCHEDULE, Leases

log = logging.getLogger("peerage")

POLL_S = 0.05
BRIEF_S = 0.5  # the time left for releasing leases, when a run has used up the server's shutdown timeout
UNSTARTED = "no known server is serving in this process yet. Outside of one, call peerage.get_peers().start()"

F = TypeVar("F", bound=Callable[[], Any])


class Schedules:
    def __init__(self, leases: Leases) -> None:
        self._node = leases.node
        self._leases = leases
        self._plans: dict[str, Plan] = {}
        self._fresh: set[str] = set()  # the names registered since the node last closed; others may be replaced
        self._makers: dict[str, FrameType | None] = {}  # the application's frame that registered each schedule
        self._started: dict[tuple[int, str], Schedule] = {}  # keyed by pid too, as a forked child inherits them
        self._first_due: dict[str, float] = {}  # each first due time, kept until a warning says that it was missed

    def decorator(self, timetable: Timetable, name: str | None, grace: Seconds, best_effort: bool) -> Callable[[F], F]:
        grace_s = durations.duration("grace", grace)

        def decorate(function: F) -> F:
            _jobs.check(function)
            own_name = checks.readable("a schedule", _job_names.name_of(function) if name is None else name)
            with refusing():
                self._leases.check_arbiter(best_effort, FOR_SCHEDULE)
            self._add(Plan(own_name, function, {timetable.text: timetable}, grace_s, best_effort))
            return function

        return decorate

    def _add(self, plan: Plan) -> None:
        maker = _job_names.caller()
        if plan.name in self._fresh:
            known = self._plans[plan.name]
            if _job_names.is_same(known.function, plan.function):
                plan.timetables = known.timetables | plan.timetables
            elif _job_names.is_called_again(self._makers[plan.name], maker):
                warn_once(
                    f"The schedule {checks.shown(plan.name)} was made again, and only the newest runs. "
                    "If all should, give each its own name="
                )
            else:
                raise ValueError(f"two schedules are named {checks.shown(plan.name)}: give each its own name=")
        self._makers[plan.name] = maker
        if not self._plans:
            self._node.at_close(self.close)
            _of_process.add(self)
            _close_with_main_thread()
            figures_of(self._node).schedules = self.describe
            self._node.warn_of_due_runs = self._warn_of_due_runs
        self._plans[plan.name] = plan
        self._first_due[plan.name] = plan.after(time.time())
        self._fresh.add(plan.name)
        if started := self._started.get((os.getpid(), plan.name)):
            started.change(plan)
        self._node.at_start((self, plan.name), call_in_main, self._start, plan.name)

    def _start(self, name: str) -> None:
        if not self._node.runs_schedules or not self._node.is_running:
            return
        try:
            schedule = Schedule(self._node, self._leases, self._plans[name])
        except Error as error:  # the node's settings have changed meanwhile. Its caches must still work
            log.error("%s() could not be scheduled: %s", name, error)
            return
        if self._started.setdefault((os.getpid(), name), schedule) is schedule:
            start_apart(schedule.thread)
            atexit.unregister(self.close)
            atexit.register(self.close, DRAIN_S)  # runs first, before the leases and the node are closed

    def _warn_of_due_runs(self) -> None:
        for name, due in self._first_due.copy().items():
            if due <= time.time():
                del self._first_due[name]
                log.warning("%s() is due, but can't run: %s", name, UNSTARTED)

    def _mine(self) -> list[Schedule]:
        return [schedule for (pid, _), schedule in self._started.copy().items() if pid == os.getpid()]

    def describe(self) -> list[dict[str, Any]]:
        return [schedule.describe() for schedule in self._mine()]

    def close(self, drain: float) -> float:
        """Stop all schedules, wait for their running jobs, and return the time that is left for releasing leases.

        A guest has no shutdown deadline, so it waits until its jobs end. In a worker of a server, the server's timeout
        replaces the default `drain`.
        """
        schedules, self._started, self._fresh = self._mine(), {}, set()
        for schedule in schedules:
            schedule.stop()
        loop = self._node.loops.first()
        if drain == DRAIN_S and self._node.role.is_served and not in_loop():
            self._node.closing.wait_for_jobs(shutdown.seconds_left())
            while _are_awaited(schedules):
                _pause(loop)
            if any(schedule.is_running for schedule in schedules):
                atexit.unregister(self.close)
                return BRIEF_S
        is_loop_stuck = in_loop() or (loop is not None and not loop.is_running() and not loop.is_closed())
        wait_s = math.inf if drain and self._node.is_guest and not is_loop_stuck else drain
        self._node.closing.wait_for_jobs(min(wait_s, UNSTATED_S))  # a job may take new leases until it is refused
        until = time.monotonic() + wait_s
        for schedule in schedules:
            if schedule.thread is not threading.current_thread():
                schedule.has_ended.wait(until - time.monotonic())
                if drain:
                    schedule.cut()
        atexit.unregister(self.close)
        return drain


_of_process: weakref.WeakSet[Schedules] = weakref.WeakSet()


async def finish_runs() -> None:
    """Wait for the running jobs while a server shuts down.

    The schedules stay registered, because the process may go on to run another server.
    """
    served = [registered for registered in list(_of_process) if registered._node.role.is_served]
    schedules = [schedule for registered in served for schedule in registered._mine()]
    while _are_awaited(schedules):
        await asyncio.sleep(POLL_S)


before_lifespan_ends.append(finish_runs)


def _are_awaited(schedules: list[Schedule]) -> bool:
    """Return whether a job is running and the shutdown may still wait for it. When time is up, cancel the jobs."""
    awaited = [schedule for schedule in schedules if schedule.is_awaited]
    if awaited and shutdown.allows_waiting():
        return True
    for schedule in awaited:
        schedule.cut()
    return False


def _pause(loop: asyncio.AbstractEventLoop | None) -> None:
    """Sleep for one polling interval, and run the event loop meanwhile if it is stopped.

    Some servers just stop their event loop, on which a job may be waiting.
    """
    is_main = threading.current_thread() is threading.main_thread()
    if loop is not None and is_main and not (loop.is_running() or loop.is_closed()):
        loop.run_until_complete(asyncio.sleep(POLL_S))
    else:
        Wakeup().wait(POLL_S)


@functools.cache
def _close_with_main_thread() -> None:
    """Register a hook that closes all schedules when the main thread ends, before thread pools shut down.

    Thread pools refuse work before `atexit` runs, and a job may need one. The hook does nothing while other threads
    keep the process alive.
    """

    def close() -> None:
        ending = {threading.main_thread(), *pools._threads_queues}
        if all(thread.daemon or thread in ending for thread in threading.enumerate()):
            for schedules in list(_of_process):
                schedules.close(DRAIN_S)

    with install("python.exit"), contextlib.suppress(RuntimeError):  # the main thread has ended already
        from concurrent.futures import thread as pools  # its exit hook must be registered before ours

        threading._register_atexit(close)  # type: ignore[attr-defined]

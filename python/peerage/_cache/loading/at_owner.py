"""Runs a function with `at_owner=True` like a background job: in an empty context, in the process that owns the key."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
from collections.abc import Callable

from ... import _native
from ..._base.greenlets import holding_hub, run_in_greenlet, run_to_end
from ..._native import Hit, Load
from ..._node.loads import fail_before_run, log_if_hidden
from ..._node.node import Node
from ..._node.seams import jobs, monitor
from ..._node.tracing import trace_here, within_trace
from ..._node.usage import Outcome
from . import outcomes
from .aborts import Aborts, TaskAborts
from .running import KEY, Running
from .work import NOTHING, Work


class RunningApart(Running):
    """A run for which nobody may be waiting. If a stored result hides its failure, only the log can show that."""

    async def fail(self, error: BaseException, outcome: Outcome, *, is_ambiguous: bool = False) -> None:
        if self.loads and outcome in (Outcome.FAILURE, Outcome.ABORT):
            log_if_hidden(self.node, self.loads[KEY], self.terms.function_name, error)
            monitor.current.note_if_stale(self.node, self.terms.usage, self.work.place[0], self.terms.negative_ms)
        elif self.loads and self.work.is_for_others and outcome is Outcome.ANSWER:
            self.terms.usage.awaited_runs += self.node.is_awaited(self.loads[KEY])
        await super().fail(error, outcome, is_ambiguous=is_ambiguous)
        # The run's own caller only waits for it, so the abort must not cancel that caller.
        if outcome is Outcome.ABORT and outcomes.would_cancel(error):
            stand_in = outcomes.stand_in_for(error)
            self.work.note(stand_in, Outcome.FAILURE)
            raise stand_in


def run_apart(node: _native.Node, work: Work, load: Load) -> Hit:
    """Run a plain function on this thread."""
    with jobs.current.sparing_test_case():
        return contextvars.Context().run(_run_at, _trace_of(load), node, work, load)


def job_apart(node: Node, work: Work, load: Load) -> Callable[[], Hit]:
    """Return a job that runs a plain function on a new thread or greenlet, with connections of its own."""
    trace = _trace_of(load)
    work.is_own_abort = Aborts(node).is_own

    def run() -> Hit:
        with contextlib.ExitStack() as stack:
            try:
                stack.enter_context(jobs.current.connections(keeps=False))
            except Exception as error:
                fail_before_run(node.native, load, work.terms.function_name, error)
                raise
            return contextvars.Context().run(_run_at, trace, node.native, work, load)

    return run


def run_holding_hub(node: _native.Node, work: Work, load: Load) -> Hit:
    """Run a plain function for a caller that holds gevent's hub. As at the owner, it has connections of its own."""
    trace = _trace_of(load)

    def run() -> Hit:
        with holding_hub(holds=True), jobs.current.connections(keeps=False):
            return _run_at(trace, node, work, load)

    return run_in_greenlet(run)


def run_for_others(node: Node, work: Work, load: Load) -> None:
    """Run a plain function on a loader thread. Its exception goes to the waiting callers, and is not raised here."""
    work.is_own_abort = Aborts(node).is_own
    has_begun = False
    try:
        with jobs.current.connections(keeps=True) if jobs.current.may_have_connections() else NOTHING:
            has_begun = True
            contextvars.Context().run(_run_at, load.trace, node.native, work, load)
    except BaseException as error:
        if not has_begun:
            with contextlib.suppress(Exception):
                fail_before_run(node.native, load, work.terms.function_name, error)


def _run_at(trace: bytes, node: _native.Node, work: Work, load: Load) -> Hit:
    running = RunningApart(node, work, is_async=False)
    running.take(KEY, load)
    with within_trace(trace):
        return run_to_end(running.run(load))


def _trace_of(load: Load) -> bytes:
    """Return the first caller's trace context: the one that another worker has sent, or else the current one."""
    return load.trace if any(load.trace) else trace_here()


def task_apart(node: Node, work: Work, load: Load) -> asyncio.Task[Hit | None]:
    """Start an async function as a task of the running loop. The task continues if its caller stops waiting.

    If the work `is_for_others`, no task awaits it, so its exception only goes to the waiting callers."""
    running = RunningApart(node.native, work, is_async=True)
    running.take(KEY, load)
    aborts = TaskAborts(node, work.terms.usage)
    work.is_own_abort = aborts.is_own
    trace = load.trace if work.is_for_others else _trace_of(load)
    task = contextvars.Context().run(asyncio.create_task, _arun_at(trace, running, load))
    task.add_done_callback(lambda _: running.give_up())  # the task may be cancelled before its first step
    if aborts.witness is not None:
        task.add_done_callback(aborts.witness.cancel)
    return task


async def _arun_at(trace: bytes, running: Running, load: Load) -> Hit | None:
    try:
        with within_trace(trace):
            if not jobs.current.may_have_connections():
                return await running.run(load)
            variation = running.terms.names.variation
            async with jobs.current.async_connections(sets_tenant=bool(variation and variation.has_tenant())):
                return await running.run(load)
    except BaseException as error:
        outcome = running.work.outcome_of(error)
        await running.fail(error, outcome)  # in case the error was raised before the run began
        if running.has_caller or outcome is Outcome.CANCELLED:
            raise
        return None

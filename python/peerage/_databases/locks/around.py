"""Keeps a function's `around` from ending its caller's transaction unnoticed (rule 10 in `__init__.py`).

An `around` is written for the owner's threads, so it may close its thread's connection or session. But the owner can't
run the function for a lock holder, because it would use inner results that may be outdated.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import sys
import threading
from collections.abc import Iterator
from typing import Any

from ..._adapters.django.connections import async_job_connections, job_connections
from ..._base import greenlets
from ..._base.interruptions import expected, ignoring
from ..._base.warn_once import warn_once
from ..._cache.loading.work import Work
from ..._cache.terms import Terms
from ..._native import LoadTimeout, chain, collecting
from ..._node.tracing import trace_here, within_trace
from .. import libraries
from ..rows.search import rows_in
from ..transactions.callers import current, invalidators
from ..transactions.transaction import Transaction
from . import watchdog
from .holders import Holder, StandIn, hold, release

CURE = "To run it in its caller's transaction, replace at_owner= and around= by a with block in the function"
POOL_TIMEOUTS = {"sqlalchemy.exc": "TimeoutError", "psycopg_pool": "PoolTimeout"}

_tasks: set[asyncio.Task[Any]] = set()  # a cancelled task must live until it has closed its connections


async def run(job: Work, holders: list[Holder], *, is_async: bool) -> Any:
    """Run a function with `around` for a caller whose transactions are these lock holders, and return its result."""
    if not holders or invalidators(job.terms) or any(each.needs_own_connection for each in holders):
        with noticing_rollback(job.terms, holders):
            return await job.acall() if is_async else job.call()
    separate = _SeparateRun(job, blocks_hub=any(each.blocks_hub for each in holders))
    if is_async:
        return await separate.in_task()
    if separate.blocks_hub:
        return separate.in_greenlet()
    return separate.in_thread()


@contextlib.contextmanager
def noticing_rollback(terms: Terms, holders: list[Holder]) -> Iterator[None]:
    """Raise RuntimeError if the block discards a lock or a write of its caller.

    If the caller had only read, warn. If the caller is also a holder, editing a row of the closed session then raises.
    Any other caller may edit that row, and add it to a new session."""
    locking = {each.transaction for each in holders if each.waits}
    has_more_than_reads = {each: each in locking or _has_writes(each) for each in current(libraries.ALL)}
    line = (
        f"{terms.function_name} has ended its caller's transaction without a commit. Let its around= close "
        "only a connection or session that it has opened"
    )
    guards = {each: each.guard_rows() for each in has_more_than_reads}
    yield
    for transaction, is_loss in has_more_than_reads.items():
        if not (transaction.is_open() or transaction.has_committed or transaction.autocommitted):
            if is_loss:
                raise RuntimeError(line)
            warn_once(line)
            if holders:
                guards[transaction](line)


def _has_writes(transaction: Transaction) -> bool:
    """Return whether a rollback would lose a write. Assigning an unchanged value to a row is not a write."""
    return transaction.has_changes() and (transaction.writes > 0 or transaction.has_unsaved_rows())


def _is_pool_timeout(error: BaseException) -> bool:
    """Return whether an error says that a pool had no free connection. Django wraps the error of psycopg's pool."""
    classes = tuple(getattr(sys.modules.get(module), name, ()) for module, name in POOL_TIMEOUTS.items())
    return isinstance(error, classes) or isinstance(error.__cause__, classes)


class _SeparateRun:
    """Runs a function with its own connections. Its context is empty, as at the owner, but counts as a lock holder."""

    def __init__(self, job: Work, *, blocks_hub: bool) -> None:
        self._job = job
        self.blocks_hub = blocks_hub
        self._trace = trace_here()
        self._context = contextvars.Context()
        self._context.run(collecting.set, collecting.get())
        self._context.run(chain.set, chain.get())

    async def _run_as_holder(self, *, is_async: bool) -> Any:
        """Run the function, and close the sessions that it has opened and left in a transaction.

        Their thread or task ends here, so they would keep their connections and locks until a garbage collection."""
        stand_in = StandIn(self)
        hold(stand_in).blocks_hub = self.blocks_hub
        result = None
        try:
            with within_trace(self._trace):
                result = await self._job.acall() if is_async else self._job.call()
        except Exception as error:
            if _is_pool_timeout(error):
                warn_once(
                    f"{self._job.terms.function_name} has found no free connection in the pool. Because of around=, "
                    f"it needs a second one while its caller holds a lock, so enlarge the pool. {CURE}"
                )
            raise
        finally:
            release(stand_in)
            left = [each for each in current(libraries.ALL) if each.has_session_newer_than(stand_in.number)]
            loses_writes = any(each.has_unsaved_rows() for each in left)
            if left:
                self._guard_rows_in(result)
            for each in left:
                with ignoring():
                    await each.close_session()
        if loses_writes:
            raise RuntimeError(
                f"{self._job.terms.function_name} has not committed its writes. Because of around=, it has a database "
                f"session of its own, which its caller can't commit. {CURE}"
            )
        return result

    def _guard_rows_in(self, result: Any) -> None:
        """Make unsaved edits of the result's rows raise. Call it before the close, because that detaches the rows."""
        if self._job.terms.pickle:
            with ignoring(Exception):  # a pickling error is reported when the result is stored
                if rows := rows_in(result):
                    from ..rows import edits, hooks

                    hooks.watch()
                    edits.guard_attached(rows, self._job.terms.function_name)

    def _call(self) -> Any:
        with job_connections(keeps=False):
            return greenlets.run_to_end(self._run_as_holder(is_async=False))

    async def _acall(self) -> Any:
        # Like a job that sets a tenant, this one must not borrow the thread of a WSGI request for its queries.
        async with async_job_connections(sets_tenant=True):
            return await self._run_as_holder(is_async=True)

    def _timeout_error(self) -> LoadTimeout:
        return LoadTimeout(
            f"{self._job.terms.function_name} has not finished within its load_timeout. Because of around=, it has a "
            f"database connection of its own, which may be waiting for its caller's lock, or for the pool. {CURE}. "
            "If it is only slow, raise load_timeout. If the pool has no second connection, enlarge it"
        )

    def in_thread(self) -> Any:
        outcome: concurrent.futures.Future[Any] = concurrent.futures.Future()

        def work() -> None:
            try:
                outcome.set_result(self._context.run(self._call))
            except BaseException as error:
                outcome.set_exception(error)

        greenlets.start_apart(threading.Thread(target=work, name="peerage-around", daemon=True))
        if not concurrent.futures.wait([outcome], self._job.around_timeout_s).done:
            raise self._timeout_error()
        return outcome.result()

    def in_greenlet(self) -> Any:
        """Switch directly to a new greenlet and back, so that the hub runs only if the function waits (rule 9)."""
        import gevent  # type: ignore[import-untyped]
        import greenlet  # type: ignore[import-untyped]

        child = greenlet.greenlet(self._context.run)
        watching = watchdog.Watchdog(child, self._job.around_timeout_s)
        self._context.run(watchdog.current.set, watching)
        try:
            with gevent.Timeout(self._job.around_timeout_s, self._timeout_error()):
                return child.switch(self._call)
        except expected(Exception) as error:
            if watching.has_cancelled:
                raise self._timeout_error() from error
            raise
        finally:
            watching.stop()
            if not child.dead:
                child.throw()

    async def in_task(self) -> Any:
        task = self._context.run(asyncio.create_task, self._acall())
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)
        try:
            await asyncio.wait([task], timeout=self._job.around_timeout_s)
            if not task.done():
                raise self._timeout_error()
            return task.result()
        finally:
            task.cancel()

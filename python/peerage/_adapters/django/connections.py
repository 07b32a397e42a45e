"""Renews Django's database connections outside of requests: in scheduled runs, loads at the owner, and callbacks.

Django keeps a connection for each thread, and replaces a broken one only between requests. Nothing here imports Django
unless the application has.

A job has an end, so it gets connections of its own. Callbacks are too many for that, and an owned name runs for days.
They share a thread, whose connections are checked before them.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys
import threading
import time
from collections.abc import AsyncIterator, Iterator
from typing import Literal
from weakref import WeakKeyDictionary

from ..._base.interruptions import expected

log = logging.getLogger("peerage")

CHECK_S = 0.01  # the least time between checks: no database restarts faster, and a burst of messages shares one
_checked_at: WeakKeyDictionary[object, float] = WeakKeyDictionary()  # by thread, or by asgiref's context
_checks: set[asyncio.Task[None]] = set()


@contextlib.contextmanager
def job_connections(keeps: bool) -> Iterator[None]:
    """Close this thread's connections before and after a job on a thread of peerage.

    With `keeps`, a working connection stays open, as far as CONN_MAX_AGE allows. That does not apply under Django's
    test runner, because an open connection would keep the test database from being dropped. The runner is recognized by
    the `outbox` that it adds to `django.core.mail`.
    """
    keeps = keeps and not hasattr(sys.modules.get("django.core.mail"), "outbox")
    _close("obsolete" if keeps else "all")
    try:
        yield
    finally:
        _close("obsolete" if keeps else "all")


@contextlib.asynccontextmanager
async def async_job_connections(sets_tenant: bool = False) -> AsyncIterator[None]:
    """Give the task's queries a thread and connections of their own, as those of an ASGI request have.

    On the event loop of a WSGI request or a test, that one's thread runs them, unless the job sets a tenant there."""
    sets_tenant = sets_tenant and "django.db" in sys.modules
    if not (sets_tenant or _has_databases()):
        yield
        return
    from asgiref.sync import AsyncToSync, ThreadSensitiveContext, sync_to_async

    if asyncio.get_running_loop() in AsyncToSync.loop_thread_executors and not sets_tenant:
        yield
        return
    async with ThreadSensitiveContext():  # type: ignore[no-untyped-call, unused-ignore]
        try:
            yield
        finally:
            await sync_to_async(_close)("all")


def may_have_connections() -> bool:
    """Return whether a job may need the context managers above. A program without Django can skip them."""
    return "django.conf" in sys.modules


def is_in_test_case() -> bool:
    """Return whether Django's TestCase has put a transaction around this thread, whose rows no other thread sees."""
    if "django.test" not in sys.modules or not _has_databases():
        return False
    from django.db import connections

    return any(
        getattr(block, "_from_testcase", False)
        for connection in connections.all(initialized_only=True)
        for block in connection.atomic_blocks[:1]
    )


@contextlib.contextmanager
def sparing_test_case() -> Iterator[None]:
    """Keep a job on the thread of a TestCase from closing the test's connections, which it takes for its own."""
    with contextlib.ExitStack() as stack:
        if is_in_test_case():
            from unittest import mock

            from django.db import connections

            for connection in connections.all(initialized_only=True):
                if connection.in_atomic_block:
                    stack.enter_context(mock.patch.object(connection, "close", lambda: None))
        yield


def check_connections() -> None:
    """Close this thread's broken connections, so that the next query opens a new one."""
    if "django.db" in sys.modules and _is_due(threading.current_thread()):
        _close("broken")


async def acheck_connections() -> None:
    """Close the broken connections of the thread that runs this task's queries."""
    if start_check():
        await asyncio.sleep(0)


def start_check() -> bool:
    """Start a task that closes broken connections, if a check is due. Return whether a check is under way.

    Nobody waits for the task, because its thread may be busy. The queries of later tasks queue up behind it, so the
    caller must let the loop turn before its next query."""
    bridge = None
    if "django.db" in sys.modules:
        bridge = getattr(sys.modules.get("asgiref.sync"), "SyncToAsync", None)
    if bridge is None or not _is_due(bridge.thread_sensitive_context.get(None) or bridge):
        return bool(_checks)

    async def check() -> None:
        with contextlib.suppress(RuntimeError):  # the thread has ended with its request
            await bridge(_close)("broken")

    task = asyncio.create_task(check())
    _checks.add(task)
    task.add_done_callback(_checks.discard)
    return True


def doubt_connections() -> None:
    """Make the next check of each thread's connections due at once, because a callback has failed."""
    _checked_at.clear()


def _is_due(thread: object) -> bool:
    if time.monotonic() < _checked_at.get(thread, -CHECK_S) + CHECK_S:
        return False
    _checked_at[thread] = time.monotonic()
    return _has_databases()


def _has_databases() -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return (
        settings is not None
        and settings.configured
        and any(not database.get("ENGINE", "dummy").endswith("dummy") for database in settings.DATABASES.values())
    )


def _close(which: Literal["all", "obsolete", "broken"]) -> None:
    if not _has_databases():
        return
    from django.db import connections

    for connection in connections.all(initialized_only=True):
        try:
            if which == "obsolete":
                connection.close_if_unusable_or_obsolete()
            elif which == "all" or (
                connection.connection is not None and not connection.in_atomic_block and not connection.is_usable()
            ):
                connection.close()
        except expected(Exception):  # the work must not fail for it
            log.exception("the database connection %r could not be closed", connection.alias)

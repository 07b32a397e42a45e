"""Django's database connections in work that is no request: scheduled runs, and loads at the owner.

Django keeps a connection for each thread, and replaces a broken one only between requests. Nothing here imports Django
unless the application has.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import sys
from collections.abc import AsyncIterator, Iterator

log = logging.getLogger("peerage")


@contextlib.contextmanager
def job_connections(keeps: bool) -> Iterator[None]:
    """For a thread of peerage. `keeps`: a connection stays open afterwards, as far as CONN_MAX_AGE allows."""
    _close(keeps)
    try:
        yield
    finally:
        _close(keeps)


@contextlib.asynccontextmanager
async def async_job_connections() -> AsyncIterator[None]:
    """The task's queries get a thread and connections of their own, as those of an ASGI request do."""
    if not _has_databases():
        yield
        return
    from asgiref.sync import AsyncToSync, ThreadSensitiveContext, sync_to_async

    if asyncio.get_running_loop() in AsyncToSync.loop_thread_executors:     # they run in a request's or a test's thread
        yield
        return
    async with ThreadSensitiveContext():  # type: ignore[no-untyped-call, unused-ignore]
        try:
            yield
        finally:
            await sync_to_async(_close)(keeps=False)


def _has_databases() -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return settings is not None and settings.configured and any(
        not database.get("ENGINE", "dummy").endswith("dummy") for database in settings.DATABASES.values())


def _close(keeps: bool) -> None:
    if not _has_databases():
        return
    from django.db import connections

    for connection in connections.all(initialized_only=True):
        try:
            if keeps:
                connection.close_if_unusable_or_obsolete()
            else:
                connection.close()
        except Exception:       # the work must not fail for it
            log.exception("the database connection %r could not be closed", connection.alias)

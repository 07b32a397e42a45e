"""Opens the polling connections to the database of an engine, plain or async."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import weakref
from collections.abc import Callable
from typing import cast

from sqlalchemy.engine import Dialect, Engine
from sqlalchemy.util import greenlet_spawn

from ..polling.source import Connection, name_of

# If an engine's URL lacks a host or a database, `_name_of` adds a number to its name, to tell it from other engines.
_numbers: weakref.WeakKeyDictionary[Dialect, int] = weakref.WeakKeyDictionary()
_next_number = itertools.count(1)


class EngineSource:
    """Opens connections outside of the engine's pool, but with the same `connect_args` and `do_connect` listeners."""

    def __init__(self, engine: Engine) -> None:
        if engine.dialect.name != "postgresql":
            raise ValueError(
                f"other_writes needs PostgreSQL 15 or newer, but this engine is for {engine.dialect.name}; "
                "leave it out, and give a short ttl to the results that other programs change"
            )
        while hasattr(engine, "_proxied"):  # a copy that `execution_options` has made keeps its original alive
            engine = engine._proxied
        self.name = _name_of(engine)
        self._is_async = engine.dialect.is_async
        self.is_ambiguous = engine.dialect in _numbers
        self.user = weakref.ref(engine)
        self._create = cast("Callable[[None], Connection]", engine.pool._invoke_creator)

    def is_under_test(self) -> bool:
        return False  # unlike Django, SQLAlchemy has no test runner that polling could disturb

    def run(self, work: Callable[[], None]) -> None:
        """Call the function in this thread.

        An async driver gets an event loop of its own, so that the application's loop never waits for a poll."""
        if not self._is_async:
            work()
            return
        with contextlib.closing(asyncio.new_event_loop()) as loop:
            loop.run_until_complete(greenlet_spawn(work))

    def connect(self) -> Connection:
        return self._create(None)


def _name_of(engine: Engine) -> str:
    """Return a name for the engine's database.

    If `connect_args` or `creator` says where the database is, equal URLs may mean different databases. Such engines are
    numbered."""
    url = engine.url
    host = url.host or url.query.get("host")
    name = name_of(host, url.port or url.query.get("port"), url.database or "")
    if host and url.database:
        return name
    if engine.dialect not in _numbers:
        _numbers[engine.dialect] = next(_next_number)
    return f"{name} (engine {_numbers[engine.dialect]})"

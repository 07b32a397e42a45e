"""Records when the current request began. A Celery task counts as a request."""

from __future__ import annotations

import contextvars
import functools
import importlib
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from ..._base.patches import install
from ..._cache.isolation import own_invalidations
from ..listeners import listener_of
from ..moments import moments
from ..weak_keys import WeakKeys
from . import rows
from .withheld_results import Age

_current: contextvars.ContextVar[RequestAge | None] = contextvars.ContextVar("peerage.request_age", default=None)
# This maps each request object of Flask to our record of it.
_of_flask: WeakKeys[Any, RequestAge] = WeakKeys()


class RequestAge:
    """Records when one request began, as a context manager around that request.

    A request within another, such as a Celery task that runs eagerly, takes the start time of the outer one."""

    __slots__ = ("_notes", "_outer", "age", "is_open", "number")

    def __enter__(self) -> None:
        outer = current()
        self._outer = outer
        self.age: Age = Age(moments() if outer is None else outer.age.since)
        self.number: int
        if outer is None:
            self.number = next(rows.numbers)
        else:
            self.number = outer.number
        self.is_open = True
        self._notes = own_invalidations.mine.get()
        _current.set(self)
        if outer is None:
            own_invalidations.begin_request()

    def __exit__(self, *_: object) -> None:
        self.is_open = False  # a task that outlives the request must no longer count as part of it
        self.age.results.clear()
        if _current.get() is self:
            _current.set(self._outer)
            own_invalidations.mine.set(self._notes)


def current() -> RequestAge | None:
    """Return the record of the caller's request, or None outside of one."""
    request = _current.get()
    if request is not None and request.is_open:
        return request
    return None


def _begin(*_: object, **__: object) -> None:
    RequestAge().__enter__()


def _end(*_: object, **__: object) -> None:
    if (request := current()) is not None:
        request.__exit__()


def _watch_celery() -> None:
    with install("celery.tasks") as patch:
        signals = importlib.import_module("celery.signals")
        patch.connect(signals.task_prerun, _begin)
        patch.connect(signals.task_postrun, _end)


def _watch_flask() -> None:
    with install("flask.requests") as patch:
        signals = importlib.import_module("flask.signals")
        patch.connect(signals.request_started, _begin_in_flask)
        patch.connect(signals.request_tearing_down, _end_in_flask)


@listener_of("flask.requests")
def _begin_in_flask(*_: object, **__: object) -> None:
    """Begin a request, and store its record under Flask's request object.

    The end can't simply close the current record: Flask may tear down a request that never started, or tear one down
    after the next has started."""
    made = RequestAge()
    _of_flask[sys.modules["flask"].request._get_current_object()] = made
    made.__enter__()


@listener_of("flask.requests")
def _end_in_flask(*_: object, **__: object) -> None:
    if (made := _of_flask.pop(sys.modules["flask"].request._get_current_object(), None)) is not None:
        made.__exit__()


def _watch_django() -> None:
    """Wrap Django's request handler.

    The signal `request_started` would not do: under ASGI, its receivers run in another context than the view."""
    with install("django.requests") as patch:
        handler = importlib.import_module("django.core.handlers.base").BaseHandler
        patch.wrap(handler, "get_response", _as_request)
        patch.wrap(handler, "get_response_async", _as_async_request)


def _as_request(respond: Callable[..., object]) -> Callable[..., Any]:
    @functools.wraps(respond)
    def get_response(*args: object, **kwargs: object) -> Any:
        with RequestAge():
            return respond(*args, **kwargs)

    return get_response


def _as_async_request(respond: Callable[..., Awaitable[object]]) -> Callable[..., Any]:
    @functools.wraps(respond)
    async def get_response_async(*args: object, **kwargs: object) -> Any:
        with RequestAge():
            return await respond(*args, **kwargs)

    return get_response_async


# This maps a module whose import shows that a framework is in use to the function that watches its requests. The
# requests of other ASGI applications are seen by the middleware `Transactions`.
WATCHERS: dict[str, Callable[[], None]] = {
    "celery": _watch_celery,
    "django.db.models": _watch_django,
    "flask.app": _watch_flask,
}

"""What a view and its site declare about their pages: `vary`, `ignore` and `anonymous`."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from asgiref.sync import async_to_sync, iscoroutinefunction, sync_to_async
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.signals import setting_changed
from django.dispatch import receiver
from django.utils.module_loading import import_string

from ... import checks
from .._spelling import warn_of_misspelt

Function = Callable[[Any], Any]
Vary = Function | str | Iterable[Function | str]

# Where servers and proxies put the client's address. "REMOTE_ADDR" in `ignore` stands for all of them.
ADDRESS = frozenset({"REMOTE_ADDR", "REMOTE_HOST", "REMOTE_PORT", "HTTP_X_FORWARDED_FOR", "HTTP_X_REAL_IP"})
SETTINGS = "PEERAGE_PAGE_VARY", "PEERAGE_PAGE_IGNORE"


class Declaration(NamedTuple):
    vary: tuple[Function, ...] | None       # None: nothing is declared, so the safety net searches
    ignored: frozenset[str]
    is_anonymous: bool = False              # only visitors without a login, a session or a message ask the cache
    is_client: bool = False                 # only clients that have passed the checks of REST framework do

    @classmethod
    def of(cls, vary: Vary | None, ignore: Iterable[str], anonymous: bool = False) -> Declaration:
        ignored = frozenset(checks.several("names to ignore", ignore))
        for name in ignored:
            if not isinstance(name, str):
                raise TypeError(f"ignore has an item of type {checks.kind(name)}; pass keys of request.META, "
                                'such as "REMOTE_ADDR", or attributes of the request')
        ignored |= ADDRESS if "REMOTE_ADDR" in ignored else frozenset()
        if vary is None:
            return cls(None, ignored, anonymous)
        given = vary if isinstance(vary, Iterable) and not isinstance(vary, str) else [vary]
        functions = tuple(import_string(one) if isinstance(one, str) else one for one in given)
        for function in functions:
            checks.function("vary: functions of the request", function)
        return cls(functions, ignored, anonymous)

    def for_clients(self) -> Declaration:
        return self._replace(is_anonymous=False, is_client=True)

    def with_site(self) -> Declaration:
        """Both count: a view's `vary` must not mix the site's tenants."""
        site = _of_site()
        if site.vary is None and not site.ignored:
            return self
        vary = self.vary if site.vary is None else site.vary + (self.vary or ())
        return Declaration(vary, site.ignored | self.ignored, self.is_anonymous, self.is_client)

    def results(self, request: Any) -> list[Any]:
        return [async_to_sync(one)(request) if iscoroutinefunction(one) else one(request) for one in self.vary or ()]

    async def aresults(self, request: Any) -> list[Any]:
        return [await (one(request) if iscoroutinefunction(one) else _on_both_threads(one, request))
                for one in self.vary or ()]


async def _on_both_threads(function: Function, request: Any) -> list[Any]:
    """An async view sees the thread-locals of sync middleware on one thread, and its own on the other. It is enough if
    the function works on one of them."""
    try:
        found = [await sync_to_async(function)(request)]
    except Exception:
        return [function(request)]
    with contextlib.suppress(Exception):
        found.append(function(request))
    return found


@functools.cache
def _of_site() -> Declaration:
    vary, ignore = getattr(settings, "PEERAGE_PAGE_VARY", None), getattr(settings, "PEERAGE_PAGE_IGNORE", ())
    warn_of_misspelt("cache_page", [name for name in dir(settings) if name.startswith("PE")], SETTINGS)
    try:
        return Declaration.of(vary, ignore)
    except (TypeError, ImportError) as error:
        raise ImproperlyConfigured(f"PEERAGE_PAGE_VARY or PEERAGE_PAGE_IGNORE: {error}") from error


@receiver(setting_changed)
def _read_again(**said: Any) -> None:
    _of_site.cache_clear()

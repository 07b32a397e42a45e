"""Cached functions and whole pages share one cache, so that one tag reaches both.

Each language and each time zone has results of its own, as with Django's `cache_page`, unless a function says
`localized=False`.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Concatenate, cast, overload

from django.conf import settings
from django.core.cache.backends.base import get_key_func
from django.db import connections  # noqa: F401  (`watch` looks for it)
from django.utils.timezone import get_current_timezone_name
from django.utils.translation import get_language

from ... import _integration_api, checks
from ... import default as of_process
from ..._transactions import libraries
from ...asking import Report
from ...cache import Cache, is_property
from .._spelling import nearest
from ._definitions import defined, lazy_settings

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ..._batches.types import ById, CachedMany, ManyDecorator
    from ..._native import CachedFunction, ClassFunction
    from ...cache import Decorator, P, R, T
    from ...options import Options

libraries.watch()       # from now on, so that no transaction begins unseen


def _scope() -> object:
    """A `KEY_FUNCTION` or a lazy `KEY_PREFIX` may tell tenants apart, as it does for Django's own `cache_page`."""
    options = settings.CACHES.get(settings.CACHE_MIDDLEWARE_ALIAS, {})
    if function := options.get("KEY_FUNCTION"):
        made = _key_function(function)("peerage", options.get("KEY_PREFIX", ""), options.get("VERSION", 1))
        return f"{made!s}{lazy_settings()}"
    return lazy_settings() or None


_key_function = functools.cache(get_key_func)


@functools.cache
def results() -> Cache:
    return defined(_varying_by(get_language, get_current_timezone_name, _scope))


def _varying_by(*vary: Callable[[], object]) -> Cache:
    cache = of_process.cache("django.results", vary=vary)
    _integration_api.follow_transactions(cache, libraries.DJANGO)
    return cache


def _cache_for(localized: bool, options: Iterable[str]) -> Cache:
    """Both have one name, so they share tags, definitions and `clear`."""
    if not isinstance(localized, bool):
        raise TypeError(f"pass a bool for localized: True or False, not {checks.kind(localized)}")
    for name in options:        # `Cache` suggests its own options, and does not know this one
        if nearest(name, ["localized"]):
            raise TypeError(f"there is no option {checks.shown(name)}; did you mean 'localized'?")
    by_locale = results()
    return by_locale if localized else _varying_by(_scope)


@overload
def cached(function: Callable[Concatenate[type[T], P], R], /) -> ClassFunction[Concatenate[type[T], P], R]: ...
@overload
def cached(
    function: Callable[P, R], /, *, localized: bool = True, channel: str | None = None, ignore: Iterable[str] = (),
    name: str | None = None, version: int | str | None = None, tags: Iterable[str] = (), **options: Unpack[Options],
) -> CachedFunction[P, R]: ...
@overload
def cached(function: property | functools.cached_property[Any], /) -> Any: ...
@overload
def cached(
    template: str | None = None, /, *, localized: bool = True, channel: str | None = None, ignore: Iterable[str] = (),
    name: str | None = None, version: int | str | None = None, tags: Iterable[str] = (), **options: Unpack[Options],
) -> Decorator: ...
def cached(template: Any = None, /, *, localized: bool = True, **options: Any) -> Any:
    """Decorate a function, as `Cache.cached` does, with the same options:

        @cached(ttl="10m", tags=["shop:{shop_id}"])
        def offers(shop_id): ...

    Each language and time zone has its own results; with `localized=False`, all share one. Inside `atomic`,
    `offers.invalidate(7)` deletes at once, and again on commit."""
    if callable(template) or isinstance(template, classmethod) or is_property(template):
        return cached(localized=localized, **options)(cast("Any", template))
    return _cache_for(localized, options).cached(template, **options)


@overload
def cached_many(function: Callable[P, ById], /) -> CachedMany[P, ById]: ...
@overload
def cached_many(template: str | None = None, /, *, localized: bool = True, **options: Any) -> ManyDecorator: ...
def cached_many(template: Any = None, /, *, localized: bool = True, **options: Any) -> Any:
    """Decorate a function of a list of ids, as `Cache.cached_many` does. It follows languages, time zones and
    transactions, as `cached` does."""
    if callable(template) or isinstance(template, classmethod):
        return cached_many(localized=localized, **options)(cast("Any", template))
    return _cache_for(localized, options).cached_many(template, **options)


def invalidate_tag(tag: str) -> Report:
    """Delete all results of `cached` functions, and all pages of `cache_page`, that have this tag."""
    return results().invalidate_tag(tag)

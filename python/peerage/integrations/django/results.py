"""Cached functions and whole pages share one cache, so that one tag reaches both.

Each language and each time zone has results of its own, as with Django's `cache_page`, unless a function says
`localized=False`.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, Concatenate, NoReturn, cast, overload

from django.db import connections  # noqa: F401  (`watch` looks for it)
from django.utils import timezone, translation

from ..._cache import integration_api as _integration_api
from ..._base import checks
from ..._peers import default as of_process
from ..._base.seam import optional_feature
from ..._keys.vary.variation import Supplied
from ..._cache.asking import Report
from ..._cache.cache import Cache, is_property
from ..._keys.keys import Vary
from ..._base.suggestions import nearest_option
from ._definitions import defined
from ._locale import language, zone_name
from ._scope import forget_settings, has_scope, needs_thread, scope

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ..._cache.batches.types import ById, CachedMany, ManyDecorator
    from ..._cache.functions.result_types import Async, Bare, Factory, Untyped
    from ..._native import CachedFunction, ClassFunction
    from ..._cache.cache import Decorator, P, R
    from ..._config.options import Options
    from ..._cache.terms import Loaded

with optional_feature():
    from ..._databases import libraries

    libraries.watch()       # from now on, so that no transaction begins unseen

LOCALE = Supplied(language, restore=translation.override), Supplied(zone_name, restore=timezone.override)
# A key can't be turned back into a tenant, so `around` must set it.
SCOPE = Supplied(scope, is_tenant=has_scope, needs_thread=needs_thread)


@functools.cache
def results() -> Cache:
    return defined(_varying_by(*LOCALE, SCOPE), forget_settings)


def _varying_by(*vary: Callable[[], object] | Supplied) -> Cache:
    cache = of_process.cache("django.results", vary=cast("Vary", vary))
    _integration_api.holds_only_results(cache)
    return cache


def _cache_for(localized: bool, vary: Vary, options: Iterable[str]) -> Cache:
    """All have one name, so they share tags, definitions and `clear`."""
    if not isinstance(localized, bool):
        raise TypeError(f"pass a bool for localized: True or False, not {checks.kind(localized)}")
    for name in options:        # `Cache` suggests its own options, and does not know this one
        if nearest_option(name, ["localized"]):
            raise TypeError(f"there is no option {checks.shown(name)}; did you mean 'localized'?")
    by_locale = results()
    own = (vary,) if callable(vary) else tuple(checks.several("functions", vary))
    return by_locale if localized and not own else _varying_by(*(LOCALE if localized else ()), SCOPE, *own)


@overload
def cached(function: Callable[P, Untyped], /) -> CachedFunction[P, Untyped]: ...  # type: ignore[overload-overlap, unused-ignore]
@overload
def cached(function: Factory[Bare, P], /) -> ClassFunction[Concatenate[type[Bare], P], Bare]: ...
@overload
def cached(function: Callable[P, NoReturn], /) -> CachedFunction[..., Any]: ...  # type: ignore[overload-cannot-match, unused-ignore]
@overload
def cached(function: Callable[P, Async[Bare | Loaded[NoReturn]]], /) -> CachedFunction[P, Async[Bare]]: ...
@overload
def cached(function: Callable[P, Async[Bare | Loaded[R]]], /) -> CachedFunction[P, Async[Bare | R]]: ...
@overload
def cached(function: Callable[P, Bare], /) -> CachedFunction[P, Bare]: ...
@overload
def cached(function: Callable[P, Bare | Loaded[R]], /) -> CachedFunction[P, Bare | R]: ...
@overload
def cached(
    function: Callable[P, R], /, *, localized: bool = True, vary: Vary = (), channel: str | None = None,
    ignore: Iterable[str] = (), name: str | None = None, version: int | str | None = None, at_owner: bool = False,
    around: Callable[..., Any] | None = None, tags: Iterable[str] = (), **options: Unpack[Options],
) -> CachedFunction[P, R]: ...
@overload
def cached(function: property | functools.cached_property[Any], /) -> Any: ...
@overload
def cached(
    template: str | None = None, /, *, localized: bool = True, vary: Vary = (), channel: str | None = None,
    ignore: Iterable[str] = (), name: str | None = None, version: int | str | None = None, at_owner: bool = False,
    around: Callable[..., Any] | None = None, tags: Iterable[str] = (), **options: Unpack[Options],
) -> Decorator: ...
def cached(template: Any = None, /, *, localized: bool = True, vary: Vary = (), **options: Any) -> Any:
    """Decorate a function, as `Cache.cached` does, with the same options:

        @cached(ttl="10m", tags=["shop:{shop_id}"])
        def offers(shop_id): ...

    Each language and time zone has its own results; with `localized=False`, all share one. So has each tenant that
    Django's cache keys tell apart. `vary` names what else the result depends on: a function without arguments, or
    several. Inside `atomic`, `offers.invalidate(7)` deletes at once, and again on commit."""
    if callable(template) or isinstance(template, classmethod) or is_property(template):
        return cached(localized=localized, vary=vary, **options)(cast("Any", template))
    return _cache_for(localized, vary, options).cached(template, **options)


@overload
def cached_many(function: Callable[P, ById], /) -> CachedMany[P, ById]: ...
@overload
def cached_many(template: str | None = None, /, *, localized: bool = True, vary: Vary = (), **options: Any) -> ManyDecorator: ...
def cached_many(template: Any = None, /, *, localized: bool = True, vary: Vary = (), **options: Any) -> Any:
    """Decorate a function of a list of ids, as `Cache.cached_many` does. It respects languages, time zones, tenants and
    transactions, as `cached` does."""
    if callable(template) or isinstance(template, classmethod):
        return cached_many(localized=localized, vary=vary, **options)(cast("Any", template))
    return _cache_for(localized, vary, options).cached_many(template, **options)


def invalidate_tag(tag: str) -> Report:
    """Delete all results of `cached` functions, and all pages of `cache_page`, that have this tag."""
    return results().invalidate_tag(tag)

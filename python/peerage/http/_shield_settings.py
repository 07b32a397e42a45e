"""The cache, the options and the throttle that one call of `shield` or `upstream` has set."""

from __future__ import annotations

import functools
from collections.abc import Callable

from .._adapters.http.urls import Target, target_of
from .._base import checks
from .._base.warn_once import warn_once
from .._cache.cache import Cache
from .._native import searched_path
from .._throttles._throttle import Throttle
from ._caching.origin_counts import Origin, origin_named
from ._caching.resources import Resource
from ._caching.store import Store
from ._keys import hidden_writes
from ._keys.request_keys import Keys
from ._model.calls import Call
from ._model.inference import model_of
from ._model.records import PathTerms
from ._model.views import RequestView
from ._options.options import Options

URLS_REMEMBERED = 256

ThrottleOption = Throttle | Callable[[str], Throttle | None] | None


class Shield:
    """What is added to the requests of one client, or to those for one origin."""

    def __init__(self, cache: Cache | None, options: Options, throttle: ThrottleOption) -> None:
        self.options = options
        self.keys = Keys(options, "" if cache is None else cache.name)
        # The stores, by whether the caller is async.
        self.stores = {} if cache is None else {each: Store(cache, is_async=each) for each in (False, True)}
        self.resource_at = functools.lru_cache(URLS_REMEMBERED)(self._make_resource)
        self._search_at = functools.lru_cache(URLS_REMEMBERED)(self._make_search)
        self.counts_of = functools.lru_cache(URLS_REMEMBERED)(self._find_counts)
        self._throttle = throttle

    def _find_counts(self, origin: str) -> Origin:
        store = self.stores[False]
        return origin_named(store.node, store.names, origin)

    def _make_resource(self, url: str, is_async: bool) -> Resource:
        store = self.stores[is_async]
        target = target_of(url)
        origin = self.counts_of(target.origin)
        terms = self.options.terms_of(target.path)
        if hidden_writes.url_may_write(url):
            terms = terms._replace(ttl_s=0)
        return Resource(self.options, self.keys, store, target.origin, origin, terms, store.generations_of(target))

    def _make_search(self, url: str, is_async: bool) -> Resource:
        """Return the resource of a POST that reads. A write to the path above it invalidates it too."""
        resource = self.resource_at(url, is_async)
        [own] = resource.generations.targets
        searched = Target(own.origin, searched_path(own.path))
        return resource._replace(generations=resource.store.generations_of(own, searched))

    def resource_of(self, call: Call) -> Resource | None:
        """Return the resource of a GET, a HEAD or a POST that reads, or None for any other POST."""
        options = self.options
        if call.method != "POST" and options.ttl_function is None:
            return self.resource_at(call.url, call.is_async)
        terms = self._terms_by_patterns(call) if options.ttl_function is None else self._terms_by_function(call)
        if terms is None or (call.method == "POST" and terms.ttl_s == 0):
            return None
        resource = self.resource_at(call.url, call.is_async)
        if call.method == "POST" and model_of(call) is None:
            resource = self._search_at(call.url, call.is_async)
        return resource._replace(terms=terms)

    def _terms_by_patterns(self, call: Call) -> PathTerms | None:
        """Return the terms of a POST that a pattern declares a read."""
        target = target_of(call.url)
        patterns = self.options.patterns
        pattern = patterns.first_fitting("POST", target.path)
        if pattern is None:
            patterns.note_unfitted_post(target.path)
            return None
        if hidden_writes.names_its_operation(call):
            warn_once(
                "A pattern of ttl fits a POST whose header names its operation, as X-Amz-Target does. Such a request "
                "may write, so it is not cached. Pass a function as ttl= that tells the reads"
            )
            return None
        safeguard = hidden_writes.why_may_write(call)
        patterns.note_fitted_post(pattern, safeguard)
        return None if safeguard else self.options.terms_of(target.path, "POST")

    def _terms_by_function(self, call: Call) -> PathTerms | None:
        options = self.options
        assert options.ttl_function is not None
        ttl_s = 0.0 if call.body is None else options.ttl_function.ask(RequestView(call), 0.0)
        if ttl_s is None and call.method == "POST":
            return None
        return PathTerms(ttl_s, options.stale_s, options.force, is_named=ttl_s is not None)

    def throttle_of(self, origin: str) -> Throttle | None:
        if self._throttle is None or isinstance(self._throttle, Throttle):
            return self._throttle
        throttle = self._throttle(origin)
        if throttle is not None and not isinstance(throttle, Throttle):
            raise TypeError(f"throttle: its function must return a throttle or None, not {checks.kind(throttle)}")
        return throttle

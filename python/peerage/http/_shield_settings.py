"""The cache, the options and the throttle that one call of `shield` or `upstream` has set."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import NamedTuple

from .._base import checks
from .._base.bounded import BoundedDict
from .._base.warn_once import warn_once
from .._cache.cache import Cache
from .._native import Front
from .._throttles._throttle import Throttle
from ._caching import coalescing
from ._caching.origin_counts import Origin, origin_named
from ._caching.shared_failures import FetchError
from ._caching.steps import Steps
from ._caching.store import Store
from ._keys import aws_signatures, hidden_writes, request_keys, unshared_origins
from ._model.calls import Call
from ._model.views import RequestView
from ._options.options import Options
from ._options.throttle_patterns import first_fitting
from ._paths import directory, generations
from ._sending.turns import MODEL_CHARS_MAX, TURNS_REMEMBERED, Parts, Turn, turn_in

ORIGINS_REMEMBERED = 256

ThrottleOption = Throttle | Callable[[str], Throttle | None] | None


class Site(NamedTuple):
    """What all requests of one shield to one origin have in common. The driver reads its items by their positions."""

    counts: Origin
    label: bytes
    tag: bytes  # the prefix of all tags of the origin's generations
    list_key: bytes
    bit: int  # the origin's bit in the list under `list_key`


class Shield(Front):
    """The caching and throttling that apply to the requests of one client, or to the requests for one origin.

    The driver in native/binding holds the options, and calls a method here only if its own check shows a need."""

    def __init__(self, cache: Cache | None, options: Options, throttle: ThrottleOption) -> None:
        self.options = options
        self.keys = request_keys.Keys(options, "" if cache is None else cache.name)
        # The first store serves sync callers, and the second one async callers.
        self.stores = tuple(Store(cache, is_async=each) for each in (False, True)) if cache is not None else ()
        self.has_one_throttle = not callable(throttle) and not options.throttle_patterns
        self.context_for = self.keys.context_for
        self.note_unfitted_post = options.patterns.note_unfitted_post
        self.site_of = functools.lru_cache(ORIGINS_REMEMBERED)(self._make_site)
        self._throttle = throttle
        self._turns: dict[tuple[object, ...], Turn] = BoundedDict(TURNS_REMEMBERED)
        super().__init__(
            patterns=tuple(options.patterns.listed),
            stale_s=options.stale_s,
            force=options.force,
            cap_s=options.timeout_s or 0.0,
            ignored=options.ignored,
            max_body=options.max_body,
            obeys_callers="cache-control" not in options.ignored_headers,
            background=options.background,
            has_failed_function=options.failed is not None,
            has_ttl_function=options.ttl_function is not None,
            has_identity=options.identity is not None,
            steps_type=Steps,
            fetch_error=FetchError,
            unshared=unshared_origins.reasons,
            signatures=aws_signatures.signed,
            slowest_s=coalescing.slowest_s,
            stores=self.stores,
            layout=self.stores[0].layout if self.stores else (),
        )

    def _make_site(self, origin: str) -> Site:
        counts = origin_named(self.stores[0].node, self.stores[0].names, origin)
        counts.usage.doubters.add(self.options.patterns)
        return Site(counts, counts.label, generations.former_tag(origin), *directory.place_of(origin))

    # Which request is a read.

    url_may_write = staticmethod(hidden_writes.url_may_write)

    def note_fitted(self) -> None:
        self.options.patterns.has_fitted = True

    def only_reads(self, call: Call, pattern_index: int) -> bool:
        """Return whether a POST that a pattern declares a read shows no sign of a write."""
        if hidden_writes.names_its_operation(call):
            warn_once(
                "A pattern of ttl fits a POST whose header names its operation, as X-Amz-Target does. Such a request "
                "may write, so it is not cached. Pass a function as ttl= that tells the reads"
            )
            return False
        patterns = self.options.patterns
        safeguard = hidden_writes.why_may_write(call)
        patterns.note_fitted_post(patterns.listed[pattern_index], safeguard)
        return not safeguard

    def ttl_by_function(self, call: Call) -> float | None:
        assert self.options.ttl_function is not None
        return 0.0 if call.body is None else self.options.ttl_function.ask(RequestView(call), 0.0)

    # The request's key.

    note_login = staticmethod(unshared_origins.note_login)
    headers_by_secret = staticmethod(aws_signatures.by_secret)
    digest_of_body = staticmethod(request_keys.digest_of_body)

    # The request's throttles.

    def throttle_of(self, origin: str) -> Throttle | None:
        if self._throttle is None or isinstance(self._throttle, Throttle):
            return self._throttle
        throttle = self._throttle(origin)
        if throttle is not None and not isinstance(throttle, Throttle):
            raise TypeError(f"throttle: its function must return a throttle or None, not {checks.kind(throttle)}")
        return throttle

    def turn_of(self, throttle: Throttle, call: Call) -> Turn:
        patterns = self.options.throttle_patterns
        pattern = first_fitting(patterns, call.path, call.model) if patterns else None
        key = throttle, pattern and pattern.text, call.model
        turn = self._turns.get(key)
        if turn is None:
            turn = turn_in(Parts(throttle, pattern, call.model), self.options)
            if len(call.model or "") <= MODEL_CHARS_MAX:
                self._turns[key] = turn
        return turn

"""Checks the patterns of the option `ttl`, and logs those that fit in vain. core/http/front.h finds the fitting one."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ..._base import checks, durations
from ..._base.warn_once import warn_once
from ..._native import path_fits
from .path_patterns import checked_path

UNCACHED_POSTS_MIN = 20  # this many POSTs that a pattern should perhaps have made reads get a line in the log
_METHOD = re.compile(r"([A-Za-z]+) +(?=[/*])")


class Pattern(NamedTuple):
    """One entry of `ttl`. The method "GET" also stands for HEAD. With a `ttl_s` of None, the headers decide."""

    method: str
    path: str
    ttl_s: float | None

    @property
    def shown(self) -> str:
        return checks.shown(f"{self.method} {self.path}")

    def fits(self, method: str, path: str) -> bool:
        return method == self.method and path_fits(self.path, path)


class Patterns:
    """All entries of `ttl`, in their order."""

    def __init__(self, ttl: object) -> None:
        self.listed: list[Pattern] = []
        self.has_fitted = False  # a pattern has matched a request so far
        if isinstance(ttl, Mapping):
            for text, duration in ttl.items():
                self._add(_parsed(text, duration))
        elif ttl is not None:
            self._add(Pattern("GET", "*", durations.duration("ttl", ttl)))
        # The patterns of POSTs that have fitted no request, and those that have yielded no read, with their requests.
        self._unfitting = {each for each in self.listed if each.method == "POST" and each.ttl_s}
        self._overruled = dict.fromkeys(self._unfitting, 0)
        self._posts = 0  # the POSTs that no pattern has matched
        self._posts_for_gets = 0  # those of them whose path a pattern for GETs matches

    def _add(self, pattern: Pattern) -> None:
        path = pattern.path if pattern.path.startswith("/") else "/" + pattern.path
        for earlier in self.listed:
            if earlier.fits(pattern.method, path if pattern.path == "*" else pattern.path):
                raise ValueError(
                    f"ttl: the pattern {checks.shown(pattern.path)} never counts, because the earlier "
                    f"{checks.shown(earlier.path)} fits all its paths; put the narrower pattern first"
                )
        self.listed.append(pattern)

    def note_unfitted_post(self, path: str) -> bool:
        """Count a POST that no pattern matches. After many, log an unused POST pattern, or one that lacks `POST`.

        Return whether later ones may count."""
        if self._unfitting:
            self._posts += 1
            if self._posts == UNCACHED_POSTS_MIN:
                for pattern in list(self._unfitting):
                    warn_once(
                        f"The pattern {pattern.shown} of ttl has fitted none of {UNCACHED_POSTS_MIN} POSTs, so they "
                        "count as writes. A pattern must fit the whole path, including the part that a base URL gives"
                    )
        for_gets = [each for each in self.listed if each.ttl_s and each.path != "*" and each.method == "GET"]
        if not self.has_fitted and any(each.fits("GET", path) for each in for_gets):
            self._posts_for_gets += 1
            if self._posts_for_gets == UNCACHED_POSTS_MIN:
                warn_once(
                    "A pattern of ttl has fitted only POSTs, which count as writes. If they only read, put the method "
                    'before the path, as in "POST /search"'
                )
        counts_for_gets = for_gets and not self.has_fitted and self._posts_for_gets < UNCACHED_POSTS_MIN
        return bool(counts_for_gets or (self._unfitting and self._posts < UNCACHED_POSTS_MIN))

    def note_fitted_post(self, pattern: Pattern, safeguard: str) -> None:
        """Log a pattern that has made no POST a read. `safeguard` says why this one may write, or is empty."""
        self._unfitting.discard(pattern)
        if not safeguard:
            self._overruled.pop(pattern, None)
        elif (count := self._overruled.get(pattern)) is not None:
            self._overruled[pattern] = count + 1
            if count + 1 == UNCACHED_POSTS_MIN:
                warn_once(
                    f"The pattern {pattern.shown} of ttl fits only POSTs that may write, so none is cached: "
                    f"{safeguard}. Pass a function as ttl= that tells the reads"
                )


def _parsed(text: object, duration: object) -> Pattern:
    if not isinstance(text, str):
        raise TypeError(f"ttl: a pattern of paths is a str, not {checks.kind(text)}")
    shown = checks.shown(text)
    method = "GET"
    if named := _METHOD.match(text):
        method = named[1].upper()
        text = text[named.end() :]
    if method not in ("GET", "POST"):
        raise ValueError(f"ttl: the method of a pattern is GET, which includes HEAD, or POST, not that of {shown}")
    if not text.startswith(("/", "*")):
        raise ValueError(f'ttl: a pattern matches only the path, as "/feeds/*" or "POST /search" does, not {shown}')
    path = checked_path("ttl", text, shown)
    return Pattern(method, path, None if duration is None else durations.duration(f"ttl of {shown}", duration))

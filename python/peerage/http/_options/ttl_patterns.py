"""Checks the patterns of the option `ttl`, and logs those that have no effect. core/http/front.h does the matching."""

from __future__ import annotations

import functools
import re
import zlib
from collections.abc import Mapping
from typing import NamedTuple

from ..._base import checks, durations
from ..._base.suggestions import nearest
from ..._base.warn_once import warn_once
from ..._monitoring.diagnosis.origins import DOUBTS_MIN
from ..._native import goes_to_model, path_fits
from .path_patterns import checked_path

SIMILARITY_MIN = 0.65
POSTS_MAX = 500  # only a worker's first unmatched POSTs are compared with the patterns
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
        self._unfitting = {each for each in self.listed if each.method == "POST" and each.ttl_s}  # unmatched so far
        self._posts = 0  # the number of POSTs that no pattern has matched
        self._working: set[Pattern] = set()  # the patterns that have made a POST a read
        # For each pattern, this counts the POSTs that it has perhaps wrongly left as writes, with the latest reason.
        self._doubts: dict[Pattern, tuple[int, str]] = {}

    def _add(self, pattern: Pattern) -> None:
        for earlier in self.listed:
            if earlier.fits(pattern.method, "/*" if pattern.path == "*" else pattern.path):
                raise ValueError(
                    f"ttl: the pattern {checks.shown(pattern.path)} never counts, because the earlier "
                    f"{checks.shown(earlier.path)} fits all its paths; put the narrower pattern first"
                )
        self.listed.append(pattern)

    def note_unfitted_post(self, path: str) -> bool:
        """Count an unmatched POST against each pattern that is unused, or that would match if it began with `POST`.

        Return whether later POSTs still count."""
        self._posts += 1
        if self._posts > POSTS_MAX or (self.has_fitted and not self._unfitting):
            return False
        unused = [each for each in self._unfitting.copy() if _may_be_meant(each.path, path)]
        for pattern in unused:
            self._doubt(
                pattern,
                "has fitted none of the POSTs, so they count as writes. A pattern must fit the whole path, including "
                "the part that a base URL gives",
            )
        of_gets = [] if self.has_fitted else [each for each in self.listed if each.ttl_s and each.fits("GET", path)]
        for pattern in of_gets:
            if pattern.path != "*":
                self._doubt(
                    pattern,
                    "has fitted only POSTs, which count as writes. If they only read, put the method before the path, "
                    'as in "POST /search"',
                )
        return bool(self.listed)

    def note_fitted_post(self, pattern: Pattern, safeguard: str) -> None:
        """Count a POST that a pattern matches. `safeguard` says why it may write, or is empty."""
        if pattern in self._unfitting:
            self._unfitting.discard(pattern)
            self._doubts.pop(pattern, None)
        if not safeguard:
            self._working.add(pattern)
        elif pattern.ttl_s and pattern not in self._working:
            fix = "Pass a function as ttl= that tells the reads"
            self._doubt(pattern, f"fits only POSTs that may write, so none is cached: {safeguard}. {fix}")

    def _doubt(self, pattern: Pattern, why: str) -> None:
        count = self._doubts.get(pattern, (0, ""))[0] + 1
        sentence = f"The pattern {pattern.shown} of ttl {why}"
        self._doubts[pattern] = count, sentence
        if count == DOUBTS_MIN:
            warn_once(sentence)

    def doubts(self) -> list[tuple[int, int, str]]:
        """Return each suspect pattern's digest, POST count and warning. A pattern that works has an empty warning.

        A worker gets only a share of the POSTs, so the monitors add these up."""
        working = self._working | {each for each in self.listed if each.method == "GET" and self.has_fitted}
        doubts = self._doubts | dict.fromkeys(working, (0, ""))
        return [(zlib.crc32(pattern.shown.encode()), count, why) for pattern, (count, why) in doubts.items()]


@functools.lru_cache(256)
def _may_be_meant(pattern: str, path: str) -> bool:
    """Return whether a pattern may be meant for a path. A model API has many paths, so the ends must be similar."""
    ends = [text.rstrip("/*").rpartition("/")[2] for text in (path, pattern)]
    return not goes_to_model(path) or nearest(ends[0], ends[1:], SIMILARITY_MIN) is not None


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

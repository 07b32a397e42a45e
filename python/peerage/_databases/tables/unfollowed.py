"""Warns if a function with `tables=True` uses data that can change without a watched write: a value from another cache,
the present time, or a table that an unwatched engine writes.

These cases only get a warning, because each possible fix breaks ordinary programs. A value in Django's cache or
Flask-Caching may be a token or a session, so it can't simply be computed again. It may also be cached to avoid a busy
table, or expire far sooner than the result, so a result that depended on its key or its ttl would get no hits.
tests/databases/tables/test_unfollowed_inputs.py has these cases.
"""

from __future__ import annotations

import os
import sys
import weakref
from collections.abc import Iterable

from ..._base.warn_once import warn_once
from ..._cache.terms import Terms
from ..._monitoring.diagnosis.rows import Subject
from ..._node.processes._stacks import callers, place_of
from ..._node.usage import Usage, shown
from .clock import ClockUse

SHORT_TTL_MS = 60_000  # a result with at most this ttl gets no warning, as it can't stay outdated for long
KEYS_MAX = 1000  # the most cache keys that are remembered for one run

# A warning names the code that has asked for a cached value. These packages only pass such a call on, so their frames
# are skipped.
_PASSING_ON = "peerage.", "django.core.cache.", "flask_caching.", "cachelib."

# This holds the usage records of the cached functions that have read a table.
_followers: weakref.WeakSet[Usage] = weakref.WeakSet()
# This maps each set of tables that an unwatched engine has written to the warning about it.
_unwatched: dict[frozenset[str], str] = {}


class Unfollowed:
    """Collects one run's uses of the clock and of other caches, unless the option `acknowledge` allows them."""

    def __init__(self, terms: Terms) -> None:
        self._terms = terms
        self.clock = None if "clock" in terms.acknowledge else ClockUse()
        self._readers: dict[bytes, str] = {}  # for each cache key, the name of the function that has read it
        self._written: set[bytes] = set()

    def note_values(self, keys: Iterable[bytes]) -> None:
        """Note keys whose values the run has found in Django's cache or Flask-Caching."""
        if "cache" not in self._terms.acknowledge and len(self._readers) < KEYS_MAX:
            self._readers.update(dict.fromkeys(keys, calling_code(_PASSING_ON)))

    def note_own_values(self, keys: Iterable[bytes]) -> None:
        """Note keys that the run writes itself. They get no warning, because the run decides their values."""
        self._written.update(key for key in keys if key in self._readers or len(self._written) < KEYS_MAX)

    def report(self, ttl_ms: int) -> None:
        """Warn of the run's uses of the clock and of other caches, unless the result's ttl is short."""
        if ttl_ms <= SHORT_TTL_MS:
            return
        name = self._terms.function_name
        if self.clock is not None and self.clock.is_evident(self._terms.usage):
            report(
                self._terms.usage,
                f"{name} has a query that uses the current time. tables=True tracks only writes, so the result can be "
                "outdated until its ttl expires. Pass the time, rounded, as an argument, or "
                'use a ttl of at most a minute. If that is harmless, pass acknowledge=["clock"]',
            )
        # The warning names the code that has read a key, and never the key, because that may be a secret session id.
        for reader in {reader for key, reader in self._readers.copy().items() if key not in self._written}:
            report(
                self._terms.usage,
                f"{name} reads another cache: {reader} gets a value from it. tables=True tracks neither "
                "writes to that value's tables nor its deletion, so the result can be outdated until its ttl expires. "
                "Cache that value with tables=True too, pass it as an argument, or use a ttl of at "
                'most a minute. If that is harmless, pass acknowledge=["cache"]',
            )


def report(usage: Usage, line: str, *, logs: bool = True) -> None:
    """Log a line about a function or view once, and keep it for `explain` and the dashboard."""
    if usage.unfollowed is not None:
        usage.unfollowed.report(_name_of(usage), line, usage.about, logs=logs)


def _name_of(usage: Usage) -> str:
    return usage.function or Subject.of(usage.tally).name or usage.cache


def note_tables(usage: Usage) -> None:
    """Note that a function has read new tables, and attach to it any earlier warning about unwatched writes to them."""
    _followers.add(usage)
    for tables, line in _unwatched.copy().items():
        if not tables.isdisjoint(usage.tables):
            report(usage, line, logs=False)


def note_unwatched_write(tables: frozenset[str], writer: str) -> None:
    """Log once that `writer` has changed these tables through an engine that is not watched."""
    if tables in _unwatched:
        return
    readers = [usage for usage in list(_followers) if not tables.isdisjoint(usage.tables)]
    named = ""
    if readers:
        named = f", such as those of {min(map(_name_of, readers))},"
    line = (
        f"Results with tables=True{named} can't track another engine: {writer} has written to the table "
        f"{shown(min(tables))} through an engine that is not watched, so they can be outdated until they expire. Call "
        "watch_tables for that engine too, or name the table in skip_tables of the watched one. If that is harmless, "
        'give the engine execution_options={"peerage_unwatched": True}'
    )
    _unwatched[tables] = line
    warn_once(line)
    for usage in readers:
        report(usage, line, logs=False)


def calling_code(passing_on: tuple[str, ...]) -> str:
    """Return the name of the innermost calling function outside of these packages."""
    for frame in callers(sys._getframe(1)):
        module, function = place_of(frame)
        if not f"{module}.".startswith(passing_on):
            return f"{module or os.path.basename(frame.f_code.co_filename)}.{function}()"
    return "other code"

"""Reports the inputs of a run that can change without a write to its tables: cached values and the clock. It also
shows for each function that an unwatched engine writes its tables.

They are only reported, because each cure breaks ordinary programs. A value of Django's cache or Flask-Caching may be a
token or a session, so it can't be computed again. It may spare the run a busy table, or live far shorter than the
result, so following its key or its ttl would end all hits. tests/tables/test_unfollowed_inputs.py has these cases.
"""

from __future__ import annotations

import os
import sys
import weakref
from collections.abc import Iterable

from ..._diagnosis.rows import Subject
from ..._warnings import warn_once
from ...processes._stacks import callers, place_of
from ...terms import Terms
from ...usage import Usage, shown
from .clock import ClockUse

SHORT_TTL_MS = 60_000       # with such a ttl, the application has accepted a late result
KEYS_MAX = 1000             # the most values of one run that are looked at

# The packages between the code that asks for a value and our backend.
_PASSING_ON = "peerage.", "django.core.cache.", "flask_caching.", "cachelib."

_followers: weakref.WeakSet[Usage] = weakref.WeakSet()      # the functions whose runs have read a table
_unwatched: dict[frozenset[str], str] = {}      # the tables that an unwatched engine has written, with the log's line


class Unfollowed:
    """Collects one run's uses of the clock and of cached values, unless its function has acknowledged them."""

    def __init__(self, terms: Terms) -> None:
        self._terms = terms
        self.clock = None if "clock" in terms.acknowledge else ClockUse()
        self._readers: dict[bytes, str] = {}        # the code that has read each key
        self._written: set[bytes] = set()

    def note_values(self, keys: Iterable[bytes]) -> None:
        """Note values that the run has found in a framework's cache."""
        if "cache" not in self._terms.acknowledge and len(self._readers) < KEYS_MAX:
            self._readers.update(dict.fromkeys(keys, calling_code(_PASSING_ON)))

    def note_own_values(self, keys: Iterable[bytes]) -> None:
        """Note values that the run writes itself. It has computed them, or they count something, as in a rate limit."""
        self._written.update(key for key in keys if key in self._readers or len(self._written) < KEYS_MAX)

    def report(self, ttl_ms: int) -> None:
        """Log what a result can't follow, if it is stored for so long."""
        if ttl_ms <= SHORT_TTL_MS:
            return
        name = self._terms.function_name
        if self.clock is not None and self.clock.is_evident(self._terms.usage):
            report(self._terms.usage, (
                f"{name} can't follow the clock: it has tables=True, and a query of it uses the present time. No write "
                "ends such a result, so it may be late by its whole ttl. Pass the time, rounded, as an argument, or "
                'use a ttl of at most a minute. If that is harmless, pass acknowledge=["clock"]'))
        # A key must not reach the log, because it may be that of a session.
        for reader in {reader for key, reader in self._readers.copy().items() if key not in self._written}:
            report(self._terms.usage, (
                f"{name} can't follow a cached value: it has tables=True, and {reader} gets a value for it from an "
                "older cache. Neither a write to that value's tables nor its delete ends the result, so it may be late "
                "by its whole ttl. Cache that value with tables=True too, pass it as an argument, or use a ttl of at "
                'most a minute. If that is harmless, pass acknowledge=["cache"]'))


def report(usage: Usage, line: str, *, logs: bool = True) -> None:
    """Log a line about a function or view once, and keep it for `explain` and the dashboard."""
    if usage.unfollowed is not None:
        usage.unfollowed.report(_name_of(usage), line, usage.about, logs=logs)


def _name_of(usage: Usage) -> str:
    return usage.function or Subject.of(usage.tally).name or usage.cache


def note_tables(usage: Usage) -> None:
    """Hear that a function has read further tables."""
    _followers.add(usage)
    for tables, line in _unwatched.copy().items():
        if not tables.isdisjoint(usage.tables):
            report(usage, line, logs=False)


def note_unwatched_write(tables: frozenset[str], writer: str) -> None:
    """Log once that `writer` has changed these tables through an engine that is not watched."""
    if tables in _unwatched:
        return
    readers = [usage for usage in list(_followers) if not tables.isdisjoint(usage.tables)]
    named = f", such as those of {min(map(_name_of, readers))}," if readers else ""
    line = _unwatched[tables] = (
        f"Results with tables=True{named} can't follow another engine: {writer} has written to the table "
        f"{shown(min(tables))} through an engine that is not watched, so they may be late by their whole ttl. Call "
        "watch_tables for that engine too, or name the table in skip_tables of the watched one. If that is harmless, "
        'give the engine execution_options={"peerage_unwatched": True}')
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

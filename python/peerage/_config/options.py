"""The options of a cache, and of one function of it."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypedDict

from .._base import checks, durations
from .._base.expected import Expected, ExpectedOption
from .._base.suggestions import advice
from .._base.durations import Seconds
from .._base.moved import exported


@exported
class Options(TypedDict, total=False):
    """Options of a cache, or of one function. Every time is a number of seconds, a timedelta, or a text such as
    "250ms", "10m" or "1h30m". Times other than `ttl` are at most 49 days: a longer `stale` is shortened with a warning.

    - `ttl`: how long a value may be used. At most 100 years. None, the default: as long as there is room.
    - `jitter`: a random time up to this is taken off each ttl.
    - `stale`: how long after its ttl a value may still be used, while a new one is made or if that fails.
    - `early`: how long before its expiry a value that is asked for is refreshed. It needs `at_owner=True`.
      If the key moves meanwhile, its new owner refreshes it once in any case.
    - `negative_ttl`: how long an exception is kept, or with `stale` the stale value in its place. By default neither is.
    - `expected`: the exceptions that are answers. They delete a stale value instead of falling back on it, and count as no
      failure. By default, these are the HTTP statuses from 400 to 499 except 408, 429 and a 403 that states a rate limit,
      and the errors of Django and SQLAlchemy that state an answer. Classes add to those.
      A predicate gets the exception, and decides alone. It is called
      where the exception was raised, and its verdict holds for all callers. If it raises, the exception is not expected.
    - `load_timeout`: how long a function may take while others wait. Then one more caller runs it too; with
      `at_owner`, callers in the owner's process get a LoadTimeout, others start the function in further workers,
      and the first run goes on. The default is `PEER_LOAD_TIMEOUT`, 10 s.
    - `timeout`: how long a caller waits for others. Then it gets a LoadTimeout. By default it has no limit.
      It is no lifetime, unlike the `timeout` of Flask-Caching, so it needs a `ttl` here or in the cache. That may be None.
    - `pickle`: share objects of any class. All nodes must trust each other.
    - `readonly`: callers may get the same object, also in other threads, and must not change it. A local hit then costs
      the same for a value of any size.
    - `dependent`: by default, a result is invalidated whenever a cached result that it has used is. False turns that
      off. True also lets it expire no later than those, and treats the results that have used none as dependent.
    - `tables`: a result is invalidated when the application commits a write to a table that its run has read. It implies
      `dependent`, and needs a `ttl` and a watched database.
    - `skip_tables`: names or patterns such as "workout_*" of tables that `tables` leaves to your own invalidations.
    - `acknowledge`: inputs that are harmless. With "database", a result is stored although its key does not name a chosen
      database, and with "request", although its run has read Flask's request. "headers" is for `ResponseCache`. With
      `tables`, "clock" and "cache" silence the warnings of a query that uses the present time, and of a value from
      Django's cache or Flask-Caching.
    - `ignore_locks`: declares that a dependent result decides no write. A transaction that holds database locks then gets
      its hits and waits for its runs, although they may be older than the lock."""

    ttl: Seconds | None
    jitter: Seconds
    stale: Seconds
    early: Seconds
    negative_ttl: Seconds
    expected: ExpectedOption
    load_timeout: Seconds | None
    timeout: Seconds | None
    pickle: bool
    readonly: bool
    dependent: bool | None
    tables: bool
    skip_tables: Iterable[str]
    acknowledge: Iterable[str]
    ignore_locks: bool | None


STANDARD: dict[str, Any] = {
    "ttl": None, "jitter": 0.0, "stale": 0.0, "early": 0.0, "negative_ttl": 0.0,
    "load_timeout": None, "timeout": None, "pickle": False, "readonly": False, "expected": Expected(), "dependent": None,
    "tables": False, "skip_tables": (), "acknowledge": (), "ignore_locks": None,
}  # fmt: skip


def check(given: Options, standard: dict[str, Any], keywords: Iterable[str] = ()) -> dict[str, Any]:
    """All options, with times as seconds: those that are given, and `standard` for the rest. `keywords` are the call's
    other keyword arguments, which a misspelt name may mean too."""
    found = dict(standard)
    for name, value in given.items():
        if name not in STANDARD:
            if name in ("vary", "copies", "transactions"):
                raise TypeError(f"there is no option {name!r} here; it belongs to the cache: peerage.cache({name}=...)")
            raise TypeError(f"there is no option {checks.shown(name)}" + advice(name, [*STANDARD, *keywords], "the options"))
        if name == "expected":
            found[name] = Expected.of(value)
        elif name in ("skip_tables", "acknowledge"):
            checked = checks.skipped_tables if name == "skip_tables" else checks.acknowledged
            found[name] = checked(value, tables=given.get("tables", standard["tables"]))
        elif name == "ignore_locks":
            found[name] = checks.optional_flag(name, value)
        else:
            is_plain = name in ("pickle", "readonly", "dependent", "tables") or (value is None and STANDARD[name] is None)
            found[name] = value if is_plain else durations.seconds(name, value)
    if "ttl" in given:      # what the cache says must fit to the function's own ttl
        for name in {"jitter", "early"} - given.keys():
            found[name] = min(found[name], (found["ttl"] or 0.0) / 2)
        if found["ttl"] is None and "stale" not in given:
            found["stale"] = 0.0
    return found


def check_timeout(given: Options, *, has_ttl: bool = False) -> None:
    """Raise TypeError if `timeout` may have been meant as a lifetime. `has_ttl`: the cache names a ttl, even None."""
    if given.get("timeout") is not None and "ttl" not in given and not has_ttl:
        raise TypeError(
            "timeout= only limits how long a caller waits for others, so these values would never expire; "
            "pass their lifetime as ttl=, or add ttl=None if they should stay"
        )


def ttl_lookalike(given: Options, inherited: str = "", *, name: str = "", template: str | None = None) -> str:
    """Explain what in a declaration may have been meant as a ttl. The text is empty if there is nothing, or if the
    declaration names a ttl, even None."""
    if "ttl" in given:
        return ""
    if isinstance(template, str) and durations.reads_as_duration(template):
        return f"{template!r} is only the template of its key"
    if name and not name.isdigit() and durations.reads_as_duration(name):       # a number may well be a tenant's
        return f"{name!r} is only the name of the cache"
    return inherited

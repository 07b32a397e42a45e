"""The rows `ordinary_hit_*` and `long_key_*`: local hits with the arguments that applications have, in CPU time.

The baseline is cachebox's decorator with a TTL. result_hits.py has the rows about results.
"""

from __future__ import annotations

import asyncio
import contextvars
import dataclasses
import enum
import secrets
import uuid
from collections.abc import Callable, Iterator
from datetime import date
from itertools import repeat
from typing import Any, NamedTuple

import cachebox
import pydantic

import peerage

from .measure import Row, Size, row_of, tight, time_cpu
from .page_hits import set_up_django

Function = Callable[..., Any]


class Colour(enum.Enum):
    RED = 1


@dataclasses.dataclass(frozen=True)
class Search:
    shop: int
    word: str


class SearchModel(pydantic.BaseModel, frozen=True):
    shop: int
    word: str


class Case(NamedTuple):
    goal: float
    argument: Any = 7


CASES = {
    "int": Case(0.4),
    "uuid": Case(1.0, uuid.uuid4()),
    "date": Case(1.0, date(2026, 1, 1)),
    "enum": Case(1.0, Colour.RED),
    "dataclass": Case(2.0, Search(1, "a")),
    "model": Case(3.0, SearchModel(shop=1, word="a")),
}
# These show how the cost grows. The ids are a tuple, because cachebox takes no list.
LONG_ARGUMENTS: dict[str, Any] = {
    **{f"{count}_ids": tuple(range(100_000, 100_000 + count)) for count in (10, 100, 200, 1000, 10_000)},
    **{f"{count}_kb": "some words" * 100 * count for count in (1, 10, 100)},
}


class Locale(NamedTuple):
    goal: float
    language: str = ""
    zone: str = ""
    is_in_key: bool = True


LOCALES = {
    "django": Locale(0.5),
    "django_language": Locale(0.9, "de"),
    "django_both": Locale(1.6, "de", "Europe/Berlin"),
    "django_unlocalized": Locale(2.0, is_in_key=False),
}


def _function(kind: str) -> Function:
    """It fails at its second run, so that only hits are measured."""
    once = [1]

    async def coroutine(argument: Any) -> Any:
        return once.pop()

    kinds: dict[str, Function] = {
        "function": lambda argument: once.pop(),
        "async": coroutine,
        "method": lambda self, argument: once.pop(),
    }
    return kinds[kind]


def _calling(kind: str, function: Function, argument: Any) -> Callable[[int], None]:
    async def awaiting(loops: int) -> None:
        for _ in repeat(None, loops):
            await function(argument)

    if kind == "async":
        return lambda loops: asyncio.get_event_loop().run_until_complete(awaiting(loops))
    call = "shop.offers(argument)" if kind == "method" else "offers(argument)"
    return tight(call, offers=function, argument=argument, shop=type("Shop", (), {"offers": function})())


def _boxed(function: Function) -> Function:
    return cachebox.cached(cachebox.TTLCache(100, 3600))(function)


def _row(name: str, subjects: dict[str, Callable[[int], None]], loops: int, goal: float, size: Size) -> Row:
    timed = time_cpu(subjects, size.calls(loops, 5), size)
    return row_of(f"ordinary_hit_{name}", "ns", timed, "cachebox", goal)


def _rows_of(kind: str, cache: peerage.Cache, size: Size) -> Iterator[Row]:
    ignore = ("self",) if kind == "method" else ()
    for name, case in CASES.items():
        ours = cache.cached(name=f"{kind} {name}", ignore=ignore)(_function(kind))
        theirs = _boxed(_function(kind))
        subjects = {"ours": _calling(kind, ours, case.argument), "cachebox": _calling(kind, theirs, case.argument)}
        yield _row(f"{kind}_{name}", subjects, 2000, case.goal, size)
    for name, locale in LOCALES.items():
        # In a new context, no language or time zone is active.
        yield contextvars.Context().run(_django_row, kind, name, locale, size)


def _django_row(kind: str, name: str, locale: Locale, size: Size) -> Row:
    from django.utils import timezone, translation
    from django.utils.timezone import get_current_timezone_name
    from django.utils.translation import get_language

    from peerage.integrations.django import cached

    if locale.language:
        translation.activate(locale.language)
    if locale.zone:
        timezone.activate(locale.zone)
    box = _boxed(_function(kind))
    in_scope: Function = (
        (lambda self, argument: box(self, (argument, get_language(), get_current_timezone_name())))
        if kind == "method"
        else lambda argument: box((argument, get_language(), get_current_timezone_name()))
    )
    new_name, ignore = secrets.token_hex(4), ("self",) if kind == "method" else ()
    ours = cached(name=new_name, ttl=3600, ignore=ignore, localized=locale.is_in_key)(_function(kind))
    subjects = {"ours": _calling(kind, ours, 7), "cachebox": _calling(kind, in_scope if locale.is_in_key else box, 7)}
    return _row(f"{kind}_{name}", subjects, 200, locale.goal, size)


def long_key_rows(size: Size) -> Iterator[Row]:
    with peerage.Peers(enable_peers=False) as peers:
        for name, argument in LONG_ARGUMENTS.items():
            ours = peers.cache("hits", ttl=3600).cached(name=name)(_function("function"))
            functions: dict[str, Function] = {"ours": ours, "cachebox": _boxed(_function("function"))}
            subjects = {who: _calling("function", function, argument) for who, function in functions.items()}
            yield row_of(f"long_key_{name}", "ns", time_cpu(subjects, size.calls(200, 5), size), "cachebox", None)


def rows(size: Size) -> Iterator[Row]:
    set_up_django()
    peers, loop = peerage.Peers(enable_peers=False), asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    try:
        for kind in "function", "async", "method":
            yield from _rows_of(kind, peers.cache("hits", ttl=3600), size)
    finally:
        peers.close()
        asyncio.set_event_loop(None)
        loop.close()

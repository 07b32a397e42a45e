"""The callers of a function that returns `Loaded[T]` get a `T`, and all other functions keep their type."""

from collections.abc import Iterable
from typing import Any, Self, SupportsInt, TypeVar, assert_type

import peerage
from peerage import Hit, Loaded
from peerage.integrations import django

T = TypeVar("T")
cache = peerage.cache(ttl="10m")


@cache.cached
def always(key: int) -> Loaded[str]:
    raise NotImplementedError


@cache.cached(ttl=1)
def either(key: int) -> str | Loaded[str]:
    raise NotImplementedError


@django.cached
def optional(key: int) -> Loaded[str] | None:
    raise NotImplementedError


@cache.cached
def mixed(key: int) -> int | Loaded[str | None]:
    raise NotImplementedError


@cache.cached(at_owner=True)
async def async_always(key: int) -> Loaded[dict[str, Any]]:
    raise NotImplementedError


@cache.cached
async def async_either(key: int) -> list[int] | Loaded[list[int]]:
    raise NotImplementedError


@cache.cached
def union(key: int) -> int | str | Iterable[int] | None:
    raise NotImplementedError


@cache.cached
def protocol(key: int) -> SupportsInt:
    raise NotImplementedError


@cache.cached
def untyped(key: int) -> Any:
    raise NotImplementedError


@cache.cached
def nothing(key: int) -> None:
    raise NotImplementedError


@cache.cached
def same(default: T) -> T:
    return default


@cache.cached
async def listed(item: T) -> list[T]:
    return [item]


@cache.cached
def make(model: type[T]) -> T:
    return model()


@cache.cached  # type: ignore[untyped-decorator, misc, unused-ignore]
def of_anything(key: Any) -> str:
    raise NotImplementedError


class Shop:
    @cache.cached
    @classmethod
    def find(cls, key: int) -> Self:
        return cls()

    @cache.cached
    @classmethod
    async def afind(cls, key: int) -> Self:
        return cls()

    @cache.cached
    async def reloaded(self) -> Self:
        return self

    @cache.cached
    def price(self, item: int) -> float | Loaded[float]:
        return Loaded(1.0)

    @cache.cached(ignore=["cls"])
    @classmethod
    async def name(cls) -> Loaded[str]:
        return Loaded("shop")


async def calls() -> None:
    assert_type(always(1), str)
    assert_type(either(1), str)
    assert_type(optional(1), str | None)
    assert_type(mixed(1), int | str | None)
    assert_type(await async_always(1), dict[str, Any])
    assert_type(await async_either(1), list[int])
    assert_type(union(1), int | str | Iterable[int] | None)
    assert_type(protocol(1), SupportsInt)
    assert_type(untyped(1), Any)
    assert_type(nothing(1), None)
    assert_type(await listed(len("")), list[int])
    assert_type(Shop().price(1), float)
    assert_type(await Shop.name(), str)
    assert_type(either.refresh(1), str)
    assert_type(always.peek(1), Hit | None)
    assert_type(Shop().price.peek(1), Hit | None)
    assert_type(await async_either.peek(1), Hit | None)
    assert_type(make(Shop), Shop)
    assert_type(await Shop.afind(1), Shop)
    assert_type(await Shop().reloaded(), Shop)
    of_anything(1)
    same("text").upper()
    always("text")  # wrong
    always.peek("text")  # wrong
    await async_always("text")  # wrong


def first_shop() -> Shop:
    return Shop.find(1)

"""A type checker accepts this: decorated functions keep their signature."""

import datetime
from typing import assert_type

import peerage
from peerage import Hit, Key, Report
from peerage.integrations import django

cache = peerage.cache(ttl="10m")
pages = peerage.Peers.from_env().cache("pages", ttl=datetime.timedelta(hours=1), vary=lambda: "de")


@cache.cached
def bare(user: str, page: int = 1) -> list[str]:
    return [user] * page


@pages.cached("{user}", ignore=["page"], ttl="1h", stale=5, channel="{user}")
async def page(user: str, page: int = 1) -> str:
    return user * page


class Shop:
    def __cache_key__(self) -> str:
        return "shop"

    @cache.cached
    def price(self, item: int) -> float:
        return item / 2

    @cache.cached(ttl=None)
    async def stock(self, item: int) -> int:
        return item

    @cache.cached
    @staticmethod
    def twice(item: int) -> int:
        return item * 2

    @cache.cached(ignore=["cls"])
    @classmethod
    def name(cls, item: int) -> str:
        return cls.__name__


def sync() -> None:
    assert_type(bare("x", page=2), list[str])
    assert_type(bare.key("x"), Key)
    assert_type(bare.refresh("x", 2), list[str])
    assert_type(bare.invalidate("x"), Report)
    assert_type(bare.lookup("x"), Hit)
    assert_type(Shop().price(1), float)
    assert_type(Shop().price.key(item=1), Key)
    assert_type(Shop().price.refresh(1), float)
    assert_type(Shop.twice(1), int)
    assert_type(Shop.twice.invalidate(1), Report)
    assert_type(Shop.name(1), str)
    assert_type(Shop().name.key(1), Key)
    cache.set("k", 1, ttl="5s")
    cache.delete(bare.key("x"))


async def on_a_loop() -> None:
    assert_type(await page("x"), str)
    assert_type(await page.refresh("x", 2), str)
    assert_type(await page.ainvalidate("x"), Report)
    assert_type(await page.lookup("x"), Hit)
    assert_type(await Shop().stock(1), int)


@cache.cached_many(ttl="10m", tags=["user:{ids}"], expected=KeyError)
def users(ids: list[int], shop: int) -> dict[int, str]:
    return dict.fromkeys(ids, str(shop))


def is_missing(error: OSError) -> bool:
    return error.errno == 2


cache.get_or_load("motd", str, expected=is_missing)
peerage.cache("files", expected=lambda error: error.errno == 2)


class Stock:
    @cache.cached_many
    async def counts(self, ids: list[str]) -> dict[str, int]:
        return dict.fromkeys(ids, 0)


async def lists() -> None:
    assert_type(users([1], shop=7), dict[int, str])
    assert_type(users.invalidate([1], 7), Report)
    assert_type(await Stock().counts(["a"]), dict[str, int])
    assert_type(await Stock().counts.ainvalidate(["a"]), Report)


@django.cached
def related(pk: int) -> list[int]:
    return [pk]


class Article:
    @django.cached(ttl="1h", tags=["article:{pk}"], ignore=["self"], localized=False)
    async def views(self, pk: int) -> int:
        return pk


async def in_django() -> None:
    assert_type(related(7), list[int])
    assert_type(related.invalidate(pk=7), Report)
    assert_type(await Article().views(7), int)
    assert_type(django.cached(len, ttl=5, name="len", localized=False)("a"), int)


async def with_a_quota() -> None:
    model = peerage.throttle("model", quota="90000/m", expected=lambda error: error.status_code < 500)
    with model as entered, model.turn(cost=500) as turn:
        assert_type(entered, peerage.Throttle)
        assert_type(turn, peerage.Turn)
    async with model.turn(500) as turn:
        assert_type(turn.cost, int)
        turn.cost = 120

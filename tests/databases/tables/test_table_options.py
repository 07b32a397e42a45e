"""Wrong options get one error that names the cause."""

import functools

import pytest

import peerage
from peerage.integrations.django import cache_page
from peerage.integrations.responses import ResponseCache
from peerage.integrations.sqlalchemy import watch_tables

pytestmark = pytest.mark.quick


def test_a_function_needs_a_ttl(peers):
    cache = peers.cache(tables=True)
    with pytest.raises(ValueError, match='needs a ttl.*ttl="1h"'):
        cache.cached(lambda: 1)
    with pytest.raises(ValueError, match="needs a ttl"):
        cache.cached_many(ttl=float("inf"))(lambda ids: {})
    with pytest.raises(ValueError, match="needs a ttl"):
        cache.get_or_load("key", int)


@pytest.mark.parametrize(
    ("options", "said"),
    [
        ({"tables": ["item"]}, "tables: True or False"),
        ({"skip_tables": "item"}, "pass several names for skip_tables"),
        ({"skip_tables": [7]}, "a table in skip_tables has a name, a str, not int"),
    ],
)
def test_an_option_of_the_wrong_type(cache, options, said):
    with pytest.raises(TypeError, match=said):
        cache.cached(**options)(lambda: 1)


def test_skip_tables_needs_tables(peers, cache):
    for declare in peers.cache, cache.cached, cache.cached_many, functools.partial(cache.get_or_load, "key", int):
        with pytest.raises(ValueError, match="skip_tables needs tables=True"):
            declare(ttl="1h", skip_tables=["item"])(lambda ids: {})
    for declare in functools.partial(cache_page, "1h"), functools.partial(ResponseCache, print, cache):
        with pytest.raises(ValueError, match="skip_tables needs tables=True"):
            declare(skip_tables=["item"])


def test_acknowledge_names_known_warnings_and_needs_tables(cache):
    for declare in (
        functools.partial(cache.cached, ttl="1h"),
        functools.partial(cache_page, "1h"),
        functools.partial(ResponseCache, print, cache),
    ):
        assert declare(tables=True, acknowledge=["clock", "cache"])
        with pytest.raises(ValueError, match="knows no input 'time'"):
            declare(tables=True, acknowledge=["time"])(lambda: 1)
        with pytest.raises(TypeError, match="pass several inputs for acknowledge"):
            declare(tables=True, acknowledge="clock")(lambda: 1)
        with pytest.raises(ValueError, match="acknowledge=.* needs tables=True"):
            declare(acknowledge=["clock"])(lambda: 1)


def test_the_tables_of_a_cache_count_for_skip_tables(peers):
    cache = peers.cache(ttl="1h", tables=True, skip_tables=["item"])
    assert cache.cached(name="skipping_more", skip_tables=["item", "shop"])(lambda: 1)
    assert ResponseCache(print, cache, skip_tables=["shop"])
    assert cache.cached(name="without_tables", tables=False)(lambda: 1)() == 1


@pytest.mark.parametrize("pattern", ["p*", "*", "item?", "item_[ab]"])
def test_invalidate_tables_takes_no_pattern(pattern):
    with pytest.raises(ValueError, match="takes names, and no pattern"):
        peerage.invalidate_tables("item", pattern)


def test_an_argument_of_the_wrong_type():
    with pytest.raises(TypeError, match="pass an Engine or AsyncEngine"):
        watch_tables("sqlite://")
    with pytest.raises(TypeError, match="not list"):
        peerage.invalidate_tables(["item"])

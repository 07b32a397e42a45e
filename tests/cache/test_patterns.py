"""Tests listing and deleting keys by pattern."""

import asyncio
import contextlib
import contextvars
import tracemalloc

import pytest
from rig.redis_server import RedisServer

import peerage
from peerage import testing
from peerage._cache.listing import pages, search
from peerage._cache.listing.glob import Glob

KEYS = {f"user:{number}": number for number in range(3000)}


@pytest.mark.parametrize(
    ("pattern", "wanted"),
    [
        ("a?", ["a*", "ab", "ac"]),
        (r"a\*", ["a*"]),
        ("a[^b]", ["a*", "ac"]),
        ("a[c-b]", ["ab", "ac"]),
        ("a", ["a"]),
        ("*ü*", ["(ü\n"]),
        ("", []),
        ("a[", []),
        (".*", []),
    ],
)
def test_patterns(peers, cache, pattern, wanted):
    cache.set_many(dict.fromkeys(["a", "ab", "ac", "a*", "(ü\n"]))
    peers.cache("cc").set("ab", 1)
    assert sorted(cache.keys(pattern)) == sorted(asyncio.run(cache.akeys(pattern))) == wanted
    assert asyncio.run(cache.adelete_pattern(pattern)) == len(wanted)
    assert len(cache.keys()) == 5 - len(wanted) and peers.cache("cc").keys(b"*") == [b"ab"]


def test_many_stars_do_not_backtrack():
    assert not Glob(b"a*" * 50 + b"b").matches(b"a" * 1000)


@pytest.mark.slow
def test_the_memory_of_a_delete_does_not_grow_with_its_keys(peers, monkeypatch):
    # A transaction-aware cache would keep its last invalidations for a later commit.
    cache = peers.cache("c", transactions=False)

    def peak_bytes(count):
        cache.set_many({f"user:{number}": 0 for number in range(count)})
        tracemalloc.start()
        try:
            assert cache.delete_pattern("user:*") == count
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    monkeypatch.setattr(search, "COUNTED_MAX", 1000)
    # Imports raise the peak too, and so does the rare rebuild of Python's table of interned strings. Neither happens
    # twice, so the lower of two peaks counts.
    assert min(peak_bytes(50_000), peak_bytes(50_000)) < 2 * min(peak_bytes(5000), peak_bytes(5000))


def test_each_key_is_listed_once_while_the_table_grows_and_shrinks(cache):
    others = {f"other:{number}": 0 for number in range(15000)}
    cache.set_many(KEYS)
    listed = []
    for key in cache.iter_keys("user:*"):
        listed.append(key)
        if len(listed) == 1:
            cache.set_many(others)
        elif len(listed) == 1700:
            cache.delete_many(others)
    assert sorted(listed) == sorted(KEYS)


def test_pages_stay_short_where_nothing_is_left_to_list(peers, cache):
    cache.set_many(KEYS)
    found = list(pages.read(peers._node, pages.HERE, pages.ListRequest(b"other", None, True)))
    assert len(found) >= 3 and not any(found)
    cache.clear()  # the sweep frees these entries too, so the number of pages varies
    assert not any(pages.read(peers._node, pages.HERE, pages.ListRequest(b"", None, True)))


def test_long_keys_match_by_their_beginning(cache, caplog):
    long = "page:" + "x" * 2000 + "y"
    cache.set_many({long: 1, long[:500]: 2, b"page:\xff": 3})
    assert sorted(map(cache.get, cache.keys("page:*"))) == [1, 2, 3]
    assert cache.delete_pattern("*y") == 0 and "hashed" in caplog.text
    assert cache.delete_pattern("page:*") == 3 and cache.get(long) is None


def test_one_variant_is_listed_and_deleted(peers):
    language = contextvars.ContextVar("language")
    cache = peers.cache("c", vary=language.get)
    for name in "de", "en":
        language.set(name)
        cache.set_many({"home": name, name: name})
    assert sorted(cache.iter_keys()) == ["en", "home"]
    assert cache.delete_pattern("h*") == 1 and cache.keys() == ["en"]
    language.set("de")
    assert sorted(cache.keys()) == ["de", "home"]


@pytest.mark.parametrize("copies", [True, False])
def test_a_fleet_lists_each_key_once_and_deletes_it_everywhere(base_port, copies):
    with testing.fleet(3, port=base_port, port_range=8, timeout=5) as nodes:
        first, second, third = (node.cache("c", copies=copies) for node in nodes)
        first.set_many(KEYS | {"kept": 1})
        first.set("user:x", 1, channel="room")
        assert third.get_many(KEYS) == KEYS
        assert sorted(second.iter_keys("user:*")) == sorted(KEYS)
        assert second.delete_pattern("user:*") == len(KEYS)
        assert third.get_many(KEYS) == {} and third.keys() == ["kept"]
        assert third.delete_pattern("*", channel="room") == 1 and first.get("user:x", channel="room") is None


def test_a_listing_finds_the_keys_of_a_worker_that_leaves_meanwhile(base_port):
    with testing.fleet(3, port=base_port, port_range=8, timeout=5) as nodes:
        cache = nodes[0].cache("c", copies=False)
        cache.set_many(KEYS)
        listing = cache.iter_keys()
        first = next(listing)
        nodes[1].close()
        assert {first, *listing} == set(KEYS)


def test_keys_that_only_redis_has_are_listed_and_deleted(base_port, secret, tmp_path):
    with contextlib.closing(RedisServer(base_port, tmp_path)) as redis:
        settings = {"redis_url": redis.url, "secret": secret, "label": "[a]*", "timeout": 10}
        with peerage.Peers(**settings) as earlier:
            earlier.cache("c").set_many({"a1": 1, "a2": 2, "b1": 3})
        with peerage.Peers(**settings) as peers:
            cache = peers.cache("c")
            cache.set("b2", 4)
            assert cache.delete_pattern("a*") == 2 and cache.get("a1") is None
            assert sorted(cache.iter_keys()) == ["b1", "b2"]
            redis.kill()
            with pytest.raises(peerage.UnreachableError, match="Redis is unavailable"):
                cache.delete_pattern("b*")
            assert cache.keys() == []

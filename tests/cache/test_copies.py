"""Caches with `copies=False`: only the owner of a key and its backup keep the value."""

import pytest

import peerage
import peerage.testing

pytestmark = pytest.mark.quick


def test_without_copies_two_nodes_keep_a_value_and_the_others_ask():
    with peerage.testing.fleet(4, timeout=10) as nodes:
        caches = [node.cache("sessions", ttl="1h", copies=False) for node in nodes]
        for i in range(12):
            key, value = f"user{i}", bytes([i]) * 2000
            assert caches[i % 4].set(key, value).unreached == ()
            for _ in range(2):
                hits = [cache.lookup(key) for cache in caches]
                assert sorted(hit.tier for hit in hits) == ["local", "local", "owner", "owner"]
                assert [hit.value for hit in hits] == [value] * 4
            assert caches[i % 3].delete(key).existed
            assert [cache.get(key) for cache in caches] == [None] * 4


def test_it_shares_nothing_with_a_cache_of_the_same_name_that_has_copies():
    with_copies, without = peerage.cache("a", ttl=60), peerage.cache("a", ttl=60, copies=False)
    without.set("k", 1)
    assert (with_copies.get("k"), without.get("k")) == (None, 1)
    without.clear()
    assert without.get("k") is None
    with pytest.raises(TypeError, match="copies: True or False, not str"):
        peerage.cache("a", copies="no")

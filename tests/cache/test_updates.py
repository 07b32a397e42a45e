"""`add`, `incr`, `decr`, `touch`, `get_or_set`, in one process and in a small fleet."""

from __future__ import annotations

import asyncio
import threading

import pytest

import peerage


def each_verb(cache):
    assert cache.add("a", {"x": 1}) is True
    assert cache.add("a", 2) is False
    assert cache.get("a") == {"x": 1}
    with pytest.raises(KeyError):
        cache.incr("n")
    assert cache.incr("n", 5, initial=10) == 15
    assert cache.incr("n", 5, initial=10) == 20
    assert cache.decr("n", 50) == -30
    assert cache.get("n") == -30
    cache.set("n", 2**62)
    assert cache.incr("n") == 2**62 + 1
    with pytest.raises(peerage.NumberError):
        cache.incr("n", 2**62)
    with pytest.raises(peerage.NumberError):
        cache.incr("a")
    with pytest.raises(ValueError, match=r"initial \+ amount: from"):
        cache.incr("new", 2**63 - 1, initial=1)
    assert cache.get("n") == 2**62 + 1
    assert cache.touch("n", 60) is True
    assert 30_000 < cache.lookup("n").ttl_ms <= 60_100
    assert cache.touch("n", None) is True
    assert cache.lookup("n").ttl_ms is None
    assert cache.touch("missing", 60) is False
    assert cache.get_or_set("g", lambda: [1]) == [1]
    assert cache.get_or_set("g", 2) == [1]
    assert cache.delete("n").existed is True
    assert cache.delete("n").existed is False
    assert cache.add("n", 0) is True


async def each_verb_async(cache):
    assert await cache.aadd("a", 1) is True
    assert await cache.aadd("a", 1) is False
    assert await cache.aincr("a", 2) == 3
    assert await cache.adecr("b", 2, initial=0) == -2
    assert await cache.atouch("b", 0.05) is True
    await asyncio.sleep(0.1)
    assert await cache.atouch("b") is False

    async def make():
        return 7

    assert await cache.aget_or_set("g", make) == 7
    assert await cache.aget_or_set("g", 8) == 7
    sums = await asyncio.gather(*(cache.aincr("many", initial=0) for _ in range(200)))
    assert sorted(sums) == list(range(1, 201))


def test_the_verbs_without_peers():
    peers = peerage.Peers()
    each_verb(peers.cache("c"))
    asyncio.run(each_verb_async(peers.cache("d")))
    peers.close()


def test_a_clear_ends_sums_and_what_was_added():
    peers = peerage.Peers()
    cache = peers.cache("c")
    for forget in (cache.clear, lambda: cache.invalidate_tag("t")):
        assert cache.add("n", 5, tags=["t"]) is True
        assert cache.incr("n") == 6
        forget()
        with pytest.raises(KeyError):
            cache.incr("n")
        assert cache.incr("n", initial=1) == 2
        cache.delete("n")
    peers.close()


def test_pickled_caches_count_too():
    peers = peerage.Peers()
    cache = peers.cache("c", pickle=True)
    cache.set("n", 1)
    assert cache.incr("n") == 2
    peers.close()


def test_wrong_arguments():
    cache = peerage.Peers().cache("c")
    for wrong in (1.5, True, "1"):
        with pytest.raises(TypeError):
            cache.incr("n", wrong)
    with pytest.raises(ValueError):
        cache.incr("n", 2**63)


def test_threads_count_together():
    cache = peerage.Peers().cache("c")

    def count():
        for _ in range(500):
            cache.incr("n", initial=0)

    threads = [threading.Thread(target=count) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert cache.get("n") == 4000


def test_more_keys_are_counted_than_changes_are_remembered(cache):
    """The table of remembered changes has 65,536 places. Without one, a key still counts, and functions are
    cached."""
    for i in range(66_000):
        assert cache.incr(f"n{i}", initial=0) == 1
    assert cache.incr("n65999") == 2
    assert cache.incr("n0") == 2
    runs = []
    for _ in range(2):
        cache.get_or_load("made", lambda: runs.append(1))
    assert len(runs) == 1


@pytest.mark.quick
@pytest.mark.parametrize("verb", ["incr", "decr", "aincr", "adecr"])
def test_counting_a_dependent_result_names_that_cause(cache, verb):
    def count(key, **options):
        result = getattr(cache, verb)(key, **options)
        return asyncio.run(result) if verb.startswith("a") else result

    inner = cache.cached(lambda: 5)
    cache.get_or_load("uses one", lambda: inner())
    cache.get_or_load("declared", lambda: 5, dependent=True)
    for key in "uses one", "declared":
        with pytest.raises(peerage.NumberError, match=f"'{key}' is a dependent result.*dependent=False"):
            count(key, initial=0)
        assert cache.get(key) == 5

    cache.get_or_load("text", lambda: str(inner()))
    cache.set("largest", 2**63 - 1 if "incr" in verb else -(2**63))
    for key in "text", "largest":
        with pytest.raises(peerage.NumberError, match="not a whole number"):
            count(key)

    cache.get_or_load("plain", lambda: inner(), dependent=False)
    assert count("plain") == (6 if "incr" in verb else 4)

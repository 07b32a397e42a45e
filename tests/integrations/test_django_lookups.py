"""Django's `get_or_set` gives all callers one value and holds up no read, wherever the key's owner is."""

import asyncio
import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import django_site  # noqa: F401
import pytest
from rig import until

import peerage.testing
from peerage.integrations.django import PeerageCache, backend

KEYS = [f"report{number}" for number in range(12)]


@pytest.fixture(scope="module")
def nodes():
    with peerage.testing.fleet(3, load_timeout=100, timeout=5) as started:
        yield started


@pytest.fixture
def caches(nodes, monkeypatch, label):
    """A backend on each node."""
    monkeypatch.setattr(backend, "_open", backend._open.__wrapped__)
    made = []
    for node in nodes:
        monkeypatch.setattr(backend, "of_process", node)
        made.append(PeerageCache(label, {}))
    return made


def test_reads_miss_while_the_function_runs(caches, nodes):
    runs, may_end = [], threading.Event()

    def report():
        runs.append(1)
        return may_end.wait(60)

    async def read(cache):
        return await asyncio.gather(cache.aget_many(KEYS), *(cache.aget(key, {}) for key in KEYS * 2))

    with ThreadPoolExecutor(2 * len(KEYS)) as threads:
        results = [threads.submit(cache.get_or_set, key, report) for cache in caches[:2] for key in KEYS]
        try:
            until(lambda: len(runs) == len(KEYS), 30)
            for cache in caches:
                assert [cache.get(key, "miss") for key in KEYS] == ["miss"] * len(KEYS)
                assert cache.get_many(KEYS) == {} and not any(map(cache.has_key, KEYS))
                assert not any(asyncio.run(read(cache)))
        finally:
            may_end.set()
    assert all(result.result() for result in results) and len(runs) == len(KEYS)
    assert caches[2].get_many(KEYS) == dict.fromkeys(KEYS, True)
    until(lambda: not any(node.stats()["flights"] for node in nodes), 30)


def test_a_sync_read_on_a_loop_takes_the_owners_miss(caches, nodes):
    async def view(cache):
        return [cache.get(key) for key in KEYS], cache.get_many(KEYS)

    before = [node.stats()["reads_unanswered"] for node in nodes]
    assert [asyncio.run(view(cache)) for cache in caches] == [([None] * len(KEYS), {})] * len(caches)
    assert [node.stats()["reads_unanswered"] for node in nodes] == before


@pytest.mark.parametrize("key", KEYS[:6])
def test_the_function_may_use_its_own_key(caches, key):
    cache = caches[0]
    assert cache.get_or_set(key, lambda: cache.get(key, 4) + len(cache.get_many([key]))) == 4
    cache.delete(key)
    assert asyncio.run(cache.aget_or_set(key, lambda: cache.aget(key, 5))) == 5
    cache.delete(key)
    assert cache.get_or_set(key, lambda: not cache.touch(key) and cache.add(key, 6) and cache.get(key)) == 6


def get_or_set_on_loop(cache, key, default):
    async def view():
        return cache.get_or_set(key, default)

    return asyncio.run(view())


@pytest.fixture(params=["thread", "async", "on a loop"])
def get_or_set(request):
    return {
        "thread": PeerageCache.get_or_set,
        "async": lambda cache, key, default: asyncio.run(cache.aget_or_set(key, default)),
        "on a loop": get_or_set_on_loop,
    }[request.param]


@pytest.mark.parametrize("write", [PeerageCache.set, PeerageCache.add, get_or_set_on_loop])
def test_all_callers_get_a_value_that_was_stored_meanwhile(caches, get_or_set, write):
    runs, may_end = set(), threading.Event()

    def token(key):
        runs.add(key)
        may_end.wait(60)
        return "late"

    with ThreadPoolExecutor(3 * len(KEYS)) as threads:
        results = [threads.submit(get_or_set, cache, key, partial(token, key)) for cache in caches for key in KEYS]
        try:
            until(lambda: len(runs) == len(KEYS), 30)
            for key in KEYS:
                write(caches[2], key, "first")
        finally:
            may_end.set()
    assert [result.result() for result in results] == ["first"] * len(results)
    assert caches[0].get_many(KEYS) == dict.fromkeys(KEYS, "first")


def test_two_layers_may_cache_under_one_key(caches):
    cache = caches[0]
    for key in KEYS:
        assert cache.get_or_set(key, partial(cache.get_or_set, key, lambda: 1)) == 1
        cache.delete(key)
        assert asyncio.run(cache.aget_or_set(key, partial(cache.aget_or_set, key, lambda: 2))) == 2


def test_a_given_value_outlasts_loaded_ones_in_a_full_memory(caches, get_or_set, monkeypatch):
    with contextlib.closing(peerage.Peers(cache_bytes="2MiB")) as small:
        monkeypatch.setattr(backend, "of_process", small)
        cache = PeerageCache("", {})
        get_or_set(cache, "token", "first")
        for number in range(3000):
            cache.get_or_set(number // 3, lambda: b"x" * 5000)
        assert cache.get("token") == "first"


class Removed:
    def __reduce__(self):
        return getattr, (int, "gone with the last deploy")


def test_an_unreadable_value_is_replaced(caches, get_or_set, caplog, label):
    for key, default in zip(KEYS, [1, lambda: 1] * 6, strict=True):
        caches[0].set(key, Removed())
        assert [get_or_set(cache, key, default) for cache in caches] == [1] * 3
        assert [cache.get(key) for cache in caches] == [1] * 3
    assert f'Cache "django.{label}" has a value that is unreadable' in caplog.text

"""Reads of Django's cache do not wait for a `get_or_set`, wherever the key's owner is."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import django_site  # noqa: F401
import pytest
from workers import until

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


@pytest.mark.parametrize("key", KEYS[:6])
def test_the_function_may_use_its_own_key(caches, key):
    cache = caches[0]
    assert cache.get_or_set(key, lambda: cache.get(key, 4) + len(cache.get_many([key]))) == 4
    cache.delete(key)
    assert asyncio.run(cache.aget_or_set(key, lambda: cache.aget(key, 5))) == 5
    cache.delete(key)
    assert cache.get_or_set(key, lambda: not cache.touch(key) and cache.add(key, 6) and cache.get(key)) == 6

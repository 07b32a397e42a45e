"""What a user of django-redis relies on. Its own tests run by scripts/suites.sh."""

import asyncio
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import django_site  # noqa: F401
import pytest
from redis.exceptions import LockError, LockNotOwnedError
from rig import until

import peerage.testing
from peerage.integrations.django import PeerageCache

LOCKER = """import sys
from django.conf import settings
settings.configure(CACHES={"default": {"BACKEND": "peerage.integrations.django.PeerageCache"}})
from django.core.cache import cache
lock = cache.lock("job")
for line in sys.stdin:
    print(eval(line), flush=True)
"""


@pytest.fixture
def cache():
    peerage.testing.clean()
    return PeerageCache("", {})


@pytest.mark.parametrize(
    "location",
    [
        "redis://:hunter2@host/{}",
        "rediss://me:a@b/c?hunter2@host/{}",
        "unix:///socket?password=a@b&hunter2&db={}",
        "redis://:hunter2@one/0,redis://:hunter2@two/{}",
        ":hunter2@host:6379:{}",
    ],
)
def test_a_location_keeps_databases_apart_without_its_password(cache, location):
    first, second = (PeerageCache(location.format(number), {}) for number in (1, 2))
    first.set("k", 1)
    assert second.get("k") is None and b"hunter2" not in first._cache.key("k")
    assert PeerageCache(location.format(1).replace("hunter2", "rotated"), {}).get("k") == 1


def test_connection_options_get_one_notice(cache, caplog):
    for _ in range(3):
        PeerageCache(["redis://primary", "redis://replica"], {"OPTIONS": {"PASSWORD": "hunter2", "SOCKET_TIMEOUT": 5}})
    assert caplog.text.count("PASSWORD, SOCKET_TIMEOUT") == 1 and "hunter2" not in caplog.text


@pytest.mark.parametrize("params", [{}, {"KEY_FUNCTION": lambda key, prefix, version: f"{prefix}#{key}#{version}"}])
def test_patterns_respect_prefix_and_version(cache, params):
    ours, theirs = (PeerageCache("", params | {"KEY_PREFIX": prefix}) for prefix in ("a:*", "a:b"))
    ours.set("x:1", 1)
    ours.set("x:2", 2, version=2)
    theirs.set("x:3", 3)
    assert ours.keys("x*") == ["x:1"] and ours.delete_pattern("*") == 1
    assert ours.keys("*", version=2) == ["x:2"] and ours.delete_pattern("*", prefix="a:b") == 1


def test_expiry(cache):
    cache.set("k", 1, None)
    assert (cache.ttl("k"), cache.persist("k"), cache.ttl("none"), cache.expire("none", 5)) == (None, False, 0, False)
    assert cache.expire("k", timedelta(hours=1)) and cache.incr_version("k") == 2
    assert 3500 < cache.ttl("k", 2) <= 3600
    assert cache.persist("k", 2) and cache.pttl("k", 2) is None


def test_conditional_sets(cache):
    assert cache.set("k", 1, xx=True) is False and cache.set("k", 2, nx=True) is True
    assert cache.set("k", 3, None, xx=True) is True and cache.set("k", 4, nx=True) is False
    assert (cache.get("k"), cache.ttl("k"), cache.delete_many(["k", "none"])) == (3, None, 1)
    assert cache.set("k", 1) and cache.set("k", 2, 0, xx=True) and "k" not in cache


def test_floats_add_up_over_workers_and_keep_their_expiry(cache, base_port):
    with peerage.testing.fleet(3, port=base_port, port_range=8, timeout=5) as nodes, ThreadPoolExecutor(3) as pool:
        backends = [PeerageCache("", {}) for _ in nodes]
        for backend, node in zip(backends, nodes, strict=True):
            backend._cache = node.cache("django", copies=False, pickle=True)
        backends[0].set("k", 0, 400 * 86400)
        sums = pool.map(lambda backend: backend.incr("k", 0.5), backends * 50)
        assert sorted(sums) == [number / 2 for number in range(1, 151)]
        assert asyncio.run(backends[0].aincr("k")) == 76
        assert [round(backend.ttl("k") / 86400) for backend in backends] == [400] * 3


def test_incr_needs_a_number(cache):
    with pytest.raises(ValueError, match="no key"):
        cache.incr("k", 0.5)
    assert cache.incr("k", 0.5, ignore_key_check=True) == 0.5
    cache.set("k", "text")
    with pytest.raises(TypeError, match="must be a number"):
        cache.incr("k")


def test_a_lock_excludes_threads_and_leaves_a_value_of_its_name(cache):
    def count(_):
        with cache.lock("k"):
            cache.set("k", cache.get("k") + 1)

    cache.set("k", 0)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(count, range(20)))
    assert cache.get("k") == 20


def test_a_lock_ends_with_its_timeout(cache):
    slow = cache.lock("job", timeout=600)
    assert slow.acquire() and slow.extend(600) and cache.ttl("job") > 600
    with pytest.raises(LockError), cache.lock("job", blocking_timeout=0.01):
        pass
    slow.extend(1, replace_ttl=True)
    with cache.lock("job") as successor:
        with pytest.raises(LockNotOwnedError):
            slow.release()
        assert successor.owned() and slow.locked() and not slow.owned()
    assert not slow.locked()


@pytest.mark.parametrize("arbiter", [None, "host"])
def test_a_lock_passes_between_workers_also_from_a_dead_one(spawn, peer_env, arbiter):
    def run(process, code):
        print(code, file=process.stdin, flush=True)
        return process.stdout.readline().strip()

    first, second = (
        spawn(
            [sys.executable, "-c", LOCKER],
            env=peer_env(PEER_ARBITER=arbiter),
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=None,
        )
        for _ in range(2)
    )
    assert run(first, "lock.acquire()") == "True"
    until(lambda: run(second, "lock.locked()") == "True")
    assert run(second, "lock.acquire(blocking=False)") == "False"
    assert run(first, "lock.release()") == "None"
    assert run(second, "lock.acquire()") == "True"
    second.kill()
    assert run(first, "lock.acquire()") == "True"


def test_delete_takes_a_prefix(cache):
    PeerageCache("", {"KEY_PREFIX": "shop"}).set("k", 1)
    assert not cache.delete("k") and cache.delete("k", prefix="shop")


@pytest.mark.filterwarnings("error::django.core.cache.CacheKeyWarning")
def test_keys_that_redis_took_get_no_warning(cache):
    moved, values = PeerageCache("redis://host/1", {}), {"search:red shoes": 1, "x" * 300: 2}
    moved.set_many(values)
    assert {key: moved.get(key) for key in values} == values


@pytest.mark.parametrize(
    "delete",
    [
        lambda cache: cache.delete("job"),
        lambda cache: cache.delete_many(iter(["job"])),
        lambda cache: cache.clear(),
        lambda cache: cache.delete_pattern("j*"),
        lambda cache: asyncio.run(cache.adelete("job")),
        lambda cache: asyncio.run(cache.adelete_many(["job"])),
        lambda cache: asyncio.run(cache.aclear()),
    ],
)
def test_deleting_its_key_frees_a_lock_that_this_process_left(cache, delete):
    left = cache.lock("job", timeout=600)
    assert left.acquire()
    delete(PeerageCache("another", {}))
    cache.delete_pattern("x*")
    assert left.owned()
    delete(cache)
    with cache.lock("job", blocking=False) as guarding:
        with pytest.raises(LockNotOwnedError):
            left.release()
        delete(cache)
        assert guarding.owned()


def test_the_expiry_of_its_key_is_that_of_a_lock(cache):
    lock = cache.lock("job", timeout=600)
    assert lock.acquire() and cache.expire("job", 6000) and lock.extend(1)
    assert cache.ttl("job") > 5000
    assert cache.expire("job", 0) and not lock.owned()
    with cache.lock("job", blocking_timeout=60) as second:
        assert second.owned()

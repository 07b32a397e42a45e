"""Values, TTLs, sets and deletes in one process. The peer layer is off, which is the default."""

import asyncio
import concurrent.futures
import gc
import resource
import sys
import threading
import time
import weakref

import pytest

import peerage
from rig.workers import until_waiting

pytestmark = pytest.mark.quick




# -- values -----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "value",
    [b"", b"\0" * 5000, "", "ü🐟" * 1000, None, True, 0, 10**30, 1.5, [], {}, [1, [2, {"a": None}]],
     {"日本": ["x", 1.5]}],
    ids=lambda v: repr(v)[:20],
)  # fmt: skip
def test_values_come_back_as_they_are(cache, value):
    calls = []

    def loader():
        calls.append(1)
        return value

    for _ in range(3):
        got = cache.get_or_load("k", loader)
        assert got == value and type(got) is type(value)
    assert len(calls) == 1
    assert cache.get("k", "absent") == value
    cache.set("s", value)
    assert cache.get("s", "absent") == value


def test_large_bytes_are_stored_without_a_copy(cache):
    """A hit returns the object of the loader."""
    value = bytes(100_000)
    assert cache.get_or_load("k", lambda: value) is value
    assert cache.get("k") is value
    held = cache.get("k")
    cache.delete("k")
    assert held is value


def test_hits_are_right_for_more_keys_than_the_fast_table_holds(cache):
    """The table has 512 keys. All others take the usual way, and so do equal keys that are other objects."""
    values = {f"k{n}": bytes([n % 256]) * 2048 for n in range(2000)}
    for key, value in values.items():
        cache.set(key, value)
    for some in (list(values)[:64], list(values), list(values)[::-1], list(values)[:64]):
        for _ in range(3):
            assert all(cache.get(key) is values[key] for key in some)
            assert all(cache.get("".join(key)) is values[key] for key in some)
    changed = {key: value + b"!" for key, value in values.items()}
    for key, value in changed.items():
        cache.set(key, value)
        assert cache.get(key) is value
    cache.delete("k7")
    assert cache.get("k7") is None and cache.get("k8") is changed["k8"]


def test_a_deleted_bytes_object_is_released_by_the_next_call(cache, peers):

    class Big(bytes):
        """An object of a subclass could change, so it can't be stored without a copy."""



    value = b"x" * 50_000
    before = sys.getrefcount(value)
    cache.set("k", value)
    assert sys.getrefcount(value) > before
    cache.delete("k")
    cache.get("other")
    assert sys.getrefcount(value) == before
    cache.set("k", Big(value))
    assert cache.get("k") == value and type(cache.get("k")) is bytes


def test_a_set_without_free_descriptors_keeps_no_value(cache):
    value = b"x" * 50_000
    before = sys.getrefcount(value)
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
    try:
        with pytest.raises(peerage.SystemCallError):
            cache.set("k", value)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    cache.get("other")
    assert sys.getrefcount(value) == before


def test_changing_a_returned_object_does_not_change_the_cache(cache):
    """Every hit decodes anew; the function's own caller gets what it returned."""
    made = {"a": [1, 2]}
    assert cache.get_or_load("k", lambda: made) is made
    made["a"].append("later")
    hit = cache.get_or_load("k", lambda: 1 / 0)
    assert hit == {"a": [1, 2]}
    hit["a"].append("mine")
    assert cache.get_or_load("k", lambda: 1 / 0) == {"a": [1, 2]}



def test_pickle_is_used_only_if_the_cache_or_function_asks_for_it(peers):
    plain, pickled = peers.cache("p1", ttl=60), peers.cache("p2", ttl=60, pickle=True)
    with pytest.raises(TypeError):
        plain.set("k", 1j)
    pickled.set("k", 1j)
    assert pickled.get("k") == 1j

    @plain.cached("{x}", name="f", pickle=True)
    def f(x):
        return complex(x)

    assert f(1) == f(1) == 1 + 0j


def test_none_is_cached_like_any_value(cache):
    calls = []
    for _ in range(3):
        assert cache.get_or_load("k", lambda: calls.append(1)) is None
    assert len(calls) == 1
    assert cache.get("k", "default") is None
    assert cache.get("absent", "default") == "default"


# -- TTL, set and delete -------------------------------------------------------------------------


def test_a_value_expires_after_its_ttl(peers):
    cache = peers.cache("short", ttl=0.15)
    calls = []

    def loader():
        calls.append(1)
        return len(calls)

    assert [cache.get_or_load("long", loader, ttl=60) for _ in range(3)] == [1, 1, 1]
    assert cache.get_or_load("k", loader) == 2
    time.sleep(0.25)
    assert cache.get("k") is None
    assert (cache.get_or_load("k", loader), cache.get("long")) == (3, 1)


def test_one_caller_renews_a_stale_value_and_the_others_get_it_at_once(peers):
    cache = peers.cache("stale", ttl=0.2, stale=30)
    calls, renewing, go = [], threading.Event(), threading.Event()

    def loader():
        calls.append(1)
        if len(calls) > 1:
            renewing.set()
            assert go.wait(5)
        return len(calls)

    assert cache.get_or_load("k", loader) == 1
    time.sleep(0.3)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        renewed = pool.submit(cache.get_or_load, "k", loader, ttl=60)
        assert renewing.wait(5)
        assert [cache.get_or_load("k", loader) for _ in range(3)] == [1, 1, 1]
        go.set()
        assert renewed.result(5) == 2
    assert cache.get_or_load("k", loader) == 2 and len(calls) == 2


def test_a_stale_value_is_better_than_an_error_which_the_log_has(peers, caplog):
    cache = peers.cache("stale", ttl=0.1, stale=30)
    assert cache.get_or_load("k", lambda: "old") == "old"
    time.sleep(0.2)
    assert [cache.get_or_load("k", lambda: 1 / 0) for _ in range(3)] == ["old"] * 3
    assert [record.exc_info[0] for record in caplog.records] == [ZeroDivisionError], "once a minute"
    with pytest.raises(ZeroDivisionError):
        cache.get_or_load("other", lambda: 1 / 0)


def test_a_stale_value_is_good_while_an_error_is_remembered(peers):
    cache = peers.cache("stale and negative", ttl=0.1, stale=60, negative_ttl=30)
    runs = []

    def loader():
        runs.append(1)
        if len(runs) > 1:
            raise ConnectionError
        return "old"

    assert cache.get_or_load("k", loader) == "old"
    time.sleep(0.2)
    assert [cache.get_or_load("k", loader) for _ in range(5)] == ["old"] * 5
    assert len(runs) == 2


def test_a_stale_value_is_renewed_on_an_event_loop(peers):
    cache = peers.cache("stale", ttl=0.2, stale=30)
    calls = []

    @cache.cached("{x}", name="f")
    async def f(x):
        calls.append(x)
        await asyncio.sleep(0.1)
        if len(calls) == 3:
            raise ValueError(x)
        return len(calls)

    async def main():
        assert await f(1) == 1
        await asyncio.sleep(0.3)
        renewed = asyncio.create_task(f(1))
        while len(calls) < 2:
            await asyncio.sleep(0)
        hit = await f.lookup(1)
        assert (hit.value, hit.stale) == (1, True)
        assert await renewed == 2
        await asyncio.sleep(0.3)
        assert await f(1) == 2, "its function fails, and the old value is better than an error"

    asyncio.run(main())
    assert len(calls) == 3


def test_refresh_loads_even_if_the_value_is_cached(cache):
    calls = []

    @cache.cached("{x}", name="f")
    def f(x):
        calls.append(x)
        return len(calls)

    assert (f(1), f(1), f.refresh(1), f(1)) == (1, 1, 2, 2)


def test_a_refreshed_result_that_is_not_kept_ends_the_old_one(cache):
    results = iter([1, peerage.Loaded(2, ttl=0), 3])
    f = cache.cached(lambda: next(results))
    assert (f(), f.refresh(), f()) == (1, 2, 3)


def test_a_load_may_return_related_entries_and_its_own_ttl(cache):
    @cache.cached("{x}", channel="{x}", name="page")
    def page(x):
        return peerage.Loaded({"x": x}, also={body.key(x): f"<{x}>", "raw": b"r"})

    @cache.cached("{x}", channel="{x}", name="body")
    def body(x):
        raise AssertionError("loaded, although it was stored with its page")

    assert page(1) == {"x": 1}
    assert body(1) == "<1>"
    assert cache.get("raw") == b"r"
    assert cache.get_or_load("short", lambda: peerage.Loaded("x", ttl=0.05)) == "x"
    assert cache.get_or_load("none", lambda: peerage.Loaded("x", ttl=0)) == "x"
    assert cache.get("none") is None
    time.sleep(0.1)
    assert cache.get("short") is None


def test_changing_one_key_drops_all_entries_of_the_same_load(cache):
    """The others may come from the same old page."""
    @cache.cached("{x}", channel="{x}", name="page")
    def page(x):
        return peerage.Loaded({"x": x}, also={f"raw{x}": b"r", f"rest{x}": b"rest"})

    for change in (lambda: cache.delete("raw1", channel="1"), lambda: page.invalidate(1),
                   lambda: cache.set("raw1", b"new", channel="1")):  # fmt: skip
        page(1)
        page(2)
        assert cache.get("rest1") == b"rest"
        change()
        assert cache.get("rest1") is None
        assert page.lookup(2).tier == "local"
    assert cache.get("raw1") == b"new"
    cache.set("more", b"m", channel="1")
    cache.delete("more", channel="1")
    assert cache.get("raw1") == b"new", "deleting one key has dropped another one"


def test_a_value_can_be_set_read_and_deleted(cache):
    assert cache.set("k", "v") == peerage.Report((), ())
    assert cache.get("k") == "v"
    cache.delete("k")
    assert cache.get("k") is None
    cache.set_many({"a": 1, "b": 2})
    assert cache.get_many(["a", "b", "c"]) == {"a": 1, "b": 2}
    cache.delete_many(["a", "b"])
    assert cache.get_many(["a", "b"]) == {}

    async def main():
        await cache.aset("k", [1])
        assert await cache.aget("k") == [1]
        await cache.adelete("k")
        assert await cache.aget("k", 5) == 5
        await cache.aset_many({"a": 1, "b": 2})
        assert await cache.aget_many(["a", "b", "c"]) == {"a": 1, "b": 2}
        await cache.adelete_many(["a"])
        assert await cache.aget_many(["a", "b"]) == {"b": 2}

    asyncio.run(main())


def test_invalidating_a_channel_drops_all_its_keys(cache, peers):
    other = peers.cache("other", ttl=60)
    cache.set("a", 1, channel="page")
    other.set("b", 2, channel="page")
    cache.set("c", 3, channel="elsewhere")
    cache.invalidate_channel("page")
    assert cache.get("a", channel="page") is None and other.get("b", channel="page") is None
    assert cache.get("c", channel="elsewhere") == 3


def test_a_load_that_began_before_a_delete_is_not_stored(cache):
    started, go = threading.Event(), threading.Event()

    def loader():
        started.set()
        go.wait(5)
        return "old"

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        asked = pool.submit(cache.get_or_load, "k", loader)
        assert started.wait(5)
        cache.delete("k")
        go.set()
        assert asked.result() == "old"
    assert cache.get("k") is None


def test_cache_info_counts_hits_and_loads(cache):
    calls = []

    @cache.cached("{x}", name="f")
    def f(x):
        calls.append(x)
        return x

    f(1), f(1), f(1)
    info = f.cache_info()
    assert (info.local, info.load, info.error) == (2, 1, 0)
    f.invalidate(1)
    f(1)
    assert calls == [1, 1]
    hit = f.lookup(1)
    assert (hit.value, hit.tier, hit.stale) == (1, "local", False) and hit.age_ms < 5000


# -- methods ------------------------------------------------------------------------------------------------


def test_static_methods_can_be_cached(cache):
    class Shop:
        @cache.cached
        @staticmethod
        def twice(item):
            return item * 2

        thrice = staticmethod(cache.cached(lambda item: item * 3))

    assert Shop.twice(2) == Shop().twice(2) == 4 and Shop.twice.key(2) == Shop().twice.key(2)
    assert Shop.thrice(2) == Shop().thrice(2) == 6


# -- the end -------------------------------------------------------------------------------------------------


def test_close_ends_all_waits_and_keeps_local_hits(cache, peers):
    """From then on every call runs its function, as without a cache. No request fails because its worker ends."""
    started, go = threading.Event(), threading.Event()

    def loader():
        started.set()
        go.wait(10)
        return "made"

    cache.set("there", 1)
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        pool.submit(cache.get_or_load, "k", loader)
        assert started.wait(5)
        waiter = pool.submit(cache.get_or_load, "k", loader)
        until_waiting([peers], 1)
        peers.close(0)
        go.set()
        assert waiter.result(5) == "made"
    assert cache.get("there") == 1
    assert cache.get("new") is None
    assert [cache.get_or_load("new", lambda n=n: n) for n in range(3)] == [0, 1, 2]
    with pytest.raises(peerage.ClosedError):
        cache.set("new", 1)
    peers.start()
    assert [cache.get_or_load("new", lambda n=n: n) for n in range(3)] == [0, 0, 0]


def test_a_dropped_peers_object_is_freed():
    peers = peerage.Peers()
    cache = peers.cache("c", ttl=60)
    cache.set("k", bytes(5000))
    gone = weakref.ref(peers._node)
    del peers, cache
    gc.collect()
    assert gone() is None


def test_explain_without_the_peer_layer(cache, peers):
    @cache.cached("{x}", channel="p-{x}", name="f")
    def f(x):
        return x

    before = peers.explain(f, 1)
    assert (before.key, before.channel, before.workers) == (f.key(1), b"p-1", ())
    f(1)
    after = peers.explain(f.key(1))
    assert [one.has for one in after.workers] == [True]
    assert before.would == after.would == "There are no other workers: each process answers for itself."
    assert peers.explain(cache.key("raw"), channel="x").channel == b"x"


@pytest.mark.parametrize("channel", [5, [1, 2], 1.5, object()])
def test_a_channel_must_be_text_or_bytes(channel):
    cache = peerage.Peers().cache("c", ttl=1)
    with pytest.raises(TypeError, match="a channel is str or bytes, not"):
        cache.set("k", b"v", channel=channel)
    with pytest.raises(TypeError, match="a channel is str or bytes, not"):
        cache.invalidate_channel(channel)


def test_an_empty_channel_cannot_be_invalidated():
    with pytest.raises(ValueError, match="the channel is empty"):
        peerage.Peers().cache("c", ttl=1).invalidate_channel("")


def test_repeated_hits_see_each_change_of_the_store(peers):
    cache = peers.cache("again", ttl=60)
    short = peers.cache("short", ttl=0.3)
    first, second = b"1" * 4000, b"2" * 4000
    cache.set("k", first)
    before = peers.stats()["hits_local"]
    assert all(cache.get("k") is first for _ in range(10))
    assert cache.get("".join(["k"])) is first
    assert peers.stats()["hits_local"] == before + 11
    cache.set("k", second)
    assert cache.get("k") is second and cache.get("k") is second
    cache.delete("k")
    assert cache.get("k") is None
    while not (short.get("k") is first and short.get("k") is first):    # again, if it expired in between
        short.set("k", first)
    time.sleep(0.4)
    assert short.get("k") is None


def test_hits_are_right_while_another_thread_changes_the_key(peers):
    cache = peers.cache("beside", ttl=60)
    values = [bytes([n]) * 3000 for n in range(8)]
    done = threading.Event()

    def change():
        for n in range(4000):
            cache.set("k", bytes([n % 8]) * 3000)
            if n % 3 == 0:
                cache.delete("k")
        done.set()

    thread = threading.Thread(target=change)
    thread.start()
    while not done.is_set():
        for _ in range(50):
            assert cache.get("k") in (None, *values)
    thread.join()
    cache.delete("k")
    assert cache.get("k") is None

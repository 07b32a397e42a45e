"""`clear` and `invalidate_tag`: what is dropped, and that no running load brings it back. First in one
process, then in a fleet that nodes join and leave meanwhile."""

import asyncio
import concurrent.futures
import os
import random
import threading
import time

import pytest
from rig import joined, until
from rig.redis_server import PROGRAM, RedisServer
from rig.workers import until_waiting

import peerage


def counted(cache, **options):
    """A function whose results count its runs."""
    runs = []

    @cache.cached("{user}/{page}", **options)
    def count(user, page=1):
        runs.append((user, page))
        return len(runs)

    return count


@pytest.mark.quick
def test_a_tag_drops_the_results_that_have_it(cache):
    count = counted(cache, tags=["user:{user}", "all"])
    assert [count("a"), count("a", 2), count("b")] == [1, 2, 3]
    assert cache.invalidate_tag("user:a") == peerage.Report((), ())
    assert [count("a"), count("a", 2), count("b")] == [4, 5, 3]
    cache.invalidate_tag("all")
    assert [count("b"), count("b")] == [6, 6]
    cache.invalidate_tag("user:")
    assert count("b") == 6


@pytest.mark.quick
def test_clear_drops_all_of_one_cache(peers):
    one, other = peers.cache("one"), peers.cache("other")
    count = counted(one)
    assert [count("a"), count("a")] == [1, 1]
    large = bytes(2000)
    for cache in one, other:
        cache.set("k", large)
        for _ in range(3):
            assert cache.get("k") is large      # by the way that remembers keys, too
    one.clear()
    assert (count("a"), one.get("k"), other.get("k")) == (2, None, large)
    one.set("k", 1)
    assert (count("a"), one.get("k")) == (2, 1)
    peers.cache("one", version=2).clear()
    assert one.get("k") == 1


@pytest.mark.quick
def test_values_and_single_results_have_tags_too(cache):
    cache.set("a", 1, tags=["x"])
    cache.set_many({"b": 2, "c": 3}, tags=(tag for tag in ["x", "y"]))
    loaded = peerage.Loaded(4, also={"e": 5, "f": peerage.Loaded(6, tags=["y"])}, tags=["z"])
    assert cache.get_or_load("d", lambda: loaded, channel="c") == 4
    assert cache.get_many(list("abcdef")) == {"a": 1, "b": 2, "c": 3, "d": 4, "e": 5, "f": 6}
    cache.invalidate_tag("y")
    assert cache.get_many(list("abcdef")) == {"a": 1, "d": 4, "e": 5}
    cache.invalidate_tag("z")
    assert cache.get_many(list("abcdef")) == {"a": 1}


@pytest.mark.quick
def test_wrong_tags_are_errors(cache):
    with pytest.raises(ValueError, match="at most 7 tags, not 8"):
        cache.set("a", 1, tags=list("abcdefgh"))
    with pytest.raises(TypeError, match="several tags, such as a list, not one str"):
        cache.set("a", 1, tags="user")
    with pytest.raises(TypeError, match="not one str"):
        cache.cached(tags="user:{user}")
    with pytest.raises(ValueError, match="no parameter 'id'"):
        counted(cache, tags=["user:{id}"])
    with pytest.raises(TypeError, match="a tag has a name, a str, not int"):
        cache.invalidate_tag(7)


@pytest.mark.quick
@pytest.mark.parametrize("tag", [True, False])
def test_a_running_load_does_not_bring_an_old_value_back(peers, cache, tag):
    """Its caller gets the value, and so do those who waited before. Nobody else does."""
    begun, go_on, runs = threading.Event(), threading.Event(), []

    @cache.cached(tags=["t"])
    def slow():
        runs.append(1)
        begun.set()
        go_on.wait(10)
        return len(runs)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        before = [pool.submit(slow)]
        assert begun.wait(10)
        before += [pool.submit(slow) for _ in range(2)]
        until_waiting([peers], 2)
        cache.invalidate_tag("t") if tag else cache.clear()
        after = [pool.submit(slow) for _ in range(3)]
        time.sleep(0.1)
        go_on.set()
        assert [f.result(10) for f in before] == [1, 1, 1]
        assert [f.result(10) for f in after] == [2, 2, 2]
    assert slow() == 2


@pytest.mark.quick
def test_an_event_loop_clears_too(cache):
    async def run():
        await cache.aset("a", 1, tags=["t"])
        await cache.aset("b", 2)
        await cache.ainvalidate_tag("t")
        assert await cache.aget_many(["a", "b"]) == {"b": 2}
        await cache.aclear()
        assert await cache.aget_many(["a", "b"]) == {}

    asyncio.run(run())


# -- in a fleet --------------------------------------------------------------------------------------


@pytest.fixture(params=["peers", "redis"])
def shared(request, ports, tmp_path):
    """The environment of the nodes: without Redis and with it."""
    if request.param == "peers":
        yield {}
        return
    if PROGRAM is None:
        pytest.skip("no redis-server")
    server = RedisServer(ports.base + ports.count - 1, tmp_path)
    yield {"REDIS_URL": server.url}
    server.kill()


def test_nothing_from_before_comes_back(fleet, worker, shared, tmp_path):
    """A file has a number, and all nodes ask for it all the time. After the number has changed and the
    cache was cleared, or the tag dropped, nobody who asks gets an old number. Meanwhile two nodes join, which are
    asked at once, and another one leaves."""
    shared = shared | {"PEER_TIMEOUT": 5}       # a stalled node would be `unreached`
    workers, chance = fleet(4, **shared), random.Random(3)
    file, sure, over = tmp_path / "number", [0], threading.Event()
    file.write_text("0")
    asked = [0] * 3

    def ask(seed):
        rng = random.Random(seed)
        while not over.is_set():
            one, key, least = rng.choice(workers), rng.randrange(5), sure[0]
            try:
                found = one("number_in", str(file), key, rng.choice([0, 0.02, 0.1]))
            except (OSError, EOFError, ValueError):
                assert one not in workers       # it has left
                continue
            assert found >= least, f"{found} from {one.log.name}, after {least} was acknowledged"
            asked[seed] += 1

    with concurrent.futures.ThreadPoolExecutor() as pool:
        asking = [pool.submit(ask, seed) for seed in range(len(asked))]
        try:
            for number in range(1, 81):
                new = tmp_path / "new"
                new.write_text(str(number))
                os.replace(new, file)
                report = chance.choice(workers)("clear", number % 2 and f"file:{file}")
                if not report["unreached"]:
                    sure[0] = number
                if number in (20, 40):
                    workers.append(worker(**shared))        # its first question joins it
                if number == 60:
                    leaving = workers.pop(0)
                    gone = leaving.ask("aclose")
                time.sleep(0.03)
                until(lambda least=number // 7: min(asked) >= least or any(one.done() for one in asking))
            gone.result(20)
        finally:
            over.set()
        for one in asking:
            one.result(30)
    joined(workers)
    assert sure[0] > 70 and min(asked) > 10, (sure, asked)


def test_a_clear_resets_what_is_counted(fleet):
    """Whichever node owns the key, counts, or clears."""
    workers = fleet(3)
    for number in range(12):
        one, other, key = workers[number % 3], workers[number // 3 % 3], f"n{number % 4}"
        assert [one("incr", key), other("incr", key)] == [1, 2]
        other("clear", None)
        assert [worker("get", key) for worker in workers] == [None] * 3

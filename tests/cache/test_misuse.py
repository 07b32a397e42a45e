"""Mistakes of an application, such as loaders that never end, wrong arguments, and closed event loops. No
caller may hang, and the errors are clear."""

import asyncio
import decimal
import fractions
import math
import os
import subprocess
import sys
import threading
import time

import pytest

import peerage
from peerage import testing
from rig import Failed, a_key_of, until


LONE = "x\udcff"         # Python reads bytes that are not UTF-8 as such text
ITSELF: list = []
ITSELF.append(ITSELF)


def one(x):
    return b"v"


@pytest.fixture
def peers():
    made = peerage.Peers()
    yield made
    made.close(drain=0)


@pytest.fixture
def cache(peers):
    return peers.cache("breakers", ttl=60, load_timeout=0.3)


def without_hanging(call):
    """Run call() in a thread. Returns its result or exception; fails if it hangs."""
    out = []

    def work():
        try:
            out.append(call())
        except BaseException as error:
            out.append(error)

    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    thread.join(60)
    assert out, "it hangs"
    return out[0]


# -- loaders that never end ----------------------------------------------------------------


hung_runs: list = []


async def hung(x):
    hung_runs.append("began")
    try:
        await asyncio.sleep(60)
    except asyncio.CancelledError:
        hung_runs.append("cancelled")
        raise


def test_a_function_at_the_owner_that_is_out_of_time_is_cancelled_and_not_run_again(cache):
    function = cache.cached("{x}", at_owner=True)(hung)

    async def main():
        return await asyncio.gather(*(function("k") for _ in range(5)), return_exceptions=True)

    hung_runs.clear()
    answers = without_hanging(lambda: asyncio.run(main()))
    assert [type(a) for a in answers] == [peerage.LoadTimeout] * 5
    assert hung_runs == ["began", "cancelled"]


def test_a_sync_loader_that_takes_too_long_still_answers_its_caller(cache):
    assert cache.get_or_load("k", lambda: time.sleep(0.6) or b"v") == b"v"


def test_an_async_loader_that_hangs_on_every_node_ends_with_an_error(fleet):
    """The owner, the backup and the caller itself each try once."""
    workers = fleet(3, PEER_LOAD_TIMEOUT="0.5")
    with pytest.raises(Exception, match="LoadTimeout"):
        workers[0]("alookup", "avalue", "hung", 0, 60.0)
    loads = sum(w("loaded").get("hung", 0) for w in workers)
    assert loads <= 3


# -- loaders that exit or are cancelled ---------------------------------------------------------


@pytest.mark.parametrize("error", [asyncio.CancelledError, GeneratorExit])
def test_a_cancelled_loader_is_not_run_again_for_the_same_caller(cache, error):
    loads = []

    async def ends():
        loads.append(1)
        raise error

    async def main():
        await cache.aget_or_load("k", ends)

    said = without_hanging(lambda: asyncio.run(main()))
    assert type(said) is error
    assert len(loads) == 1


def test_a_key_can_be_loaded_after_its_loader_ended_the_event_loop(peers):
    cache = peers.cache("exits", ttl=60, load_timeout=3600)     # so a lost load would hang

    async def leaves():
        raise SystemExit(3)

    async def main():
        await cache.aget_or_load("k", leaves)

    with pytest.raises(SystemExit):
        asyncio.run(main())
    assert without_hanging(lambda: cache.get_or_load("k", lambda: b"v")) == b"v"


@pytest.mark.parametrize("function", ["exits", "aexits"])
def test_a_loader_that_exits_does_not_end_the_owner(fleet, function):
    """Otherwise one bad key could end one owner after the other."""
    workers = fleet(3, PEER_TIMEOUT=5)
    owner, caller = workers[:2]
    key = a_key_of(owner)
    with pytest.raises(Failed) as caught:
        caller("alookup" if function == "aexits" else "lookup", function, key)
    assert caught.value.said["error"] == "RemoteLoadError"
    assert caught.value.said["type_name"] == "builtins.SystemExit"
    assert f"no {key}" in caught.value.said["text"]
    assert [w("loaded").get(key, 0) for w in workers] == [1, 0, 0], "another node has tried it too"
    good = a_key_of(owner, "good")
    assert f"{good} by {owner.pid}" in caller("alookup", "avalue", good)["value"], "the event loop has ended"


def test_a_callback_that_exits_keeps_no_news_from_the_others():
    counts = []
    with testing.fleet(3, timeout=10) as (one, two, three):
        one.on_members(lambda _: sys.exit())
        one.on_members(lambda members: counts.append(len(members)))
        for left, leaves in ((2, two), (1, three)):
            leaves.close(0)
            until(lambda left=left: left in counts)


STOPPED = """
import asyncio, signal, sys, threading, peerage
signal.signal(signal.SIGTERM, lambda *_: sys.exit(7))
cache = peerage.Peers().cache("c", ttl=60)

@cache.cached("{x}", name="f", at_owner=True)
async def f(x):
    signal.raise_signal(getattr(signal, sys.argv[1]))
    await asyncio.sleep(5)

async def main():
    waits = asyncio.ensure_future(f("k"))
    await asyncio.sleep(5)
    print("went on", flush=True)

asyncio.run(main())
"""


@pytest.mark.parametrize("name, status", [("SIGTERM", 7), ("SIGINT", -2)])
def test_a_signal_during_a_load_stops_the_process(name, status):
    """The exception of its handler is not taken for an error of the loader."""
    ended = subprocess.run(
        [sys.executable, "-c", STOPPED, name], timeout=30, text=True, stdout=subprocess.PIPE
    )
    assert ended.returncode == status
    assert "went on" not in ended.stdout and "RemoteLoadError" not in ended.stdout



def test_an_error_made_with_a_number_reaches_its_caller(peers):
    cache = peers.cache("errors", ttl=60, load_timeout=3600)    # so a lost load would hang

    def raises():
        raise peerage.RemoteLoadError(404)

    with pytest.raises(peerage.RemoteLoadError):
        cache.get_or_load("k", raises)
    assert without_hanging(lambda: cache.get_or_load("k", lambda: b"v")) == b"v"


# -- wrong arguments -------------------------------------------------------------------------------


@pytest.mark.parametrize("call, error, said", [
    (lambda c, p: c.set("k", b"v", ttl="soon"), ValueError, "ttl: seconds, or a text such as .*, not 'soon'"),
    (lambda c, p: p.cache("other", ttl="soon"), ValueError, "ttl: seconds, or .* not 'soon'"),
    (lambda c, p: p.cache("other", ttl=-1), ValueError, "ttl: seconds, .* not -1"),
    (lambda c, p: p.close("soon"), ValueError, "drain: seconds, or .* not 'soon'"),
    (lambda c, p: c.get_or_load("k", 5), TypeError, "a loader is a function .*, not int"),
    (lambda c, p: c.get_many("abc"), TypeError, "several keys, .* not one str"),
    (lambda c, p: c.delete_many(b"abc"), TypeError, "several keys, .* not one bytes"),
    (lambda c, p: p.owner(5), TypeError, "a channel is str or bytes, not int"),
    (lambda c, p: p.owner(None), TypeError, "a channel is str or bytes, not NoneType"),
    (lambda c, p: c.invalidate_channel(None), TypeError, "a channel is str or bytes, not NoneType"),
    (lambda c, p: c.set("k", LONE), TypeError, "type str can't be shared .* lone surrogates"),
    (lambda c, p: c.set("k", [LONE]), TypeError, "type str can't be shared .* lone surrogates"),
    (lambda c, p: c.set("k", ITSELF), TypeError, "type list can't be shared .* contains itself"),
    (lambda c, p: c.set("k", {"a": [ITSELF]}), TypeError, "can't be shared .* contains itself"),
    (lambda c, p: c.set("k", p), TypeError, "type Peers can't be shared .* or pickle=True"),
    (lambda c, p: c.set_many("x"), TypeError, "several values: .* such as a dict, not str"),
    (lambda c, p: c.set_many([1]), TypeError, "several values: .* such as a dict, not list"),
    (lambda c, p: c.get_many(5), TypeError, "several keys, such as a list, not one int"),
    (lambda c, p: c.set("k", 1, stale=[]), TypeError, "stale: seconds, a timedelta .*, not list"),
    (lambda c, p: c.set("k", 1, ttl=None, stale=5), ValueError, "stale needs a ttl"),
    (lambda c, p: c.touch("k", None, stale=5), ValueError, "stale needs a ttl"),
    (lambda c, p: c.set("k", 1, ttl=math.nan), ValueError, "ttl: seconds, not NaN"),
    (lambda c, p: peerage.Loaded(1, also=[1]), TypeError, "also: keys .* such as a dict, not list"),
    (lambda c, p: peerage.Loaded(1, also=dict.fromkeys(range(256))), ValueError, "also: at most 255"),
    (lambda c, p: peerage.Loaded(1, ttl="soon"), ValueError, "ttl: seconds, or .* not 'soon'"),
    (lambda c, p: peerage.Loaded(1, stale=[]), TypeError, "stale: seconds, a timedelta .*, not list"),
    (lambda c, p: c.get_or_load("k", bytes, ttl="soon"), ValueError, "ttl: seconds, or .* not 'soon'"),
    (lambda c, p: p.cache("other", jitter=None), TypeError, "jitter: .* not NoneType"),
    (lambda c, p: p.cache("other", stale=None), TypeError, "stale: .* not NoneType"),
    (lambda c, p: p.cache("other", early="soon"), ValueError, "early: .* not 'soon'"),
    (lambda c, p: p.cache("other", negative_ttl=None), TypeError, "negative_ttl: .* NoneType"),
    (lambda c, p: p.cache("other", early=-1), ValueError, "early: seconds, not negative, not -1"),
    (lambda c, p: p.cache("other", stale=5), ValueError, "jitter, early and stale need a ttl"),
    (lambda c, p: p.cache("other", ttl=5, early=5), ValueError, "early are parts of the ttl, .* less than it"),
    (lambda c, p: c.get_or_load("k", bytes, early=5), ValueError, "early needs a decorated function"),
    (lambda c, p: p.cache("other", timeout=0), ValueError, "timeout: seconds, more than 0, .* 0"),
    (lambda c, p: p.cache("other", pickle=1), TypeError, "pickle: True or False, not int"),
    (lambda c, p: p.cache("b", ttl=9, jitter=1).cached("{x}", ttl="soon"), ValueError, "ttl: .* 'soon'"),
    (lambda c, p: p.cache("other", tll=5), TypeError, "there is no option 'tll'"),
    (lambda c, p: p.cache("other", version=1.5), TypeError, "version: a number or a text, not float"),
    (lambda c, p: p.cache("n" * 256), ValueError, "a cache has a name of at most 255 bytes: 'nnn"),
    (lambda c, p: p.cache([]), TypeError, "a cache has a name, a str, not list"),
    (lambda c, p: p.cache(""), ValueError, "a cache needs a name, not an empty one"),
    (lambda c, p: c.cached("{x}", name=5)(one), TypeError, "a function has a name, a str, not int"),
    (lambda c, p: c.cached("{x}", ignore=5), TypeError, "several parameters to ignore, .* one int"),
    (lambda c, p: c.cached("{x}")(5), TypeError, r"cached\(\) decorates a function, not int"),
    (lambda c, p: c.cached("{x}")(one)(ITSELF), TypeError, "'x' can't be part of a key: a list contains itself"),
    (lambda c, p: p.on_members(asyncio.sleep), TypeError, "the callback is async"),
    (lambda c, p: p.on_members(5), TypeError, "a callback is a function .*, not int"),
    (lambda c, p: c.cached("{x", name="long" * 25_000)(one), ValueError, "a name of at most 255 bytes: 'longl"),
    (lambda c, p: c.cached("{" + "\n" * 100_000)(one), ValueError, r"key '{\\n"),
    (lambda c, p: c.cached("{x}")(one)("a", **{"\n" * 99: 1}), TypeError, r"keyword argument '\\n"),
    (lambda c, p: peerage.Peers(**{"p" * 100_000: 1}), TypeError, "unexpected setting 'p"),
])  # fmt: skip
def test_an_error_names_the_wrong_value_and_what_is_allowed(peers, call, error, said):
    cache = peers.cache("misused", ttl=60)
    cache.set("kept", b"v")
    with pytest.raises(error, match=said) as caught:
        call(cache, peers)
    assert type(caught.value) is error
    assert "\n" not in str(caught.value) and len(str(caught.value)) < 300
    assert cache.get("kept") == b"v"


@pytest.mark.parametrize("drain", [math.inf, math.nan, -1, 10**400, "x", None, True], ids=repr)
def test_close_with_a_wrong_drain_time_closes_nothing(peers, drain):
    cache = peers.cache("open", ttl=60)
    cache.set("kept", b"v")
    with pytest.raises((TypeError, ValueError), match="drain: seconds, "):
        peers.close(drain)
    with pytest.raises((TypeError, ValueError), match="drain: seconds, "):
        asyncio.run(peers.aclose(drain))
    assert cache.get_or_load("new", lambda: b"made") == b"made", "the cache is closed"
    assert cache.get("kept") == b"v"


@pytest.mark.parametrize("channel", ["", b"", None], ids=repr)
def test_an_empty_channel_means_no_channel(peers, channel):
    cache = peers.cache("judged", ttl=60)
    cache.set("here", b"v", channel=channel)
    for key in ("here", "there"):
        assert cache.get_or_load(key, lambda: b"v", channel=channel) == b"v"
        assert asyncio.run(_awaited(cache.aget(key, channel=channel))) == b"v"
    assert cache.get("nowhere", channel=channel) is None
    assert cache.cached("{x}", channel="{x}")(one)("") == b"v"
    with pytest.raises(ValueError, match="the channel is empty"):
        cache.invalidate_channel(b"")


async def _awaited(answer):
    return await answer


# -- event loops ----------------------------------------------------------------------------------


def test_a_sync_call_for_a_key_that_its_own_loop_loads_does_not_wait(peers):
    """It blocks the loop, so the load could never end."""
    cache = peers.cache("itself", ttl=60, load_timeout=3600)
    begun = threading.Event()

    async def slow():
        begun.set()
        await asyncio.sleep(0.3)
        return b"v"

    async def main():
        load = asyncio.ensure_future(cache.aget_or_load("k", slow))
        while not begun.is_set():
            await asyncio.sleep(0)
        assert cache.get("k") is None
        assert cache.get_or_load("k", lambda: b"own") == b"own"
        assert await load == b"v"
        assert cache.get_or_load("k", lambda: b"own") == b"v", "a local hit is fine"

    assert without_hanging(lambda: asyncio.run(main())) is None




def test_a_thread_that_waits_for_a_loop_runs_its_own_function_once_the_loop_is_gone(cache):
    async def never():
        await asyncio.sleep(60)

    async def begin():
        task = asyncio.ensure_future(cache.aget_or_load("k", never, load_timeout=3600))
        task._log_destroy_pending = False
        await asyncio.sleep(0.05)

    loop = asyncio.new_event_loop()
    loop.run_until_complete(begin())     # stops with the task unfinished
    threading.Timer(0.2, loop.close).start()
    del loop
    assert without_hanging(lambda: cache.get_or_load("k", lambda: b"own", load_timeout=3600)) == b"own"


async def as_value():
    return b"v"


# -- times -----------------------------------------------------------------------------------------


def test_an_infinite_ttl_is_allowed(peers, cache):
    forever = peers.cache("forever", ttl=math.inf, stale=math.inf)
    assert forever.get_or_load("k", lambda: b"v") == b"v"
    assert forever.get("k") == b"v"
    cache.set("k", b"v", ttl=math.inf)
    assert cache.get("k") == b"v"
    assert cache.get_or_load("l", lambda: peerage.Loaded(b"v", ttl=1e306)) == b"v"
    assert cache.get("l") == b"v"


@pytest.mark.parametrize("ttl", [10**400, decimal.Decimal(60), fractions.Fraction(60)], ids=repr)
def test_a_ttl_may_be_any_kind_of_number(peers, ttl):
    cache = peers.cache("numbers", ttl=ttl, jitter=decimal.Decimal("0.5"))
    cache.set("k", b"v")
    cache.set("l", b"v", ttl=ttl)
    assert cache.get("k") == cache.get("l") == cache.cached("{x}", ttl=ttl)(one)("a") == b"v"


@pytest.mark.parametrize(
    "wrong",
    [{"ttl": math.nan}, {"stale": math.nan}, {"jitter": math.nan}, {"negative_ttl": math.nan},
     {"load_timeout": 0}, {"load_timeout": math.nan}, {"timeout": 0}, {"timeout": -1}],
    ids=str,
)  # fmt: skip
def test_a_wrong_time_is_refused(peers, wrong):
    with pytest.raises(ValueError):
        peers.cache("wrong", **{"ttl": 60, **wrong})


def test_a_ttl_of_nan_is_refused(cache):
    with pytest.raises(ValueError):
        cache.set("k", b"v", ttl=math.nan)


# -- no descriptors left -----------------------------------------------------------------------

FULL = """
import errno
import os, resource, sys, threading
import peerage

peers = peerage.Peers.from_env()
cache = peers.cache("full", ttl=60)
spare = int(sys.argv[1])
resource.setrlimit(resource.RLIMIT_NOFILE, (40, 40))


def use_up():
    files = []
    try:
        while True:
            files.append(open(os.devnull))
    except OSError:
        return files


if spare < 0:
    peers.start()
files = use_up()
for _ in range(spare):
    files.pop().close()
failed = []


def ask(key):
    try:
        assert cache.get_or_load(key, lambda: key) == key
    except Exception as error:
        failed.append(f"{error} {type(error).__name__}.{errno.errorcode.get(error.errno)}")


threads = [threading.Thread(target=ask, args=(f"k{i}",)) for i in range(8)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
files.clear()
assert cache.get_or_load("later", lambda: "v") == "v"
assert cache.get("later") == "v"
print(sorted(set(failed)))
peers.close()
"""


def run_full(peer_env, spare):
    return subprocess.run(
        [sys.executable, "-c", FULL, str(spare)], env=peer_env(PYTHONPATH=os.environ.get(
            "PYTHONPATH")), capture_output=True, text=True, timeout=30)  # fmt: skip


def test_a_node_that_runs_out_of_descriptors_still_answers(peer_env):
    """The node has started before. No question fails."""
    done = run_full(peer_env, -1)
    assert done.returncode == 0, done.stderr
    assert done.stdout.strip() == "[]"


@pytest.mark.parametrize("spare", range(6))
def test_a_start_without_free_descriptors_fails_with_a_clear_error(peer_env, spare):
    """This is tried with 0 to 5 free descriptors."""
    done = run_full(peer_env, spare)
    assert done.returncode == 0, done.stderr
    said = "Too many open files SystemCallError.EMFILE"
    assert done.stdout.strip() == "[]" or said in done.stdout, done

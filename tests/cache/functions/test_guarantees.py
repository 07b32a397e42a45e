"""Tests each guarantee of docs/concepts/guarantees.md, with an upstream whose runs the test finishes one by one."""

import asyncio
import contextlib
import itertools
import threading
import time
from concurrent.futures import Future
from pathlib import Path

import pytest
from rig import output_of, until

import peerage
import peerage.testing
from peerage import Loaded, LoadTimeout

SCRIPTS = Path(__file__).parents[3] / "scripts"  # a program that starts there can import rig
WAIT_S = 30
numbers = itertools.count()
upstreams = {}


class Upstream:
    """Gives the planned outcomes in turn. Any further run hangs until the test ends it."""

    def __init__(self):
        self.planned = []
        self.runs = []

    def begin(self):
        run = Future()
        if self.planned:
            run.set_result(self.planned.pop(0))
        self.runs.append(run)
        return run

    def end_all(self):
        self.planned += ["over"] * 1000
        for run in self.runs:
            if not run.done():
                run.set_result("over")


def given(outcome):
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


def fetch(name, page=0):
    return given(upstreams[name].begin().result())


async def afetch(name, page=0):
    return given(await asyncio.wrap_future(upstreams[name].begin()))


def in_thread(function, *arguments):
    outcome = Future()

    def call():
        try:
            outcome.set_result(function(*arguments))
        except Exception as error:
            outcome.set_exception(error)

    threading.Thread(target=call, daemon=True).start()
    return outcome


class Key(Upstream):
    """One key of a new cached function. The first node owns the key, and by default the last node makes the calls."""

    def __init__(self, nodes, loop=None, **options):
        super().__init__()
        self.nodes = nodes
        self.loop = loop
        names = (f"key{number}" for number in numbers)
        self.name = next(name for name in names if len(nodes) == 1 or nodes[0].owner(name).self)
        upstreams[self.name] = self
        options = {"ttl": "1h", "load_timeout": 3600, "name": self.name, "channel": "{name}", **options}
        self.functions = [node.cache().cached(**options)(afetch if loop else fetch) for node in nodes]

    def start(self, method="lookup", at=-1, page=0):
        function = getattr(self.functions[at], method)
        if self.loop:
            return asyncio.run_coroutine_threadsafe(function(self.name, page), self.loop)
        return in_thread(function, self.name, page)

    def call(self, *how, **where):
        return self.start(*how, **where).result(WAIT_S)

    def hang(self, *how, **where):
        """Start a call, wait until its run hangs in the upstream, and return the call and the run."""
        count = len(self.runs)
        call = self.start(*how, **where)
        until(lambda: len(self.runs) > count)
        return call, self.runs[count]

    def store(self, outcome, **where):
        self.planned.append(outcome)
        self.call(at=0, **where)

    def store_stale(self, **where):
        self.store(Loaded("old", ttl=0.01), **where)
        time.sleep(0.02)

    def values(self):
        return {self.call(at=at).value for at in range(len(self.nodes))}


def end(call, run, outcome):
    run.set_result(outcome)
    return call.exception(WAIT_S) or call.result()


@pytest.fixture(scope="module")
def three():
    with peerage.testing.fleet(3, timeout=2, backup=False) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def loop():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture
def stack(monkeypatch):
    monkeypatch.setattr("peerage._errors.errors._hidden", {})
    with contextlib.ExitStack() as stack:
        yield stack
        for upstream in upstreams.values():
            upstream.end_all()


@pytest.fixture(params=["alone-thread", "alone-task", "peers-thread", "peers-task"])
def new_key(request, stack, three, loop):
    nodes = three if "peers" in request.param else [stack.enter_context(peerage.Peers(timeout=2))]
    for node in nodes:  # so that the loop runs the node's async functions
        asyncio.run_coroutine_threadsafe(node.cache().aget("nothing"), loop).result(WAIT_S)
    return lambda **options: Key(nodes, loop if "task" in request.param else None, **options)


@pytest.mark.parametrize("outcome", [ConnectionError("down"), Loaded("unkept", ttl=0)])
def test_age_a_call_never_gets_the_outcome_of_its_predecessor(three, loop, stack, outcome):
    key = Key(three, loop)
    key.planned += [outcome] * 10

    async def retry():
        for _ in range(10):
            with contextlib.suppress(ConnectionError):
                await key.functions[-1](key.name)

    asyncio.run_coroutine_threadsafe(retry(), loop).result(WAIT_S)
    assert len(key.runs) == 10


@pytest.mark.parametrize("at_owner", [False, True])
@pytest.mark.parametrize("order", list(itertools.permutations(range(3))))
def test_order_overlapping_refreshes_leave_the_latest_result_and_nobody_waits(new_key, at_owner, order):
    key = new_key(at_owner=at_owner)
    key.store("old")
    outcomes = "first", "second", ConnectionError("down")
    refreshes = [key.hang("refresh", at=at) for at in (-1, 0, -1)]
    latest = "old"
    for at in order:
        assert key.values() == {latest}
        end(*refreshes[at], outcomes[at])
        if at < 2 and latest != "second":
            latest = outcomes[at]
    assert key.values() == {"second"}
    assert len(key.runs) == 4


def test_order_an_invalidation_outdates_an_overlapped_refresh_but_not_the_next_run(new_key):
    key = new_key()
    slow = key.hang("refresh")
    end(*key.hang("refresh"), ConnectionError("down"))
    key.functions[0].invalidate(key.name)
    later = key.hang()
    end(*slow, "before")
    end(*later, "after")
    assert key.values() == {"after"}


def test_order_redis_does_not_bring_back_what_a_refresh_has_removed(redis, stack):
    node = stack.enter_context(peerage.Peers(redis_url=redis.url, timeout=2))
    key = Key([node])
    key.store("old")
    key.planned += [Loaded("unkept", ttl=0), "new"]
    key.call("refresh")
    assert key.values() == {"new"}


def test_one_run_the_failure_of_a_late_run_does_not_cost_its_relief(new_key):
    key = new_key(load_timeout=0.3)
    late = key.hang()
    relief = key.hang()
    assert isinstance(end(*late, ConnectionError("timed out")), ConnectionError)
    end(*relief, "new")
    assert key.values() == {"new"}
    assert len(key.runs) == 2


def test_one_run_no_caller_waits_behind_a_hung_run_once_there_is_a_result(new_key):
    key = new_key(load_timeout=0.2)
    key.hang()
    key.store("new")
    assert key.values() == {"new"}
    assert len(key.runs) == 2


def test_shielding_a_failed_refresh_keeps_no_exception_beside_a_fresh_result(new_key):
    key = new_key(negative_ttl="1h")
    key.store("old")
    end(*key.hang("refresh"), ConnectionError("down"))
    assert key.values() == {"old"}


@pytest.mark.parametrize("at_owner", [False, True])
def test_shielding_simultaneous_refreshes_never_remove_the_result(new_key, at_owner):
    key = new_key(at_owner=at_owner)
    key.planned += range(1000)
    for _ in range(10):
        runs_before = len(key.runs)
        for refresh in [key.start("refresh", at=at % len(key.nodes)) for at in range(6)]:
            refresh.result(WAIT_S)
        hit = key.call()
        assert hit.tier != "load"
        assert hit.value >= runs_before


def test_shielding_a_busy_owner_answers_with_its_stale_result(stack):
    nodes = stack.enter_context(peerage.testing.fleet(2, timeout=2, load_threads=1))
    key = Key(nodes, at_owner=True, stale="1h")
    key.store_stale()
    key.hang(page=1)
    key.hang(page=2)
    assert nodes[1].stats()["asks_busy"]
    assert key.call().value == "old"


def test_shielding_a_dependent_result_whose_input_expires_during_its_run_stays_stale(stack):
    node = stack.enter_context(peerage.Peers())
    inner = Key([node])
    inner.planned += [Loaded("old", ttl=0.01), ConnectionError("down")]

    @node.cache(ttl="1h").cached(stale="1h", dependent=True)
    def outer():
        found = inner.functions[0](inner.name)
        time.sleep(0.03)
        return found

    outer()
    time.sleep(0.01)
    assert outer.lookup().stale


def test_flags_a_result_is_stale_during_negative_ttl(new_key):
    key = new_key(stale="1h", negative_ttl="1h")
    key.store_stale()
    key.planned.append(ConnectionError("down"))
    hits = [key.call(at=at) for at in (0, 0, -1, -1)]
    assert {(hit.value, hit.stale, hit.ttl_ms) for hit in hits} == {("old", True, 0)}
    assert len(key.runs) == 2


def test_flags_no_hit_outlives_its_ttl(stack):
    cache = stack.enter_context(peerage.Peers()).cache()
    for _ in range(100):
        cache.set("key", b"value", ttl=0.003)
        cache.get("key")
        time.sleep(0.003)
        assert cache.get("key") is None


def test_waiting_timeout_holds_with_a_full_pool_and_threads_stay_bounded(stack):
    key = Key([stack.enter_context(peerage.Peers(load_threads=2, timeout=0.05))], at_owner=True, timeout=0.5)
    calls = [key.start(page=page) for page in range(10)]
    assert {type(call.exception(WAIT_S)) for call in calls} == {LoadTimeout}
    assert len(key.runs) <= 4


@pytest.mark.parametrize("new_key", ["alone-task", "peers-task"], indirect=True)
def test_waiting_timeout_holds_for_an_async_call_that_the_owner_cannot_read_from_its_key(new_key):
    key = new_key(at_owner=True, timeout=0.3)
    call, run = key.hang(page="long" * 1000)
    assert isinstance(call.exception(WAIT_S), LoadTimeout)
    run.set_result("late")
    until(lambda: not key.start(page="long" * 1000).exception(WAIT_S))
    assert len(key.runs) == 1


def test_waiting_timeout_does_not_replace_the_exception_of_the_callers_own_run(stack):
    key = Key([stack.enter_context(peerage.Peers())], stale="1h", timeout=0.05)
    call, run = key.hang()
    key.hang("refresh")
    assert isinstance(end(call, run, ConnectionError()), ConnectionError)


def test_waiting_timeout_holds_for_a_greenlet():
    program = """
from gevent import monkey; monkey.patch_all()
import os, time, peerage

@peerage.Peers(load_threads=1, timeout=0.05).cache(ttl="1h").cached(name="page", at_owner=True, timeout=0.3)
def page(number):
    time.sleep(3600)

for number in range(2):  # the first run fills the pool
    try:
        page(number)
    except peerage.LoadTimeout:
        print("left", flush=True)
os._exit(0)
"""
    pytest.importorskip("gevent")
    assert output_of("-c", program, cwd=SCRIPTS).split() == ["left", "left"]


@pytest.mark.parametrize("at_owner, method", [(False, "lookup"), (False, "refresh"), (True, "lookup")])
def test_recovery_a_hung_run_does_not_keep_a_stale_result_for_good(new_key, at_owner, method):
    key = new_key(stale="1h", load_timeout=0.03, at_owner=at_owner)
    key.planned += [Loaded("old", ttl=0.01)] * 100
    until(lambda: not key.start(at=0).exception(WAIT_S))
    key.planned.clear()
    time.sleep(0.02)
    key.hang(method)
    key.planned += ["new"] * 100
    until(lambda: key.values() == {"new"})


@pytest.mark.slow
@pytest.mark.parametrize("at_owner, keys", [(False, 1), (True, 1), (True, 10)])
def test_recovery_an_hour_of_hanging_takes_few_threads(at_owner, keys):
    program = f"""
import threading, time, peerage, peerage.testing
from rig import until

peers = peerage.Peers(load_threads=4, timeout=30)
upstream, hung, callers = "old", [], []

@peers.cache(ttl=1, stale="1d").cached(name="page", at_owner={at_owner})
def page(number):
    if not upstream:
        hung.append(threading.current_thread())
        threading.Event().wait()
    return upstream

def visit():
    peerage.testing.advance(10)
    caller = threading.Thread(target=lambda: list(map(page, range({keys}))), daemon=True)
    caller.start()
    while caller.is_alive() and caller not in hung:
        caller.join(0.01)

list(map(page, range({keys})))
upstream = None
for _ in range(360):
    visit()
print(len(hung), peers.stats()["flights"], flush=True)
upstream = "new"
for _ in range(369):
    visit()
until(lambda: set(map(page, range({keys}))) == {{"new"}})
import os; os._exit(0)
"""
    threads, flights = map(int, output_of("-c", program, cwd=SCRIPTS).split())
    assert 2 <= threads <= 10
    assert flights <= 10 + keys


@pytest.mark.parametrize("at", [0, -1], ids=["at the owner", "by permit"])
def test_one_run_also_after_a_list_has_failed_because_of_another_id(three, at):
    upstream = Key(three)

    def pages(ids, name):
        return dict.fromkeys(ids, fetch(name))

    def joined():
        return three[0].stats()["loads_joined"]

    options = {"name": f"list_{upstream.name}", "channel": "{name}", "expected": KeyError, "load_timeout": 3600}
    functions = [node.cache(ttl="1h").cached_many(**options)(pages) for node in three]
    in_thread(functions[at], [1, 2], upstream.name)
    until(lambda: upstream.runs)
    before = joined()
    in_thread(functions[0], [1], upstream.name)
    until(lambda: joined() >= before + 2)  # `cached_many` joins twice: it first asks without waiting
    upstream.runs[0].set_result(KeyError(2))
    until(lambda: len(upstream.runs) == 2)
    before = joined()
    late = in_thread(functions[0], [1], upstream.name)
    until(lambda: joined() >= before + 2 or len(upstream.runs) > 2)
    assert len(upstream.runs) == 2
    assert end(late, upstream.runs[1], "found") == {1: "found"}


def test_recovery_a_hung_run_of_a_list_is_relieved(three, stack):
    upstream = Key(three)
    upstream.planned.append(Loaded("old", ttl=0.01))

    @three[-1].cache(ttl="1h", stale="1h", load_timeout=0.03).cached_many(name="pages", channel="{name}")
    def pages(ids, name):
        return dict.fromkeys(ids, fetch(name))

    pages([1, 2], upstream.name)
    time.sleep(0.05)
    in_thread(pages, [1, 2], upstream.name)
    until(lambda: len(upstream.runs) == 2)
    upstream.planned += ["new"] * 10
    until(lambda: pages([1, 2], upstream.name) == {1: "new", 2: "new"})


def test_recovery_early_does_not_take_its_own_result_from_redis(redis, stack):
    node = stack.enter_context(peerage.Peers(redis_url=redis.url, timeout=2))
    key = Key([node], at_owner=True, ttl=3600, early=3599)
    key.planned += ["old", Loaded("new", ttl=7200)]
    until(lambda: key.values() == {"new"})


def test_recovery_early_tries_three_times():
    program = """
import peerage, peerage.testing
from rig import until

runs = []

@peerage.cache(ttl=1000).cached(name="page", at_owner=True, early=800)
def page():
    runs.append(1)
    if len(runs) > 1:
        raise ConnectionError

page()
for failures, seconds in enumerate((200, 400, 200), 1):
    page()
    peerage.testing.advance(seconds)
    until(lambda: peerage.cache().get("tick") or peerage.get_peers().stats()["loads_failed"] == failures)
print(len(runs))
"""
    assert output_of("-c", program, cwd=SCRIPTS).strip() == "4"


@pytest.mark.parametrize("at_owner", [False, True])
def test_no_hidden_failure_equal_ones_are_logged_once(new_key, at_owner, caplog):
    key = new_key(stale="1h", at_owner=at_owner)
    key.store_stale()
    key.planned += [ConnectionError("down") for _ in range(100)]
    until(lambda: key.call().stale and len(key.runs) > 3)
    assert key.call("refresh") == "old"
    [record] = [record for record in caplog.records if record.exc_info]
    assert "fetch()" in record.getMessage()
    assert record.exc_info[0] is ConnectionError


def test_fairness_a_function_gets_a_thread_beyond_a_full_pool(stack):
    node = stack.enter_context(peerage.Peers(load_threads=2, timeout=30))
    slow, quick = (Key([node], at_owner=True, stale="1h") for _ in range(2))
    quick.store_stale()
    for page in range(5):
        slow.start(page=page)
    until(lambda: len(slow.runs) == 2 and node.stats()["loads_queued"] == 3)
    quick.planned.append("new")
    until(lambda: quick.values() == {"new"})
    assert len(slow.runs) == 2

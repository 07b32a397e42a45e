"""With `dependent=True`, a result depends on the cached results that it has used. These tests need no other process."""

import asyncio
import collections
import contextvars
import queue
import threading
from concurrent.futures import Future, ThreadPoolExecutor

import pytest

import peerage
import peerage.testing
from peerage._monitoring.diagnosis import inquiry

pytestmark = pytest.mark.quick

TICK_MS = 20  # a hit reads a coarse clock, which lags by up to this


class Shop:
    """Has prices, an inner function that reads one, and outer functions that count their runs."""

    def __init__(self, peers):
        self.low, self.high = peers.cache("low", ttl="1h"), peers.cache("high", ttl="1h", dependent=True)
        self.prices, self.runs = collections.defaultdict(int), 0
        self.price = self.low.cached(name="price", tags=["p:{pk}"], channel="c:{pk}")(lambda pk: self.prices[pk])

    def outer(self, body, name="outer", **options):
        def counted(pk):
            self.runs += 1
            return body(pk)

        return self.high.cached(name=name, **options)(counted)

    def edit(self, pk):
        self.prices[pk] += 1
        self.price.invalidate(pk)


@pytest.fixture
def shop(peers):
    return Shop(peers)


WAYS = {
    "key": lambda shop: shop.price.invalidate(1),
    "tag": lambda shop: shop.low.invalidate_tag("p:1"),
    "channel": lambda shop: shop.low.invalidate_channel("c:1"),
    "refresh": lambda shop: shop.price.refresh(1),
    "function": lambda shop: shop.price.invalidate_all(),
    "cache": lambda shop: shop.low.clear(),
}


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("way", WAYS)
def test_each_invalidation_reaches_all_levels_and_nothing_else(shop, way, is_warm):
    middle = shop.outer(shop.price, "middle")
    top = shop.outer(middle)
    if is_warm:
        middle(1)
    assert [top(1), top(2), top(1), shop.runs] == [0, 0, 0, 4]
    shop.prices[1] = 5
    WAYS[way](shop)
    assert [top(1), top(2), top(1), shop.runs] == [5, 0, 5, 8 if way in ("function", "cache") else 6]


def test_without_the_option_the_outer_result_stays(shop):
    outer = shop.outer(shop.price, dependent=False)
    outer(1)
    shop.edit(1)
    assert outer(1) == 0


@pytest.mark.parametrize("change", [("set", "inner", 5), ("delete", "inner"), ("delete_pattern", "in*")])
def test_loaders_follow_and_are_followed(shop, change):
    def outer():
        return shop.high.get_or_load("outer", lambda: shop.low.get_or_load("inner", lambda: shop.prices[1]))

    assert outer() == 0
    shop.prices[1] = 5
    assert outer() == 0
    getattr(shop.low, change[0])(*change[1:])
    assert outer() == 5


def test_a_pattern_counts_although_it_finds_no_key(shop):
    outer = shop.outer(lambda pk: shop.low.get_or_load("inner", int))
    outer(1)
    shop.low.delete_pattern("evicted*")
    outer(1)
    assert shop.runs == 2


def test_lists_follow_and_are_followed(shop):
    prices = shop.low.cached_many(name="prices")(lambda pks: {pk: shop.prices[pk] for pk in pks if pk != 3})
    totals = shop.high.cached_many(name="totals")(lambda carts: {cart: prices([1, 2, 3]) for cart in carts})
    prices([1])
    for pk in 1, 2:
        totals([7, 8])
        shop.prices[pk] = 5
        prices.invalidate([pk])
        assert totals([7, 8])[8][pk] == 5
    prices.invalidate([3])  # id 3 had no price
    outer = shop.outer(lambda pk: totals([7]))
    outer(1), prices.invalidate([3]), outer(1), outer(1)
    assert shop.runs == 2


def in_thread(function, pk):
    found = []
    thread = threading.Thread(target=lambda: found.append(function(pk)))
    thread.start()
    thread.join()
    return found[0]


def test_threads_and_older_pools_work_for_the_run(shop):
    with ThreadPoolExecutor(1) as pool:
        pool.submit(int).result()
        outer = shop.outer(lambda pk: [in_thread(shop.price, pk), pool.submit(shop.price, pk + 1).result()])
        assert outer(1) == [0, 0]
        shop.edit(1)
        assert outer(1) == [1, 0]
        shop.edit(2)
        assert outer(1) == [1, 1]
        pool.submit(shop.price, 9).result()
        shop.edit(9)
        assert [outer(1), shop.runs] == [[1, 1], 3]


def test_tasks_work_for_the_run(shop):
    @shop.low.cached
    async def stock(pk):
        return shop.prices[pk]

    @shop.high.cached
    async def outer():
        return await asyncio.gather(stock(1), asyncio.to_thread(shop.price, 2))

    async def main():
        assert await outer() == [0, 0]
        shop.prices[1] = 5
        await stock.ainvalidate(1)
        assert await outer() == [5, 0]
        shop.edit(2)
        assert await outer() == [5, 1]

    asyncio.run(main())


def test_greenlets_work_for_the_run(shop):
    gevent = pytest.importorskip("gevent")
    outer = shop.outer(lambda pk: gevent.spawn(shop.price, pk).get())
    outer(1)
    shop.edit(1)
    assert outer(1) == 1


@pytest.mark.moves_clock
def test_it_expires_with_what_is_left_of_the_inner_ttl(shop):
    token = shop.low.cached(name="token", ttl=100)(lambda pk: shop.prices[pk])
    outer = shop.outer(token)
    token(1)
    peerage.testing.advance(70)
    outer(1)
    assert outer.lookup(1).ttl_ms <= 30_000 + TICK_MS


def test_a_caught_failure_is_followed(shop):
    @shop.low.cached(negative_ttl=20)
    def inner(pk):
        return 1 // shop.prices[pk]

    def catching(pk):
        try:
            return inner(pk)
        except ZeroDivisionError:
            return None

    outer = shop.outer(catching)
    assert outer(1) is None and outer.lookup(1).ttl_ms <= 20_000 + TICK_MS
    shop.prices[1] = 1
    inner.invalidate(1)
    assert outer(1) == 1


def test_a_kept_failure_follows(shop):
    outer = shop.outer(lambda pk: 1 // shop.price(pk), negative_ttl=60)
    for _ in range(2):
        pytest.raises(ZeroDivisionError, outer, 1)
    shop.edit(1)
    assert [outer(1), shop.runs] == [1, 2]


def test_an_overtaken_run_answers_its_own_caller_alone(shop):
    has_read, may_end = threading.Event(), threading.Event()

    def slow(pk):
        found = shop.price(pk)
        has_read.set()
        may_end.wait()
        return found

    outer = shop.outer(shop.outer(slow, "middle"))
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(outer, 1)
        has_read.wait()
        shop.edit(1)
        second = pool.submit(outer, 1)
        may_end.set()
        assert [first.result(), second.result(), outer(1)] == [0, 1, 1]


def test_a_run_that_is_always_overtaken_still_ends(shop):
    outer = shop.outer(lambda pk: (shop.price(pk), shop.edit(pk))[0])
    assert [outer(1), outer(1), shop.runs] == [0, 1, 2]


def test_a_value_without_the_header_is_no_dependent_result(shop):
    shop.high.get_or_load("k", lambda: "plain", dependent=False)
    assert shop.high.get_or_load("k", lambda: "dependent") == "dependent" == shop.high.get("k")


def test_a_result_outlives_a_full_ledger_only_while_it_is_compared(shop):
    outer = shop.outer(shop.price)
    outer(1)
    for part in range(3):
        shop.low.delete_many([f"{part} {n}" for n in range(30_000)])
        outer(1)
    assert shop.runs == 1
    shop.edit(1)
    shop.low.delete_many([str(n) for n in range(70_000)])
    assert outer(1) == 1


def test_with_an_inner_cache_without_copies_it_runs_uncached(shop, peers, caplog):
    outer = shop.outer(lambda pk: peers.cache("sessions", copies=False).get_or_load("k", int))
    outer(1), outer(1)
    assert shop.runs == 2 and "copies=False" in caplog.text


def test_with_too_many_names_it_runs_uncached(shop, caplog):
    prices = shop.low.cached_many(name="prices", tags=[f"{tag}:{{pks}}" for tag in "abcdef"])(
        lambda pks: dict.fromkeys(pks, 0)
    )
    outer = shop.outer(lambda pk: len(prices(range(4_800))))
    outer(1), outer(1)
    assert shop.runs == 2 and "32,768" in caplog.text


def test_a_function_with_dependent_false_ends_the_chain(shop):
    outer = shop.outer(shop.outer(shop.price, "middle", dependent=False))
    outer(1)
    shop.edit(1)
    assert [outer(1), shop.runs] == [0, 2]


def test_explain_and_the_diagnosis_name_the_inner_function(shop, peers):
    outer = shop.outer(lambda pk: shop.price(pk) + shop.low.get_or_load("fee", int))
    for _ in range(40):
        shop.edit(1)
        outer(1)
    assert peers.explain(outer.key(1)).uses == ("low", "price")
    rows = {row["name"]: row for row in inquiry.ask_fleet(peers._node)}
    assert "most often of `price`" in rows["outer"]["says"] and rows["price"]["why"] != "absorbed"


@pytest.mark.parametrize("has_context", [False, True])
def test_verify_names_a_call_that_an_older_thread_makes(shop, has_context):
    jobs = queue.SimpleQueue()

    def serve():
        for context, pk, future in iter(jobs.get, None):
            future.set_result(context.run(shop.price, pk))

    def queued(pk):
        jobs.put((contextvars.copy_context() if has_context else contextvars.Context(), pk, future := Future()))
        return future.result()

    threading.Thread(target=serve, daemon=True).start()
    outer = shop.outer(queued)
    with peerage.testing.verify():
        outer(1)
        if has_context:
            outer(1)
        else:
            pytest.raises(AssertionError, outer, 1).match("can't see its calls")
    jobs.put(None)

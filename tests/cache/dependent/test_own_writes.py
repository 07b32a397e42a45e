"""If a run invalidates a result that it uses, its own result is never stored, and the log says so.

A race is not logged.
"""

import asyncio
import contextvars
from concurrent.futures import ThreadPoolExecutor

import pytest
from rig import PATIENT_S

import peerage.testing

pytestmark = pytest.mark.quick

# Each of these writes gets the inner function and its cache. That cache also has the loaded keys "key" and "part".
WRITES = {
    "invalidate": lambda inner, _: inner.invalidate(1),
    "invalidate_all": lambda inner, _: inner.invalidate_all(),
    "refresh": lambda inner, _: inner.refresh(1),
    "tag": lambda _, cache: cache.invalidate_tag("price"),
    "clear": lambda _, cache: cache.clear(),
    "channel": lambda _, cache: cache.invalidate_channel("parts"),
    "set": lambda _, cache: cache.set("key", 2),
    "set_many": lambda _, cache: cache.set_many({"other": 1, "key": 2}),
    "delete": lambda _, cache: cache.delete("key"),
    "delete_pattern": lambda _, cache: cache.delete_pattern("k*"),
    "touch": lambda _, cache: cache.touch("key", 60),
    "incr": lambda _, cache: cache.incr("key"),
    "in a pool": lambda inner, _: in_pool(inner.invalidate, 1),
}
ASYNC_WRITES = {
    "invalidate": lambda inner, _: inner.ainvalidate(1),
    "refresh": lambda inner, _: inner.refresh(1),
    "tag": lambda _, cache: cache.ainvalidate_tag("price"),
    "set": lambda _, cache: cache.aset("key", 2),
    "in a task": lambda inner, _: asyncio.create_task(inner.ainvalidate(1)),
}


def alone_and_in_a_fleet(writes):
    """Run a test on a lone node for each write. Refresh and tag also run in a fleet, where they take other paths."""
    cases = [*((write, "alone") for write in writes), ("refresh", "fleet"), ("tag", "fleet")]
    return pytest.mark.parametrize(("write", "node"), cases, indirect=["node"])


@pytest.fixture
def node(request, peers):
    if request.param == "alone":
        yield peers
    else:
        with peerage.testing.fleet(2, timeout=PATIENT_S) as nodes:
            yield nodes[0]


def in_pool(function, *arguments):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(function, *arguments).result()


def as_somebody_else(function, *arguments):
    contextvars.Context().run(function, *arguments)


def prices_of(node):
    """Return a cache, its function, and a call that uses that function and two keys."""
    cache = node.cache("prices", ttl=600)
    inner = cache.cached(name="inner", tags=["price"])(lambda pk: pk)
    return (
        cache,
        inner,
        lambda: inner(1) + cache.get_or_load("key", int) + cache.get_or_load("part", int, channel="parts"),
    )


def assert_reported(node, caplog, function, name="outer"):
    [line] = [line for line in caplog.messages if f"{name}()" in line]
    assert "invalidates, refreshes or sets" in line and "dependent=False" in line
    assert node.explain(function).uncached == (line,)


@alone_and_in_a_fleet(WRITES)
def test_the_log_and_explain_name_the_cause_and_an_option_that_works(node, write, caplog):
    prices, inner, use = prices_of(node)
    runs = []

    def outer():
        runs.append(use())
        WRITES[write](inner, prices)

    cached = node.cache("totals").cached(outer)
    cached(), cached(), cached()
    assert len(runs) == 3
    assert_reported(node, caplog, cached)
    loose = node.cache("loose").cached(dependent=False)(outer)
    loose(), loose()
    assert len(runs) == 4 and len(caplog.messages) == 1


@alone_and_in_a_fleet(ASYNC_WRITES)
def test_that_holds_for_async_functions(node, write, caplog):
    prices = node.cache("prices")
    runs = []

    @prices.cached(tags=["price"])
    async def inner(pk):
        return pk

    @node.cache("totals").cached
    async def outer():
        runs.append(await inner(1) + await prices.aget_or_load("key", int))
        await ASYNC_WRITES[write](inner, prices)

    async def main():
        for _ in range(3):
            await outer()

    asyncio.run(main())
    assert len(runs) == 3
    assert_reported(node, caplog, outer)


def test_that_holds_for_loaders_lists_and_runs_at_the_owner(peers, cache, caplog):
    _, inner, _ = prices_of(peers)

    def load_total():
        return inner.refresh(1)

    def of_list(pks):
        return dict.fromkeys(pks, load_total())

    def at_owner():
        return load_total()

    cache.get_or_load("total", load_total)
    cache.cached_many(of_list)([1, 2])
    at_owner.__qualname__ = "at_owner"
    cache.cached(name="at_owner", at_owner=True)(at_owner)()
    for name, line in zip(["load_total", "of_list", "at_owner"], caplog.messages, strict=True):
        assert name in line and "dependent=False" in line


def test_the_callers_of_such_a_function_are_named_too(peers, cache, caplog):
    _, inner, _ = prices_of(peers)

    @cache.cached
    def middle():
        return inner.refresh(1)

    @cache.cached
    def outer():
        return middle()

    outer(), outer()
    assert_reported(peers, caplog, middle, "middle")
    assert_reported(peers, caplog, outer)


def test_a_write_of_an_inner_run_counts_for_its_caller(peers, cache, caplog):
    _, inner, _ = prices_of(peers)
    write = cache.cached(name="write")(lambda: peerage.Loaded(bool(inner.invalidate(1)), ttl=0))

    @cache.cached
    def outer():
        write()
        return inner(1)

    outer()
    assert_reported(peers, caplog, outer)


@pytest.mark.parametrize("write", ["add", "incr"])
def test_an_atomic_write_counts_even_before_the_first_lookup(peers, cache, write, caplog):
    @cache.cached
    def outer():
        cache.add("count", 1) if write == "add" else cache.incr("count", initial=0)
        return cache.get_or_load("count", int)

    outer(), outer()
    assert_reported(peers, caplog, outer)


def test_the_option_is_not_named_if_the_write_reaches_the_result_itself(peers, caplog):
    prices, inner, _ = prices_of(peers)

    @prices.cached(tags=["price"])
    def outer():
        inner(1)
        prices.invalidate_tag("price")

    outer()
    [line] = caplog.messages
    assert "outer()" in line and "outside of the function" in line and "dependent=False" not in line


def test_a_run_without_that_write_is_stored_at_once(peers, cache):
    _, inner, _ = prices_of(peers)
    runs = []

    @cache.cached
    def outer():
        runs.append(inner(1) if runs else inner.refresh(1))

    outer(), outer(), outer()
    assert len(runs) == 2


def test_a_run_that_raises_has_no_result_to_report(peers, cache, caplog):
    _, inner, _ = prices_of(peers)
    with pytest.raises(ZeroDivisionError):
        cache.cached(name="outer", dependent=True)(lambda: inner.refresh(1) / 0)()
    assert not caplog.messages


@alone_and_in_a_fleet(["invalidate", "refresh", "tag", "clear", "set"])
def test_a_race_is_not_logged_and_the_next_run_is_stored(node, write, caplog):
    prices, inner, use = prices_of(node)
    runs = []

    @node.cache("totals").cached
    def outer():
        inner.invalidate(1)  # the run has looked nothing up yet, so this does no harm
        runs.append(use())
        inner.invalidate(2)
        prices.invalidate_tag("other")
        prices.set("other", 1)
        assert not prices.add("key", 1) and not prices.get_or_set("part", 1, channel="parts")
        if len(runs) == 1:
            as_somebody_else(WRITES[write], inner, prices)

    outer(), outer(), outer()
    assert len(runs) == 2
    assert not caplog.messages and not node.explain(outer).uncached

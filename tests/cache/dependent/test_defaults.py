"""By default, a result depends on the results that it has used, and is kept from callers of another `vary`."""

import asyncio
import contextvars
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

pytestmark = pytest.mark.quick

KINDS = ["cached", "cached_many", "get_or_load", "at_owner"]
tenant = contextvars.ContextVar("tenant", default="public")


def through(cache, kind, name, body, **options):
    """Return a call of `body` through the cache, and the invalidation of that call."""
    if kind == "get_or_load":
        return lambda: cache.get_or_load(name, body, **options), lambda: cache.delete(name)
    if kind == "cached_many":
        many = cache.cached_many(name=name, **options)(lambda pks: {pk: body() for pk in pks})
        return lambda: many([1])[1], lambda: many.invalidate([1])

    def function():
        return body()

    function.__qualname__ = name
    single = cache.cached(name=name, at_owner=kind == "at_owner", **options)(function)
    return single, single.invalidate


def athrough(cache, kind, name, body):
    if kind == "get_or_load":
        return lambda: cache.aget_or_load(name, body), lambda: cache.adelete(name)

    async def of_list(pks):
        return {pk: await body() for pk in pks}

    async def function():
        return await body()

    async def call_many():
        return (await many([1]))[1]

    if kind == "cached_many":
        many = cache.cached_many(name=name)(of_list)
        return call_many, lambda: many.ainvalidate([1])
    function.__qualname__ = name
    single = cache.cached(name=name, at_owner=kind == "at_owner")(function)
    return single, single.ainvalidate


def as_tenant(name, function):
    context = contextvars.copy_context()
    context.run(tenant.set, name)
    return context.run(function)


def as_each(function):
    return [as_tenant(name, function) for name in ("north", "south", "north", "south")]


# -- invalidations -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("outer_kind", KINDS)
@pytest.mark.parametrize("inner_kind", KINDS)
@pytest.mark.parametrize("is_warm", [False, True])
def test_an_invalidation_reaches_the_callers(cache, outer_kind, inner_kind, is_warm):
    prices, runs = [10], []
    inner, invalidate = through(cache, inner_kind, "inner", lambda: prices[0])
    middle, _ = through(cache, outer_kind, "middle", lambda: runs.append(1) or inner())
    outer, _ = through(cache, outer_kind, "outer", middle)
    is_warm and inner()
    assert [outer(), outer(), len(runs)] == [10, 10, 1]
    prices[0] = 11
    invalidate()
    assert [outer(), outer(), len(runs)] == [11, 11, 2]


@pytest.mark.parametrize("outer_kind", KINDS)
@pytest.mark.parametrize("inner_kind", KINDS)
def test_an_invalidation_reaches_async_callers(cache, outer_kind, inner_kind):
    prices = [10]

    async def price():
        return prices[0]

    async def main():
        inner, invalidate = athrough(cache, inner_kind, "inner", price)
        outer, _ = athrough(cache, outer_kind, "outer", inner)
        first = await outer()
        prices[0] = 11
        kept = await outer()
        await invalidate()
        return [first, kept, await outer()]

    assert asyncio.run(main()) == [10, 10, 11]


def test_a_call_in_a_thread_pool_counts(cache):
    prices = [10]
    inner, invalidate = through(cache, "cached", "inner", lambda: prices[0])
    with ThreadPoolExecutor(1) as pool:
        outer, _ = through(cache, "cached", "outer", lambda: pool.submit(inner).result())
        outer()
        prices[0] = 11
        invalidate()
        assert outer() == 11


def test_an_invalidation_during_the_run_keeps_the_result_from_being_stored(cache):
    prices = [10]
    inner, invalidate = through(cache, "cached", "inner", lambda: prices[0])

    def total():
        found = inner()
        if prices[0] == 10:
            prices[0] = 11
            invalidate()
        return found

    outer, _ = through(cache, "cached", "outer", total)
    inner()
    assert [outer(), outer()] == [10, 11]


def test_a_result_that_cannot_be_tracked_names_the_option_that_stores_it(peers, cache, caplog):
    runs = []
    inner, _ = through(peers.cache("sessions", copies=False), "cached", "inner", lambda: 1)
    outer, _ = through(cache, "cached", "outer", lambda: runs.append("outer") or inner())
    loose, _ = through(cache, "cached", "loose", lambda: runs.append("loose") or inner(), dependent=False)
    outer(), outer(), loose(), loose()
    assert runs == ["outer", "outer", "loose"]
    [line] = caplog.messages
    assert "outer()" in line and "copies=False" in line and "dependent=False" in line


# -- vary --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("outer_kind", KINDS)
@pytest.mark.parametrize("inner_kind", KINDS[:3])
@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("dependent", [None, False, True])
def test_a_result_of_one_tenant_reaches_no_other(peers, cache, outer_kind, inner_kind, is_warm, dependent):
    inner, _ = through(peers.cache("shop", vary=tenant.get), inner_kind, "inner", tenant.get)
    middle, _ = through(cache, outer_kind, "middle", inner, dependent=dependent)
    outer, _ = through(cache, "cached", "outer", middle, dependent=dependent)
    is_warm and as_each(inner)
    assert as_each(outer) == as_each(middle) == ["north", "south"] * 2


@pytest.mark.parametrize("kind", KINDS[:3])
def test_async_tenants_that_wait_for_one_run_get_their_own_results(peers, cache, kind):
    async def name():
        await asyncio.sleep(0.02)
        return tenant.get()

    async def visit(own):
        tenant.set(own)
        return await outer()

    async def main():
        return await asyncio.gather(*map(visit, "abcd"))

    outer, _ = athrough(cache, kind, "outer", athrough(peers.cache("shop", vary=tenant.get), kind, "inner", name)[0])
    assert asyncio.run(main()) == list("abcd")


@pytest.mark.parametrize("negative_ttl", [0, 60])
def test_the_exception_of_one_tenant_reaches_no_other(peers, cache, negative_ttl):
    inner, _ = through(peers.cache("shop", vary=tenant.get), "cached", "inner", tenant.get)
    together = threading.Barrier(4)

    def refuse():
        time.sleep(0.02)
        raise PermissionError(inner())

    def visit():
        together.wait(10)
        with pytest.raises(PermissionError) as caught:
            outer()
        return str(caught.value)

    outer, _ = through(cache, "cached", "outer", refuse, negative_ttl=negative_ttl)
    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(lambda name: as_tenant(name, visit), "abcd")) == list("abcd")


def test_a_set_value_of_one_tenant_reaches_no_other(peers, cache):
    shop = peers.cache("shop", vary=tenant.get)
    as_each(lambda: shop.set("name", tenant.get()))
    assert as_each(through(cache, "cached", "outer", lambda: shop.get("name"))[0]) == ["north", "south"] * 2


def test_an_outer_function_with_that_vary_is_stored(peers, cache):
    runs = []
    inner, _ = through(peers.cache("shop", vary=lambda: tenant.get()), "cached", "inner", tenant.get)
    middle, _ = through(cache, "cached", "middle", inner)
    reports = peers.cache("reports", vary=[lambda: "another", lambda: tenant.get()])
    outer, _ = through(reports, "cached", "outer", lambda: runs.append(1) or middle())
    assert as_each(outer) == ["north", "south"] * 2 and len(runs) == 2


def test_another_vary_with_an_equal_value_does_not_count(peers):
    inner, _ = through(peers.cache("shop", vary=tenant.get), "cached", "inner", tenant.get)
    outer, _ = through(peers.cache("reports", vary=lambda: "north"), "cached", "outer", inner)
    assert as_each(outer) == ["north", "south"] * 2


def test_the_log_and_explain_name_the_function_the_cause_and_the_option(peers, cache, caplog):
    inner, _ = through(peers.cache("shop", vary=tenant.get), "cached", "inner", tenant.get)
    outer, _ = through(cache, "cached", "outer", inner)
    as_each(outer)
    [line] = caplog.messages
    assert "outer()" in line and "'shop'" in line and "vary=" in line
    assert peers.explain(outer.key()).uncached == (line,)


def test_they_also_name_a_loader(peers, cache, caplog):
    inner, _ = through(peers.cache("shop", vary=tenant.get), "cached", "inner", tenant.get)

    def load_report():
        return inner()

    cache.get_or_load("report", load_report)
    [line] = caplog.messages
    assert "load_report" in line and peers.explain(cache.key("report")).uncached == (line,)

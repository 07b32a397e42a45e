"""The net gain accounts for peerage's overhead on hits and misses. The benchmark `net_gain` checks its accuracy."""

import asyncio
import time
import types

import pytest

from peerage._cache import terms
from peerage._monitoring.diagnosis import inquiry, verdicts
from peerage._monitoring.diagnosis.rows import Subject, empty_row
from peerage._monitoring.usage_text import report
from peerage._node import call_costs as _call_costs
from peerage._node import usage

pytestmark = pytest.mark.quick


class Clock:
    now = 0.0


class Heavy:
    def __reduce__(self):
        Clock.now += 3
        return Heavy, ()


@pytest.fixture(autouse=True)
def still_clock(monkeypatch):
    """Let time pass only where a test says so."""
    monkeypatch.setattr(_call_costs, "perf_counter", lambda: Clock.now)
    monkeypatch.setattr(usage, "time", types.SimpleNamespace(monotonic=lambda: Clock.now, time=time.time))


def work(ids):
    Clock.now += 1
    return {each: Heavy() for each in ids}


async def awork(ids):
    return work(ids)


@pytest.mark.parametrize("decorator", ["cached", "cached_many"])
@pytest.mark.parametrize("function", [work, awork])
def test_a_function_with_many_hits_can_lose_time_in_its_misses(peers, cache, decorator, function):
    cached = getattr(cache, decorator)(name="f", pickle=True)(function)

    def row_after(calls):
        for number in range(calls):
            if asyncio.iscoroutine(result := cached((number % 80,))):
                asyncio.run(result)
        return inquiry.ask_fleet(peers._node, "f")[0]

    assert row_after(80)["loss"] == ""
    row = row_after(120)
    assert row["saved_seconds"] == pytest.approx(120 * 1 - 80 * 3, abs=0.5)
    assert row["says"].endswith(
        "40% of them miss, most often because the key is new, and a miss adds 3.0 s to a run "
        "of 1.0 s. Raise its hit rate above 75%, or stop caching it."
    )
    row = row_after(150)
    assert (row["saved_seconds"], row["says"]) == (pytest.approx(30, abs=0.5), "")
    assert row["pays_from"] == pytest.approx(0.75, abs=0.01)
    assert "  break-even      at 76 % hits" in report(row)


def test_following_is_a_cost_and_the_catalog_is_no_part_of_any_run(peers, cache):
    @cache.cached(name="inner")
    def inner():
        Clock.now += 1
        with usage.Overhead(), usage.Overhead():
            Clock.now += 2
            with usage.Preparation():
                Clock.now += 100

    outer = cache.cached(name="outer")(lambda: [inner()])
    for _ in range(11):
        outer(), inner()
    gains = {row["name"]: round(row["saved_seconds"]) for row in inquiry.ask_fleet(peers._node) if row["name"]}
    assert gains == {"inner": 11 * 1 - 2, "outer": 10 * 3}


def test_following_a_lazy_query_is_a_cost_too(peers, cache, monkeypatch):
    class Lazy:
        def __reduce__(self):
            Clock.now += 1
            with usage.Overhead():
                Clock.now += 2
                with usage.Preparation():
                    Clock.now += 100
            return str, ("_result_cache",)

    monkeypatch.setattr(terms, "time", usage.time)
    lazy = cache.cached(name="lazy", pickle=True, dependent=True)(lambda _: Lazy())
    for number in range(25):
        lazy(number % 10)
    assert round(inquiry.ask_fleet(peers._node, "lazy")[0]["saved_seconds"]) == 15 * 1 - 10 * 2


def test_callers_who_share_runs_are_no_loss_but_slow_fetches_are():
    def loss(**counts):
        row = empty_row(Subject("c", "f", "function")) | {
            "requests": 1000,
            "runs": 10,
            "computed": 10,
            "seconds": 1.0,
            "timed_misses": 10,
            "miss_seconds": 0.1,
        }
        return verdicts.merge([[row | counts]])[0]["loss"]

    assert loss() == ""
    assert "most of it for fetching the result" in loss(hits=990, fetched=990, fetch_seconds=200.0)

"""What a worker tells the log and the monitors about its throttles."""

import asyncio
import contextlib
import inspect
import time
import urllib.error

import pytest
from rig import PATIENT_S, until

import peerage
from peerage import testing
from peerage._throttles import _hints, _reports

pytestmark = pytest.mark.quick


@pytest.fixture
def alone():
    with peerage.Peers() as made:
        yield made


@pytest.fixture
def impatient(monkeypatch):
    """Let a block count as long after a tenth of a second."""
    monkeypatch.setattr(_hints, "LONG_BLOCK_S", 0.1)
    monkeypatch.setattr(_hints, "SEARCH_GAP_MS", 0)


def row_of(peers, name):
    return next(row for row in _reports.rows(peers._node.native) if row["name"] == name)


def next_line():
    return f"{__file__}:{inspect.currentframe().f_back.f_lineno + 1}"


def refuse(throttle):
    with pytest.raises(peerage.ThrottledError), throttle:
        pass


def lines(caplog, words):
    return [message for message in caplog.messages if words in message]


def test_a_row_has_the_failure_that_opened_the_breaker(alone):
    origin = alone.throttle("outage", failures=2, rest="1h", rate="1000/s", burst=9, expected=KeyError)
    with contextlib.suppress(TimeoutError), origin:
        for error in ConnectionError("secret"), urllib.error.URLError("secret"):
            with contextlib.suppress(OSError), origin:
                raise error
        raise TimeoutError
    refuse(origin)
    row = row_of(alone, "outage")
    assert (row["failure"], row["refusal"]) == ("urllib.error.URLError", "breaker")
    assert row["limits"] == {"failures": 2, "rate": "1000/s", "burst": 9}
    assert "secret" not in str(row)


def test_the_failure_of_a_later_trial_replaces_that_one(alone, monkeypatch):
    monkeypatch.setattr(_reports, "STRAGGLERS_MS", 0)
    origin = alone.throttle("changing", failures=1, rest="10ms", wait=0)

    def failure_after(error):
        with contextlib.suppress(OSError, peerage.ThrottledError), origin:
            raise error
        return row_of(alone, "changing")["failure"]

    assert failure_after(TimeoutError) == "TimeoutError"
    until(lambda: failure_after(ConnectionError) == "ConnectionError")


def test_a_row_has_the_call_whose_pause_ends_last(alone):
    origin = alone.throttle("pauses", concurrency=3)
    place = next_line()
    alone.throttle("pauses").pause("1h")
    origin.pause("1m")
    row = row_of(alone, "pauses")
    assert (row["pause_place"], row["limits"]) == (place, {"concurrency": 3})
    assert row["pause_left_seconds"] == pytest.approx(row["paused_seconds"], abs=60)
    origin.resume()
    assert "pause_place" not in row_of(alone, "pauses")


def test_the_histories_of_names_are_bounded(alone):
    for number in range(_reports.NAMES_MAX + 10):
        alone.throttle(f"host-{number}", concurrency=1)
    assert len(_reports._histories) == _reports.NAMES_MAX


def test_a_row_has_the_place_of_the_oldest_block(alone):
    origin = alone.throttle("origin", concurrency=9)

    async def main():
        place = next_line()
        async with origin:
            with alone.throttle("origin"):
                assert row_of(alone, "origin")["oldest_place"] == place
        async with contextlib.AsyncExitStack() as stack:
            place = next_line()
            await stack.enter_async_context(origin)
            assert row_of(alone, "origin")["oldest_place"] == place

    asyncio.run(main())
    assert "oldest_place" not in row_of(alone, "origin")


def stream(throttle):
    yield next_line()
    with throttle:
        yield b"chunk"


def test_the_log_names_a_long_block_once_while_its_throttle_lacks_slots(alone, caplog, impatient):
    origin = alone.throttle("origin", concurrency=1, wait=0)
    with alone.throttle("other", concurrency=1):
        dropped = stream(alone.throttle("origin"))
        place = next(dropped)
        next(dropped)
        time.sleep(0.15)
        assert not lines(caplog, "lack of slots")
        refuse(origin)
        refuse(origin)
    (line,) = lines(caplog, "lack of slots")
    assert "'origin'" in line
    assert f"in this worker: {place}." in line


def test_the_log_names_no_short_block(alone, caplog):
    origin = alone.throttle("origin", concurrency=1, wait=0)
    with origin:
        refuse(origin)
    assert not lines(caplog, "lack of slots")


def test_the_log_names_the_long_block_of_another_worker(caplog, impatient):
    with testing.fleet(2, timeout=PATIENT_S) as (first, second):
        dropped = stream(first.throttle("origin", concurrency=1))
        place = next(dropped)
        next(dropped)
        time.sleep(0.15)
        refuse(second.throttle("origin", concurrency=1, wait=0))
        until(lambda: lines(caplog, f"in the worker {first.address}: {place}."))
        dropped.close()


CALLS = {
    "plain": lambda cache, page, apage, options: cache.cached(**options)(page),
    "list": lambda cache, page, apage, options: (
        lambda number: cache.cached_many(name="pages", **options)(
            lambda numbers: {each: page(each) for each in numbers}
        )([number])[number]
    ),
    "async": lambda cache, page, apage, options: lambda number: asyncio.run(cache.cached(**options)(apage)(number)),
    "loader": lambda cache, page, apage, options: (
        lambda number: cache.get_or_load(str(number), lambda: page(number), **options)
    ),
}


@pytest.mark.parametrize(("kind", "load_timeout"), [*((kind, "400ms") for kind in CALLS), ("plain", "1h")])
def test_the_log_names_a_function_that_waits_beyond_its_load_timeout(alone, caplog, monkeypatch, kind, load_timeout):
    monkeypatch.setattr(_hints, "_logged_functions", set())
    origin = alone.throttle("origin", wait=None)

    def page(number):
        origin.pause("450ms")
        with origin:
            return number

    async def apage(number):
        await origin.apause("450ms")
        async with origin:
            return number

    cached = CALLS[kind](alone.cache("pages"), page, apage, {"load_timeout": load_timeout})
    assert [cached(1), cached(2)] == [1, 2]
    found = lines(caplog, "in the queue of the throttle 'origin' beyond its load_timeout")
    assert len(found) == (load_timeout == "400ms")
    assert all("of 0.4 s" in line and ("page" in line or kind == "list") for line in found)

"""The dashboard's top line names what blocks callers, and advises only what would help."""

import contextlib
import urllib.error

import pytest

import peerage
from peerage._monitoring import throttle_rows, throttle_text
from peerage._monitoring.diagnosis import cures
from peerage._monitoring.diagnosis.latest_runs import RUNS_ENOUGH
from peerage._monitoring.fleet import Fleet

pytestmark = pytest.mark.quick


def http_error(status):
    return urllib.error.HTTPError("http://upstream.example/?token=secret", status, "", None, None)


def snapshot(peers):
    """Return the statistics without waiting for the next interval."""
    figures = peers._node.figures
    figures._step -= 1
    figures.tick()
    return Fleet(peers._node).snapshot()


def call_through(peers, throttle, failure=None):
    """Call a cached function that enters the throttle, often enough for a verdict."""

    @peers.cache(ttl="1h").cached(name="feed")
    def feed(number):
        with throttle:
            if failure:
                raise failure

    for number in range(3 * RUNS_ENOUGH):
        with contextlib.suppress(urllib.error.HTTPError, peerage.ThrottledError):
            feed(number % 3 if failure else number)


def test_an_open_breaker_comes_first_with_the_class_of_its_failure(peers):
    peers.throttle("another").pause("1h")
    call_through(peers, peers.throttle("origin", failures=3, rest="1h"), http_error(500))
    found = snapshot(peers)
    level, line = found["verdict"]
    assert level == "bad"
    assert line.startswith(
        'The circuit breaker of the throttle "origin" is open, after failures with urllib.error.HTTPError. '
    )
    assert 'The throttle "another" is paused' in line
    assert [row["name"] for row in found["throttles"]] == ["origin", "another"]
    assert "refused by a throttle" in found["usage"][0]["says"]
    assert not any(word in str(found["verdict"]) + found["usage"][0]["says"] for word in ("raise", "expected"))
    assert "secret" not in str(found["throttles"])


def test_a_pause_gets_no_advice_to_raise_limits_even_after_its_end(peers):
    origin = peers.throttle("origin", rate="1000/s")
    origin.pause("1h")
    call_through(peers, origin)
    line = snapshot(peers)["verdict"][1]
    assert line.startswith(f'The throttle "origin" is paused for 60 min more, by {__file__}:')
    assert "raise" not in line
    origin.resume()
    assert snapshot(peers)["verdict"][1].endswith("A throttle has refused its runs. To see why, run: peerage throttle")


@pytest.mark.parametrize("limit", [{"rate": "1/h"}, {"concurrency": 1}, {"quota": "1/h"}])
def test_a_limit_that_refuses_is_named_in_the_advice(peers, limit):
    origin = peers.throttle("origin", wait=0, **limit)
    with origin:
        call_through(peers, origin)
        line = snapshot(peers)["verdict"][1]
    (option,) = limit
    assert "feed fails in 100 % of its runs" in line
    assert f'"origin" refuses callers at its {option} limit' in line
    assert line.endswith(f"raise {option}= or wait=")


def test_a_spent_quota_is_not_called_a_rate_limit(peers):
    origin = peers.throttle("origin", wait=0, quota="1/h")
    with origin, pytest.raises(peerage.ThrottledError, match=r"its quota is spent$") as refused, origin:
        pass
    assert refused.value.reason == "rate"


@pytest.mark.parametrize("is_cached", [False, True])
def test_a_kept_slot_is_named_in_place_of_a_higher_limit(peers, monkeypatch, is_cached):
    monkeypatch.setattr(throttle_rows, "LONG_BLOCK_S", -1)
    origin = peers.throttle("origin", concurrency=1, wait=0)

    def stream():
        with origin:
            yield

    next(dropped := stream())
    if is_cached:
        call_through(peers, origin)
    with pytest.raises(peerage.ThrottledError), origin:
        pass
    line = snapshot(peers)["verdict"][1]
    assert '"origin" has no free slot' in line
    assert f"{__file__}:{stream.__code__.co_firstlineno + 1}" in line
    assert "raise" not in line
    dropped.close()


def test_a_blocked_throttle_hides_no_function_that_fails_for_another_reason(peers):
    peers.throttle("origin").pause("1h")
    call_through(peers, contextlib.nullcontext(), http_error(500))
    level, line = snapshot(peers)["verdict"]
    assert level == "bad"
    assert line.startswith('The throttle "origin" is paused')
    assert "feed fails in 100 % of its runs" in line


def test_many_blocked_throttles_make_one_short_line(peers):
    for number in range(50):
        peers.throttle(f"host-{number}").pause("1h")
    level, line = snapshot(peers)["verdict"]
    assert level == "care"
    assert line.count('"host-') == 1
    assert line.endswith(". 49 more throttles are blocked")


def test_a_pause_is_blamed_only_on_the_call_that_ends_with_it():
    report = {"name": "a", "running": 0, "waiting": 0, "entered": 0, "refused": 0, "breaker_open": False}
    short = report | {"paused_seconds": 600, "pause_place": "short.py:1", "pause_left_seconds": 30}
    long = report | {"paused_seconds": 599.5, "pause_place": "long.py:1", "pause_left_seconds": 599.4}
    assert throttle_rows.merge([short, long])[0]["paused_by"] == "long.py:1"
    assert throttle_rows.merge([short])[0]["paused_by"] is None


@pytest.mark.parametrize(("name", "typed"), [("a b; rm", "'a b; rm'"), ("-x", "-- -x"), ("a\u202e\n", r"'a\u202e\n'")])
def test_an_advised_command_can_be_pasted(name, typed):
    assert throttle_text.command(name, "resume") == f"peerage throttle {typed} resume"


def test_a_function_that_fails_gets_no_advice_to_expect_a_class(peers):
    @peers.cache(ttl="1h").cached
    def page(number):
        raise http_error(500)

    for number in range(2 * RUNS_ENOUGH):
        with contextlib.suppress(urllib.error.HTTPError):
            page(number % 2)
    found = snapshot(peers)
    assert "give expected= a predicate" in found["verdict"][1]
    assert cures.EXPECT_ANSWERS in found["usage"][0]["says"]


def test_the_advised_predicate_takes_only_the_answers_for_no_failures(peers):
    @peers.cache(ttl="1h").cached(expected=lambda error: error.code == 404)
    def page(status):
        raise http_error(status)

    for status in 404, 404, 500:
        with pytest.raises(urllib.error.HTTPError):
            page(status)
    assert snapshot(peers)["usage"][0]["failed"] == 1


def test_the_caches_of_peerage_itself_have_no_row(peers):
    peers.once("codes", ttl="1m").put("value")
    peers.cache("peerage.shop").get("key")
    found = snapshot(peers)
    assert [row["cache"] for row in found["usage"]] == [row["name"] for row in found["caches"]] == ["peerage.shop"]

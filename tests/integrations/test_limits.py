"""The storage of `limits`: its strategies, and slowapi and Flask-Limiter over four workers. scripts/suites.sh runs
the tests that `limits` itself has."""

import time

import limits
import pytest
from limits.errors import ConfigurationError
from limits.storage import storage_from_string
from limits.strategies import FixedWindowRateLimiter, MovingWindowRateLimiter, SlidingWindowCounterRateLimiter
from rig.web_workers import Site

import peerage.integrations.limits  # noqa: F401
from peerage import testing

FIVE = limits.parse("5/hour")


@pytest.fixture
def storage():
    testing.clean()
    return storage_from_string("peerage://")


@pytest.mark.parametrize("strategy", [FixedWindowRateLimiter, SlidingWindowCounterRateLimiter])
def test_a_limit_holds_for_each_client_until_it_is_cleared(storage, strategy):
    limiter = strategy(storage)
    assert [limiter.hit(FIVE, "ann") for _ in range(7)] == [True] * 5 + [False] * 2
    assert not limiter.test(FIVE, "ann")
    assert limiter.get_window_stats(FIVE, "ann").remaining == 0
    assert limiter.hit(FIVE, "bob", cost=5)
    limiter.clear(FIVE, "ann")
    assert limiter.hit(FIVE, "ann")
    storage.reset()
    assert limiter.get_window_stats(FIVE, "bob").remaining == 5


@pytest.mark.moves_clock
def test_a_fixed_window_begins_with_the_first_hit(storage):
    limiter = FixedWindowRateLimiter(storage)
    assert limiter.hit(FIVE, cost=5)
    testing.advance("59m")
    assert not limiter.hit(FIVE)
    assert limiter.get_window_stats(FIVE).reset_time == pytest.approx(time.time() + 60, abs=5)
    testing.advance("61s")
    assert limiter.hit(FIVE)


def test_a_moving_window_is_refused_at_the_start(storage):
    with pytest.raises(NotImplementedError, match="Use 'sliding-window-counter'"):
        MovingWindowRateLimiter(storage)


@pytest.mark.parametrize("uri, options", [("peerage://10.0.0.1:7946", {}), ("peerage://", {"timeout": 3})])
def test_an_address_or_an_option_is_refused(uri, options):
    with pytest.raises(ConfigurationError, match="the storage is 'peerage://' without options"):
        storage_from_string(uri, **options)


@pytest.mark.parametrize("application, kind, strategy", [
    ("flask_app", "gthread", "fixed-window"),
    ("flask_app", "gthread", "sliding-window-counter"),
    ("fastapi_app", "uvicorn_worker.UvicornWorker", "fixed-window"),
])  # fmt: skip
def test_four_workers_have_one_limit(spawn, ports, peer_env, application, kind, strategy):
    site = Site(spawn, ports, peer_env(TEST_STRATEGY=strategy, PEER_TIMEOUT=5), f"limited_apps:{application}", kind)
    with site.each_worker() as workers:
        assert [worker.get("/") for worker in workers] == [(200, worker.pid) for worker in workers]
        assert sorted(status for status, _ in site.get_at_once("/", 76)) == [200] * 16 + [429] * 60
        assert [worker.get("/")[0] for worker in workers] == [429] * 4


@pytest.mark.moves_clock
def test_a_yearly_limit_lasts_a_year(storage):
    limiter, twice = FixedWindowRateLimiter(storage), limits.parse("2/year")
    assert limiter.hit(twice) and limiter.hit(twice)
    testing.advance(twice.get_expiry() - 3600)
    assert not limiter.hit(twice)
    testing.advance("2h")
    assert limiter.hit(twice)

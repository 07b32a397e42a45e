"""A result that is dependent only because it has used others keeps its own ttl."""

import asyncio
import random

import pytest

import peerage
import peerage.testing

pytestmark = pytest.mark.moves_clock

DAY_S = 86_400


@pytest.fixture
def cache(peers):
    return peers.cache()


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("inner_ttl", [0.5, 300])
@pytest.mark.parametrize("kind", ["plain", "async", "list", "loader", "Loaded"])
def test_it_outlives_what_it_has_used_until_that_is_invalidated(cache, kind, inner_ttl, is_warm):
    tokens = ["first"]
    token = cache.cached(name="token", ttl=inner_ttl)(lambda: tokens[-1])

    @cache.cached(ttl="1d")
    async def awaited():
        return token()

    many = cache.cached_many(name="many", ttl="1d")(lambda pks: {1: token()})
    outer = {
        "plain": cache.cached(name="plain", ttl="1d")(lambda: token()),
        "async": lambda: asyncio.run(awaited()),
        "list": lambda: many([1])[1],
        "loader": lambda: cache.get_or_load("key", token, ttl="1d"),
        "Loaded": cache.cached(name="own")(lambda: peerage.Loaded(token(), ttl="1d")),
    }[kind]
    is_warm and token()
    outer(), tokens.append("second"), peerage.testing.advance("1h")
    assert outer() == "first"
    token.invalidate()
    assert outer() == "second"


@pytest.mark.parametrize("options", [{}, {"ttl": "1d", "dependent": True}])
def test_without_a_ttl_or_with_the_option_it_expires_with_what_it_has_used(cache, options):
    token = cache.cached(name="token", ttl=300)(lambda: 1)
    outer = cache.cached(name="outer", **options)(lambda: token())
    assert outer.lookup().ttl_ms <= 300_000


@pytest.mark.parametrize("is_warm", [False, True])
@pytest.mark.parametrize("negative_ttl", [0, 30])
def test_a_stale_result_ends_all_above_it_after_a_second(cache, is_warm, negative_ttl):
    rates = [1]
    rate = cache.cached(name="rate", ttl=60, stale="1d", negative_ttl=negative_ttl)(lambda: rates[0])
    middle = cache.cached(name="middle", ttl="1d")(lambda: rate())
    top = cache.cached(name="top", ttl="1d")(lambda: middle())
    rate(), rates.clear(), peerage.testing.advance(90)
    is_warm and middle()
    assert top() == 1
    rates.append(2), peerage.testing.advance(40)
    assert top() == 2


def test_a_result_that_is_not_stored_leaves_none_above_it(cache):
    numbers = iter(range(9))
    inner = cache.cached(name="inner")(lambda: peerage.Loaded(next(numbers), ttl=0))
    outer = cache.cached(name="outer", ttl="1d")(lambda: inner())
    assert [outer(), outer()] == [0, 1]


@pytest.mark.parametrize("seed", range(5))
def test_a_drawn_chain_runs_exactly_when_a_model_says(cache, seed):
    """Each level calls the one below. The time steps are such that no result expires within a second of a call."""
    draw, ran, now = random.Random(seed), [], 0
    ttls = [draw.choice([15, 45, 305, DAY_S]) for _ in range(4)]
    declared = [draw.random() < 0.3 for _ in ttls]
    levels, ends = [], [0] * len(ttls)
    for at, ttl in enumerate(ttls):
        options = {"name": f"level {at}", "ttl": ttl, "dependent": declared[at] or None}
        levels.append(cache.cached(**options)(lambda at=at: ran.append(at) or (at and levels[at - 1]())))

    def expected_runs(at):
        if ends[at] > now:
            return []
        below = expected_runs(at - 1) if at else []
        ends[at] = min(now + ttls[at], ends[at - 1]) if at and declared[at] else now + ttls[at]
        return [at, *below]

    for _ in range(60):
        at = draw.randrange(len(levels))
        if draw.random() < 0.15:
            levels[at].invalidate()
            ends[at:] = [0] * len(ends[at:])
        ran.clear(), levels[at]()
        assert ran == expected_runs(at)
        step = draw.choice([0, 10, 100])
        step and peerage.testing.advance(step)
        now += step

"""An origin's row and the dashboard's top line agree, and describe the present. The clock is simulated."""

import random
import re

import pytest
from rig.seeds import seeds
from rig.simulated_origins import ORIGINS, FleetWithOrigins

WELL = "well", "All 4 workers are well"
CHAT, FEED = ORIGINS
SHOWN_S = 9.5  # the page polls twice a second
PAUSE = {"paused_seconds": 3600}


@pytest.fixture
def simulate(peers, monkeypatch):
    return lambda seed=0: FleetWithOrigins(peers, monkeypatch, random.Random(seed))


def row_of(fleet, origin=CHAT):
    return next(row for row in fleet.snapshot()["upstreams"] if row["origin"] == origin)


def state_of(fleet, origin=CHAT):
    return row_of(fleet, origin)["level"], row_of(fleet, origin)["says"]


def test_an_outage_of_posts_is_named_with_its_status(simulate):
    fleet = simulate()
    fleet.upstreams[CHAT].status = 500
    fleet.wait(SHOWN_S)
    assert re.match(rf"{CHAT} fails in \d+ % of its runs, last with HTTP 500", fleet.verdict()[1])
    assert (state_of(fleet), state_of(fleet, FEED)) == (("bad", "fails with HTTP 500"), ("well", "active"))
    fleet.upstreams[CHAT].status = 200
    fleet.wait(SHOWN_S)
    assert (fleet.verdict(), state_of(fleet)) == (WELL, ("well", "active"))


@pytest.mark.parametrize("timeout_s", [2, 8, 60])
@pytest.mark.parametrize("start_s", [0, 0.75, 1.5])
def test_a_hang_is_named_before_its_timeouts_and_for_as_long_as_it_lasts(simulate, timeout_s, start_s):
    fleet = simulate()
    fleet.wait(start_s)
    fleet.timeout_s = timeout_s
    fleet.upstreams[CHAT].takes_s = 3600
    fleet.wait(SHOWN_S - 1)
    for _ in range(25):
        fleet.wait(1)
        level, line = fleet.verdict()
        assert level == "bad"
        assert line.startswith(f"{CHAT} has sent no answer for ")
        assert state_of(fleet)[1].startswith("no answer for ")


def test_a_slow_upstream_hangs_only_when_it_is_slower_than_usual(simulate):
    fleet = simulate()
    fleet.upstreams[CHAT].takes_s = 20
    fleet.wait(40)
    fleet.upstreams[CHAT].rate = 0.02
    for _ in range(30):
        fleet.wait(3)
        assert fleet.verdict() == WELL
    fleet.timeout_s = fleet.upstreams[CHAT].takes_s = 3600
    fleet.wait(120)
    assert fleet.verdict()[1].startswith(f"{CHAT} has sent no answer")


def test_requests_that_hang_while_others_are_answered_are_named(simulate):
    fleet = simulate()
    for _ in range(3):
        fleet.send(CHAT, takes_s=3600)
    fleet.wait(SHOWN_S)
    level, line = fleet.verdict()
    assert (level, line.startswith(f"{CHAT} has sent no answer to 3 requests for up to ")) == ("care", True)


@pytest.mark.parametrize("rate", [0.2, 8], ids=["one request", "many"])
@pytest.mark.parametrize("blocked", [PAUSE, {"breaker_open": True}], ids=["pause", "breaker"])
def test_a_blocked_origin_hides_no_other_that_hangs(simulate, blocked, rate):
    fleet = simulate()
    fleet.throttles = {FEED: blocked}
    fleet.upstreams[CHAT].rate = rate
    fleet.upstreams[CHAT].takes_s = 3600
    fleet.send(CHAT)
    fleet.wait(SHOWN_S)
    assert FEED in fleet.verdict()[1]
    assert f"{CHAT} has sent no answer" in fleet.verdict()[1]


def test_an_open_breaker_hides_no_other_origin_with_the_same_status(simulate):
    fleet = simulate()
    fleet.throttles = {FEED: {"breaker_open": True, "failure": "HTTP 500", "failure_ago_seconds": 40}}
    fleet.upstreams[CHAT].status = 500
    fleet.wait(SHOWN_S)
    assert f"after failures with HTTP 500, 40 s ago. It waits for a request. {CHAT} fails in" in fleet.verdict()[1]
    assert state_of(fleet, FEED) == ("care", "breaker open (HTTP 500, 40 s ago), waits for a request")


def test_a_hang_that_turns_into_failures_gets_their_status(simulate):
    fleet = simulate()
    fleet.timeout_s = 8
    fleet.upstreams[CHAT].takes_s = 3600
    fleet.wait(20)
    fleet.set(CHAT, status=500, takes_s=0)
    fleet.wait(SHOWN_S)
    assert state_of(fleet) == ("bad", "fails with HTTP 500")
    assert not re.search("Timeout|no answer", fleet.verdict()[1])


def test_advice_on_a_reason_that_has_ended_has_its_age_and_then_goes(simulate):
    def advice():
        return next(row["says"] for row in fleet.snapshot()["usage"] if row["name"] == FEED)

    fleet = simulate()
    fleet.upstreams[FEED].status = 401
    fleet.wait(30)
    assert advice().endswith("Check the requests and their credentials.")
    fleet.set(FEED, status=200, rate=0.1)
    fleet.wait(20)
    assert re.search(r"credentials. The last of them was (1[89]|2\d) s ago.$", advice())
    fleet.wait(300)
    assert "credentials" not in advice()
    assert "status" not in row_of(fleet, FEED)["reasons"]


def test_keys_models_and_patterns_are_shown_under_their_origin(simulate):
    fleet = simulate()
    quota = {"quota": 1000, "quota_left": 600, "decides": True, "limits": {"quota": "1000/m"}}
    fleet.throttles = {
        CHAT: {},
        f"{CHAT}#model big": PAUSE,
        f"{CHAT}#model small": quota | {"running": 2},
        f"{CHAT}#model idle": {},
        f"{CHAT}#path /files/*": {"limits": {"concurrency": 2}},
        f"{FEED}#credentials-0123456789ab": PAUSE,
    }
    assert [(part["name"], part["says"], part["open"], part["quota_says"]) for part in row_of(fleet)["parts"]] == [
        ("/files/*", "active", 0, ""),
        ("model big", "paused for 60 min", None, ""),
        ("model small", "active", 2, "600 of 1,000"),
    ]
    assert state_of(fleet) == ("care", "model big: paused for 60 min")
    assert state_of(fleet, FEED) == ("care", "a key is paused for 60 min")


@pytest.mark.parametrize(("running", "says"), [(1, "active"), (8, "no free slot")])
def test_a_long_stream_after_refusals_is_a_problem_only_while_no_slot_is_free(simulate, running, says):
    fleet = simulate()
    refused = {"refusal": "concurrency", "refusal_ago_seconds": 26, "limits": {"concurrency": 8}}
    fleet.throttles = {CHAT: refused | {"running": running, "oldest_place": "a request", "oldest_seconds": 25}}
    assert state_of(fleet)[1] == says
    assert (fleet.verdict() == WELL) == (says == "active")


def test_open_requests_have_no_figure_without_limits(simulate):
    fleet = simulate()
    fleet.throttles = {CHAT: {}, FEED: {"limits": {"concurrency": 8}, "running": 3}}
    assert (row_of(fleet)["open"], row_of(fleet, FEED)["open"]) == (None, 3)


@pytest.mark.parametrize("seed", seeds(2))
def test_the_top_line_and_the_rows_follow_outages_hangs_and_pauses_of_two_origins(simulate, seed):
    draw = random.Random(seed)
    fleet = simulate(seed)
    fleet.timeout_s = draw.choice([8, 60])
    states = dict.fromkeys(ORIGINS, "well")
    story = []
    for _ in range(12):
        origin = draw.choice(ORIGINS)
        states[origin] = state = draw.choice(["well", "well", "fails", "hangs", "paused"])
        story.append((origin, state))
        fleet.set(origin, status=500 if state == "fails" else 200, takes_s=3600 if state == "hangs" else 0)
        fleet.throttles[origin] = PAUSE if state == "paused" else {}
        fleet.wait(SHOWN_S)
        line = fleet.verdict()[1]
        for each, state in states.items():
            level, says = state_of(fleet, each)
            assert (each in line, level != "well") == (state != "well",) * 2, (story, line, says)
            words = {"well": "active", "fails": "HTTP 500", "hangs": "no answer", "paused": "paused"}[state]
            assert words in says, (story, says)
            assert state == "well" or words in line, (story, line)
        fleet.wait(draw.choice([0, 1.25, 10]))
    for origin in ORIGINS:
        fleet.set(origin, rate=0, takes_s=0)
    fleet.wait(6)
    for row in fleet.snapshot()["upstreams"]:
        assert {name: count for name, count in fleet.outcomes[row["origin"]].items() if count} == row["outcomes"]
        assert row["requests"] == fleet.outcomes[row["origin"]].total()


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize(("failures", "says"), [(2, "active"), (3, "fails with HTTP 500"), (8, "fails with HTTP 500")])
def test_failures_in_a_row_count_also_right_after_successes(simulate, seed, failures, says):
    fleet = simulate(seed)
    fleet.set(CHAT, rate=0)
    fleet.wait(10)
    for status in [200] * 8 + [500] * failures:
        fleet.set(CHAT, status=status)
        fleet.send(CHAT)
        fleet.call()
    fleet.wait(5)
    assert state_of(fleet)[1] == says
    assert (fleet.verdict() == WELL) == (says == "active")


@pytest.mark.parametrize("origin", ORIGINS)
def test_refusals_are_named_but_are_no_runs_and_leave_the_last_failure(simulate, origin):
    fleet = simulate()
    fleet.set(origin, status=500)
    fleet.wait(2)
    fleet.set(origin, status=200)
    fleet.wait(2)
    fleet.set(origin, is_refused=True)
    fleet.wait(SHOWN_S)
    assert state_of(fleet, origin) == ("bad", "refuses callers")
    outcomes = fleet.outcomes[origin]
    for table in "functions", "usage":
        row = next(row for row in fleet.snapshot()[table] if row["name"] == origin)
        assert (row["runs"], row["failed"]) == (outcomes["answered"] + outcomes["failed"], outcomes["failed"])
        assert row["failure"]["exception"] == "HTTP 500"
    fleet.wait(20)
    assert "refused by a throttle" in next(row["says"] for row in fleet.snapshot()["usage"] if row["name"] == origin)
    fleet.set(origin, is_refused=False)
    fleet.wait(SHOWN_S)
    assert fleet.verdict() == WELL

"""The dashboard's top line describes the present, and gives the time of any earlier event. The clock is simulated."""

import json
import logging
import random
import re
import time

import pytest
from rig.seeds import seeds
from rig.simulated_fleet import FUNCTIONS, SimulatedFleet

from peerage import ThrottledError
from peerage._monitoring import ends, events, judgement, usage_text
from peerage._monitoring.diagnosis import failures, inquiry

pytestmark = pytest.mark.quick

WELL = "well", "All 4 workers are well"
FEED, PRICE = FUNCTIONS
ENDS = "kill", "kill all", "reload"
SHOWN_S = 9.5  # the page polls twice a second


@pytest.fixture
def simulate(peers, monkeypatch):
    return lambda seed=0: SimulatedFleet(peers, monkeypatch, random.Random(seed))


def texts(fleet):
    return [event["text"] for event in fleet.snapshot()["events"]]


def test_an_outage_ends_with_the_recovery_and_hides_no_later_problem(simulate):
    fleet = simulate()
    fleet.wait(60)
    fleet.failing = {FEED: 1}
    for seconds in SHOWN_S, 50:
        fleet.wait(seconds)
        level, line = fleet.verdict()
        assert level == "bad"
        assert re.match(r"shop.feed fails in \d+ % of its runs, last with ConnectionError, \d s ago", line)
    fleet.failing = {}
    fleet.wait(SHOWN_S)
    assert fleet.verdict() == WELL
    assert fleet.snapshot()["problems"] == []
    fleet.failing = {PRICE: 1}
    fleet.wait(SHOWN_S)
    assert fleet.verdict()[1].startswith("shop.price fails")
    assert FEED not in fleet.verdict()[1]


@pytest.mark.parametrize(("share", "level"), [(0.02, "well"), (0.5, "bad")])
def test_a_function_fails_if_more_than_a_tenth_of_its_runs_do(simulate, share, level):
    fleet = simulate()
    fleet.failing = {FEED: share}
    fleet.wait(SHOWN_S)
    for _ in range(15):
        fleet.wait(2)
        assert fleet.verdict()[0] == level


def test_a_function_that_nobody_has_tried_since_its_outage_has_the_time_beside_it(simulate):
    fleet = simulate()
    fleet.failing = {FEED: 1}
    fleet.wait(10)
    fleet.rates[FEED] = 0
    fleet.wait(30)
    level, line = fleet.verdict()
    assert level == "care"
    assert re.match(r"shop.feed last failed with ConnectionError, (2[89]|3\d) s ago", line)
    fleet.wait(40)
    assert fleet.verdict() == WELL


def test_a_function_that_seldom_runs_is_named_too(simulate):
    fleet = simulate()
    fleet.rates[FEED] = 0.1
    fleet.failing = {FEED: 1}
    fleet.wait(45)
    for _ in range(10):
        fleet.wait(2)
        assert fleet.verdict()[1].startswith(FEED)


def refuse(fleet, seconds):
    """Let each worker be refused once a second."""
    for _ in range(seconds):
        for worker in fleet.workers:
            worker.run(FEED, fails=True, error=ThrottledError)
        fleet.wait(1)


def test_the_newest_failure_keeps_its_own_time_while_runs_are_refused(simulate):
    fleet = simulate()
    fleet.rates[FEED] = 0

    def last_failure():
        (row,) = (row for row in fleet.snapshot()["functions"] if row["name"] == FEED)
        return row["failure"]["exception"], row["failure"]["ago_seconds"]

    fleet.workers[-1].run(FEED, fails=True)
    fleet.wait(20)
    fleet.workers[0].run(FEED, fails=True, error=TimeoutError)
    for seconds in 10, 20:
        refuse(fleet, 10)
        assert last_failure() == ("TimeoutError", pytest.approx(seconds, abs=2.5))
    fleet.workers[1].run(FEED, fails=False)
    refuse(fleet, 10)
    assert last_failure() == ("peerage.ThrottledError", pytest.approx(1, abs=2.5))
    fleet.workers[1].run(FEED, fails=False)
    fleet.wait(10)
    assert last_failure() == ("TimeoutError", pytest.approx(40, abs=2.5))


@pytest.mark.parametrize("throttle", ["bank", FEED], ids=["any throttle", "its own throttle"])
@pytest.mark.parametrize("state", [{"paused_seconds": 3600}, {"breaker_open": True}], ids=["pause", "breaker"])
def test_the_top_line_stays_the_same_while_a_throttle_is_blocked(simulate, throttle, state):
    fleet = simulate()
    fleet.rates[FEED] = 0
    fleet.throttles = {throttle: state}
    refuse(fleet, 6)
    verdicts = set()
    for worker in fleet.workers * 3:
        refuse(fleet, 2)
        worker.run(FEED, fails=True)  # a trial run, or a run that began before the pause
        for _ in range(2):
            fleet.wait(1)
            verdicts.add(fleet.verdict())
    ((level, line),) = verdicts
    assert (level, line.count(FEED)) == ("bad", 1)


@pytest.mark.parametrize("is_missed", [True, False])
def test_a_death_stays_for_a_minute_although_its_address_is_in_use_again(simulate, is_missed):
    fleet = simulate()
    killed = fleet.workers[0]
    fleet.kill(killed, is_missed=is_missed)
    fleet.wait(50)
    level, line = fleet.verdict()
    assert (level, re.sub(r"5\d", "50", line)) == ("bad", "1 worker died 50 s ago")
    assert [row["state"] for row in fleet.snapshot()["members"] if row["address"] == killed.address] == [
        "ready",
        "dead",
    ]
    fleet.wait(11)
    assert fleet.verdict() == WELL


def test_a_crash_loop_is_named_while_it_lasts(simulate):
    fleet = simulate()
    for _ in range(5):
        fleet.kill(fleet.workers[-1])
        fleet.wait(4)
    assert fleet.verdict()[1].startswith(
        "Workers are in a crash loop: 5 workers died within a minute, the last one 4 s"
    )
    fleet.wait(5)
    assert fleet.verdict()[1].startswith("5 workers died within a minute, the last one 9 s ago")


def test_workers_that_die_together_are_no_crash_loop(simulate):
    fleet = simulate()
    for worker in fleet.workers[:3]:
        fleet.kill(worker)
    fleet.wait(4)
    assert fleet.verdict()[1].startswith("3 workers died")


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("together", [False, True], ids=["in turn", "together"])
def test_deaths_outlast_their_witnesses(simulate, together, seed):
    fleet = simulate(seed)
    del fleet.workers[2:]
    for turn in range(1, 7):
        fleet.kill_all() if together else fleet.kill(fleet.workers[0], is_missed=turn % 3 == 0)
        fleet.wait(5)
        line = fleet.verdict()[1]
        assert re.search(rf"\b{2 * turn if together else turn} workers? died", line)
        assert ("crash loop" in line) == (turn >= judgement.LOOP_DEATHS_MIN)
    fleet.wait(ends.GONE_S)
    assert fleet.verdict() == ("well", "All 2 workers are well")


def test_a_worker_is_only_missing_until_its_death_is_known(simulate):
    fleet = simulate()
    stalled = fleet.workers.pop().address
    fleet.log(f"{stalled} is down")
    fleet.wait(16)
    found = fleet.snapshot()
    assert found["verdict"][0] == "bad"
    assert found["verdict"][1].startswith("1 worker has been missing for 16 s. ")
    assert found["members"][-1]["says"] == "missing for 16 s"
    fleet.start(stalled)
    fleet.wait(2)
    assert fleet.verdict() == ("bad", "1 worker died 18 s ago")


def test_neither_a_reload_nor_a_stall_is_a_death(simulate):
    fleet = simulate()
    fleet.reload()
    fleet.wait(4)
    stalled = fleet.workers[0].address
    fleet.log(f"{stalled} is down")
    fleet.log(f"{stalled} is back")
    fleet.wait(4)
    assert fleet.verdict() == WELL


def test_a_fleet_without_any_answer_is_not_well(simulate):
    assert judgement.judge(simulate().snapshot() | {"members": []})[:2] == ("bad", "No worker answers")


def test_an_event_is_listed_as_often_as_it_has_happened(simulate):
    fleet = simulate()
    for _ in range(3):
        fleet.log("Redis is away", logging.WARNING)
        fleet.wait(4)
    assert texts(fleet).count("Redis is away") == 3


def test_an_open_breaker_that_a_new_worker_finds_is_not_said_to_have_opened_then(simulate):
    fleet = simulate()
    fleet.reload()
    fleet.log("Throttle 'bank' has opened its circuit breaker, after too many failures in a row", logging.WARNING)
    fleet.wait(2)
    assert texts(fleet)[0] == "Throttle 'bank' has an open circuit breaker, after too many failures in a row"


def test_a_new_worker_brings_only_its_own_join(simulate):
    fleet = simulate()
    fleet.wait(events.SAME_S + 1)
    before = texts(fleet)
    fleet.start("10.0.0.2:7946")
    fleet.wait(5)
    assert texts(fleet) == ["10.0.0.2:7946 joined", *before]


@pytest.mark.parametrize("replacer", [0, 1], ids=["the same worker", "another worker"])
def test_a_stale_result_is_not_claimed_once_it_is_replaced(simulate, replacer):
    fleet = simulate()
    fleet.rates[FEED] = 0
    fleet.wait(1)
    fleet.workers[0].run(FEED, fails=True, stale_s=110)
    fleet.wait(20)
    assert "callers get stale results that are up to 2 min old" in fleet.verdict()[1]
    fleet.workers[0].run(FEED, fails=True, stale_s=130)
    fleet.wait(0.25)
    fleet.workers[replacer].run(FEED, fails=False)
    fleet.wait(SHOWN_S)
    assert fleet.verdict() == WELL
    assert [row["failure"]["stale_seconds"] for row in fleet.snapshot()["functions"] if row["failure"]] == [None]


def test_the_advice_on_an_outage_ends_with_it(peers, monkeypatch):
    monkeypatch.setattr(failures, "MOMENT_S", -1)
    invert = peers.cache("c", ttl="1h").cached(name="invert")(lambda number: 1 / number)
    for _ in range(40):
        with pytest.raises(ZeroDivisionError):
            invert(0)
    assert "raise an exception" in inquiry.ask_fleet(peers._node, "invert")[0]["says"]
    time.sleep(0.01)
    invert(1)
    assert "raise an exception" not in inquiry.ask_fleet(peers._node, "invert")[0]["says"]


def test_a_debt_and_an_earlier_refusal_are_put_into_words(simulate):
    fleet = simulate()
    fleet.throttles = {
        "model": {"quota": 1000, "quota_left": -2500, "decides": True},
        "bank": {"refusal": "rate", "refusal_ago_seconds": 40},
    }
    found = fleet.snapshot()
    assert found["verdict"][1].startswith('The throttle "model" has spent its quota of 1,000, with a debt of 2,500')
    assert [row["cause"] for row in found["throttles"]] == ["rate limit reached, 40 s ago", "quota spent"]
    assert found["problems"][0]["said"] == 'The throttle "bank" refused callers at its rate limit, 40 s ago'


@pytest.mark.parametrize(
    ("seconds", "words"),
    [(0, "-"), (1e-5, "<1 ms"), (0.9999, "1.0 s"), (119.9, "2 min"), (86_399, "1 day"), (130_000, "1.5 days")],
)
def test_a_duration_reads_as_people_say_it(seconds, words):
    assert usage_text.duration(seconds) == words


@pytest.mark.parametrize("seed", seeds(2))
def test_the_top_line_follows_outages_recoveries_pauses_kills_and_reloads(simulate, seed):
    draw = random.Random(seed)
    fleet = simulate(seed)
    fleet.rates = {name: draw.choice([1, 4, 20]) for name in FUNCTIONS}
    killed_at = -ends.GONE_S
    story = []
    for _ in range(20):
        story.append(event := draw.choice(["outage", "recovery", "recovery", "pause", "resume", *ENDS]))
        name = draw.choice(FUNCTIONS)
        match event:
            case "outage":
                fleet.failing[name] = 1
            case "recovery":
                fleet.failing.pop(name, None)
            case "pause":
                fleet.throttles = {"bank": {"paused_seconds": 3600}}
            case "resume":
                fleet.throttles = {"bank": {}}
            case "kill":
                fleet.kill(draw.choice(fleet.workers), is_missed=draw.random() < 0.5)
                killed_at = fleet.clock.now
            case "kill all":
                fleet.kill_all()
                killed_at = fleet.clock.now
            case "reload":
                fleet.reload()
        fleet.wait(SHOWN_S)
        if -1 <= fleet.clock.now - killed_at - ends.GONE_S < 0:  # a heartbeat dates a death only to the second
            fleet.wait(1)
        found = fleet.snapshot()
        level, line = found["verdict"]
        is_paused = bool(fleet.throttles.get("bank"))
        has_died = fleet.clock.now - killed_at < ends.GONE_S
        named = {name for name in FUNCTIONS if name in line}
        assert named <= fleet.failing.keys(), story
        assert bool(named) == bool(fleet.failing), story
        assert ("is paused" in line) == is_paused, story
        assert bool(re.search(r"died.* \d+ s ago", line)) == has_died, story
        assert level == ("bad" if fleet.failing or has_died else "care" if is_paused else "well"), story
        assert "hidden" not in json.dumps(found)
        fleet.wait(draw.choice([0, 1.25, 30]))

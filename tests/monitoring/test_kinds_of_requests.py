"""The health of an origin is judged for each model or method, beside healthy traffic. The clock is simulated."""

import random

import pytest
from rig.seeds import seeds
from rig.simulated_origins import ORIGINS, FleetWithOrigins, Upstream

from peerage._monitoring import throttle_rows
from peerage._monitoring.diagnosis import series

WELL = "well", "All 4 workers are well"
API = ORIGINS[0]
SHOWN_S = 9.5  # the page polls twice a second
FOREVER_S = 3600
PAUSE = {"paused_seconds": 30}


@pytest.fixture
def simulate(peers, monkeypatch):
    """Return a fleet whose only origin has been getting three GETs a second, and a chat every 3 s, for a while."""

    def make(seed=0, warm_s=20, **of_chat):
        kinds = {
            "GET": Upstream(API, "GET", rate=3),
            "chat": Upstream(API, model="big", **{"rate": 1 / 3} | of_chat),
        }
        fleet = FleetWithOrigins(peers, monkeypatch, random.Random(seed), kinds)
        fleet.timeout_s = 600
        fleet.wait(warm_s)
        return fleet

    return make


def state_of(fleet):
    row = next(row for row in fleet.snapshot()["upstreams"] if row["origin"] == API)
    return row["level"], row["says"]


def assert_stays_well(fleet, seconds):
    for _ in range(seconds // 2):
        fleet.wait(2)
        assert fleet.verdict() == WELL


def until_sent(fleet, kind, count):
    """Wait until `count` more requests of this kind have been sent, and the monitors have had time to see them."""
    count += fleet.sent[kind]
    while fleet.sent[kind] < count:
        fleet.wait(0.25)
    fleet.wait(4)


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("status", [500, 401, 429])
def test_one_model_that_fails_is_named_after_its_third_request(simulate, status, seed):
    fleet = simulate(seed)
    fleet.set("chat", status=status)
    until_sent(fleet, "chat", 3)
    for _ in range(10):
        level, line = fleet.verdict()
        assert (level, f"(model big), last with HTTP {status}" in line) == ("bad", True), line
        assert ("credentials" in line) == (status == 401)
        assert state_of(fleet) == ("bad", f"model big: fails with HTTP {status}")
        fleet.wait(2)
    assert not any(row["says"] for row in fleet.snapshot()["usage"] if "ttl=" in row["says"])
    fleet.set("chat", status=200)
    until_sent(fleet, "chat", 1)
    assert fleet.verdict() == WELL


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("is_released", [True, False], ids=["all at once", "each after 45 s"])
def test_an_earlier_hang_does_not_delay_the_news_of_the_next(simulate, seed, is_released):
    fleet = simulate(seed, warm_s=0.75 * seed)
    if is_released:
        fleet.set("chat", takes_s=FOREVER_S)
        fleet.wait(45)
    else:
        fleet.set("chat", rate=0)
        for _ in range(15):
            fleet.send("chat", takes_s=45)
            fleet.wait(3)
    fleet.set("chat", takes_s=0, rate=1 / 3)
    fleet.wait(60)
    assert fleet.verdict() == WELL
    fleet.set("chat", takes_s=FOREVER_S)
    fleet.wait(10)
    level, line = fleet.verdict()
    assert (level, "has sent no answer for" in line, "(model big)" in line) == ("bad", True, True), line


def test_streams_that_stall_hang_although_their_heads_come(simulate):
    fleet = simulate(gap_s=0.25, rate=1)
    fleet.set("chat", gap_s=FOREVER_S)
    fleet.wait(SHOWN_S)
    assert (fleet.verdict()[0], "(streams of model big)" in fleet.verdict()[1]) == ("bad", True)
    assert state_of(fleet)[1].startswith("streams of model big: no answer for ")
    assert next(row["oldest"] for row in fleet.snapshot()["functions"] if row["name"] == API) > 4


def test_a_model_that_has_never_answered_is_serious_only_after_90_s(simulate):
    fleet = simulate(warm_s=0, takes_s=FOREVER_S)
    fleet.wait(10)
    assert (fleet.verdict()[0], "(model big)" in fleet.verdict()[1]) == ("care", True)
    fleet.wait(85)
    assert fleet.verdict()[0] == "bad"


def test_one_models_breaker_hides_no_other_model_that_fails(simulate):
    fleet = simulate(status=500)
    breaker = {"breaker_open": True, "failure": "HTTP 500", "failure_ago_seconds": 1}
    fleet.throttles = {f"{API}#model other": breaker, API: breaker}
    assert "(model big), last with HTTP 500" in fleet.verdict()[1]
    fleet.throttles = {f"{API}#model big": breaker}
    assert fleet.verdict()[1].count("big") == 1


@pytest.mark.parametrize("pause_s", [1, 3, 30])
def test_the_end_of_a_pause_is_well_at_once(simulate, pause_s):
    fleet = simulate(rate=8)
    fleet.set("chat", status=429)
    fleet.wait(0.75)
    fleet.throttles = {API: {}, f"{API}#model big": PAUSE}
    fleet.wait(pause_s)
    fleet.set("chat", status=200)
    fleet.throttles = {API: {}}
    for _ in range(20):
        assert fleet.verdict() == WELL
        fleet.wait(0.25)


def test_the_sentences_on_two_throttles_keep_their_order():
    def names(*refused):
        reports = [throttle_rows.idle_report(name) | PAUSE for name in "ab"]
        rows = throttle_rows.merge(report | {"refused": count} for report, count in zip(reports, refused, strict=True))
        return [row["name"] for row in rows]

    assert names(1, 2) == names(2, 1)


def test_the_series_of_kinds_are_bounded_and_invented_models_get_none(simulate, monkeypatch):
    monkeypatch.setattr(series, "KINDS_MAX", 10)
    fleet = simulate()
    figures = fleet.workers[0].figures
    counts = fleet.workers[0].counts[API]
    labels = set()
    for number in range(500):
        sending = counts.begin(b"POST", b"%s-%d" % (b"real" if number % 2 else b"invented", number), 0, False)
        sending.sent()
        sending.head(200 if number % 2 else 404, False)
        sending.end()
        if number % 50 == 0:
            labels |= {point.kind for point in figures.read_series()}
    assert len(labels - {"", "(other)"}) == 10
    assert not any("invented" in label for label in labels)


def draw_traffic(draw):
    """Return several models and methods, with slow and streamed answers, and visitors who get 401 and 404."""
    kinds = {
        "GET": Upstream(API, "GET", rate=3, stray=draw.choice([(), (404,), (401, 404)])),
        "DELETE": Upstream(API, "DELETE", rate=draw.choice([0.2, 2]), takes_s=0.25),
        "model slow": Upstream(API, model="slow", rate=draw.choice([0.1, 1]), takes_s=60, spread=1.5),
        "model uneven": Upstream(API, model="uneven", rate=draw.choice([0.3, 2]), takes_s=3, spread=3),
        "model open": Upstream(API, model="open", rate=draw.choice([1, 3]), stray=(401, 401, 404)),
    }
    for name in "ab":
        gap_s = draw.choice([None, 0.25, 0.5])
        kinds[f"model {name}"] = Upstream(API, model=name, rate=draw.choice([1 / 3, 1, 4]), gap_s=gap_s, spread=1.5)
    return kinds


@pytest.mark.parametrize("seed", seeds(2))
def test_a_fault_in_one_kind_of_mixed_traffic_is_named_and_healthy_traffic_raises_no_alarm(simulate, seed):
    draw = random.Random(seed)
    fleet = simulate(seed, warm_s=0)
    fleet.upstreams = draw_traffic(draw)
    fleet.wait(120)
    for kind in draw.sample(["GET", "DELETE", "model a", "model b"], 4):
        assert_stays_well(fleet, 30)
        upstream = fleet.upstreams[kind]
        healthy = {field: getattr(upstream, field) for field in ("status", "takes_s", "gap_s", "stray")}
        faults = [({"status": status}, f"HTTP {status}") for status in (500, 503, 401)]
        faults += [({field: FOREVER_S}, "no answer") for field in ("takes_s", "gap_s") if healthy[field] is not None]
        fault, words = draw.choice(faults)
        fleet.set(kind, stray=(), **fault)
        began = fleet.clock.now
        until_sent(fleet, kind, 3)
        fleet.wait(max(began + SHOWN_S - fleet.clock.now, 1))
        level, line = fleet.verdict()
        assert (level, f"{kind})" in line, words in line, line.count(API)) == ("bad", True, True, 1), (fault, line)
        assert f"{kind}: " in state_of(fleet)[1] and words in state_of(fleet)[1]
        fleet.set(kind, **healthy)
        until_sent(fleet, kind, 2)
    assert_stays_well(fleet, 60)

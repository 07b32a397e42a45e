"""The metrics have a bounded number of series for any number of throttles, and still count every caller."""

import contextlib

import pytest
from rig import joined, started, until
from rig.releases import LAST, PRESENT, python
from rig.throttle_fleet import PROGRAM

import peerage
from peerage import metrics
from peerage._monitoring.diagnosis.throttle_series import NAMES_MAX, OTHER


def scrape(peers):
    """Return the value of each series of throttles, by its metric and its label."""
    return {
        (family.metric.removeprefix("peerage_throttle_"), labels["throttle"]): value
        for family in metrics.families(peers)
        if family.metric.startswith("peerage_throttle_")
        for labels, value in family.samples
    }


def enter(peers, *names):
    for name in names:
        with peers.throttle(name):
            pass


def hosts(first, count):
    return [f"host-{number}" for number in range(first, first + count)]


@pytest.mark.quick
@pytest.mark.parametrize("between_scrapes", [70, 450])
def test_later_names_are_added_up_and_no_counter_falls(peers, between_scrapes):
    before = {}
    for turn in range(6):
        enter(peers, *hosts(turn * between_scrapes, between_scrapes), "main")
        now = scrape(peers)
        assert before.keys() <= now.keys()
        assert all(now[series] >= value for series, value in before.items() if series[0] == "entered")
        before = now
    entered = {name: value for (metric, name), value in now.items() if metric == "entered"}
    assert len(entered) == NAMES_MAX + 1
    assert sum(entered.values()) == 6 * (between_scrapes + 1)
    if between_scrapes < NAMES_MAX:  # otherwise the engine has forgotten the count of "main" between the scrapes
        assert entered["main"] == 6


@pytest.mark.quick
def test_few_names_have_no_sum(peers):
    enter(peers, "a", "b")
    assert {name for _, name in scrape(peers)} == {"a", "b"}


@pytest.mark.quick
def test_the_state_of_a_later_name_shows_in_the_sum(peers):
    enter(peers, *hosts(0, NAMES_MAX))
    assert scrape(peers)["breaker_open", OTHER] == 0
    peers.throttle("paused").pause("1h")
    for _ in range(3):
        with contextlib.suppress(KeyError, peerage.ThrottledError), peers.throttle("down", failures=1, rest="1h"):
            raise KeyError
    with peers.throttle("busy"):
        found = scrape(peers)
    assert [found[metric, OTHER] for metric in ("breaker_open", "running", "entered", "refused")] == [1, 1, 2, 2]
    assert found["paused_seconds", OTHER] > 3000


@pytest.mark.quick
def test_a_throttle_with_the_name_of_the_sum_has_no_second_series(peers):
    enter(peers, OTHER, *hosts(0, NAMES_MAX - 1))
    lines = [line for line in metrics.text(peers).split("\n") if line.startswith("peerage_throttle_entered")]
    assert [line[-2:] for line in lines if OTHER in line] == [" 1"]


def test_a_worker_of_the_last_release_keeps_its_series(worker, peer_env):
    old, new = joined(started([worker(python(LAST, PROGRAM)), worker(python(PRESENT, PROGRAM))]))
    assert old("hold", "old") == new("hold", "new") == "entered"
    with peerage.Peers.from_env(peer_env()) as peers:
        until(
            lambda: {("running", "old"), ("running", "new")} <= {key for key, value in scrape(peers).items() if value}
        )

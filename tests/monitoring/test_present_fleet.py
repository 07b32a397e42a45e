"""With real workers, the monitors agree on the present: after a reload, beside the last release, and on two hosts."""

import contextlib
import json
import re
import signal

import pytest
from rig import hosts, until
from rig.cluster import Cluster, agree
from rig.deploys import Deploys
from rig.releases import LAST, PRESENT

import peerage
from peerage._monitoring.fleet import Fleet

SHOP = """
import contextlib, threading, time

def block():
    peerage.throttle("paused").pause("1d")
    with contextlib.suppress(KeyError), peerage.throttle("broken", failures=1, rest="1h"):
        raise KeyError
    with peerage.throttle("model", quota="1000/300d").turn(cost=1500):
        pass

def load(number):
    if row() == "down":
        raise ConnectionError
    return number

feed = cache.cached(name="feed", ttl=1, stale="1h")(load)

def visit_forever():
    while True:
        with contextlib.suppress(ConnectionError):
            feed(time.monotonic_ns())
        time.sleep(0.1)

def begin():
    threading.Thread(target=visit_forever, daemon=True).start()
"""
CAUSES = (
    "[[row['name'], row['cause']] for row in "
    "__import__('peerage._monitoring.fleet', fromlist=['']).Fleet(peers._node).snapshot()['throttles']]"
)


@pytest.fixture
def site(peer_env, tmp_path):
    with contextlib.closing(Deploys(peer_env(), tmp_path)) as made:
        made.write("well")
        yield made


@pytest.fixture
def monitor(peer_env):
    with peerage.Peers.from_env(peer_env(), observer=True) as observer:
        yield Fleet(observer._node)


def findings(site):
    """Return what the doctor finds wrong with the running fleet."""
    found = json.loads(site.command("doctor", "--json").stdout)["findings"]
    return [(one["kind"], one["said"]) for one in found if one["about"] in ("workers", "functions", "throttles")]


@pytest.mark.parametrize("overlaps", [True, False], ids=["handoff", "restart"])
def test_what_blocks_callers_is_shown_with_its_cause_after_a_reload(site, overlaps):
    site.keep_state()
    site.start(SHOP, SHOP)
    site.workers[0]("block()")
    for _ in range(2):
        old = list(site.workers)
        if overlaps:
            site.start(SHOP, SHOP)
        site.stop(*old)
        if not overlaps:
            site.start(SHOP, SHOP)
    found = json.loads(site.command("top", "--json").stdout)
    causes = {row["name"]: row["cause"] for row in found["throttles"]}
    assert causes == dict(site.workers[0](CAUSES))
    assert causes.pop("paused").startswith(f"pause() at {site.folder}")
    assert causes == {"broken": "KeyError", "model": "quota spent"}
    said = [(problem["kind"], problem["said"]) for problem in found["problems"]]
    of_time = r", \d+ s ago|\. It waits for a request"
    assert re.sub(of_time, "", str(findings(site))) == re.sub(of_time, "", str(said))
    assert [kind for kind, _ in findings(site)] == ["breaker-open", "paused", "quota-spent"]
    assert "shop.py:" in site.command("throttle", "paused").stdout


@pytest.mark.parametrize("releases", [(PRESENT, LAST), (LAST, LAST)], ids=["mixed", "last"])
def test_an_outage_ends_with_the_recovery_beside_the_last_release(site, monitor, releases):
    for release in releases:
        site.start(SHOP, release=release)
    site.write("down")
    site.everywhere("begin()")
    until(lambda: " fails in 100 % of its runs" in monitor.snapshot()["verdict"][1])
    site.write("well")
    until(lambda: monitor.snapshot()["verdict"] == ("well", "All 2 workers are well"))


def test_no_monitor_claims_a_stale_result_that_another_worker_has_replaced(site, monitor):
    first, second = site.start(SHOP, SHOP)
    first("[feed(number) for number in range(8)], time.sleep(1.1)")
    site.write("down")
    first("[feed(number) for number in range(8)]")
    until(lambda: "callers get stale results" in monitor.snapshot()["verdict"][1])
    assert [kind for kind, _ in findings(site)] == ["function-fails"]
    site.write("well")
    second("[feed.refresh(number) for number in range(8)]")
    until(lambda: monitor.snapshot()["verdict"] == ("well", "All 2 workers are well"), 20)
    assert "stale" not in site.command("explain", "feed").stdout
    assert site.command("doctor").stdout.endswith("all is well\n")


def test_deaths_that_no_running_worker_has_seen_are_counted_once(site):
    site.start(SHOP, SHOP)
    site.stop()
    site.start(SHOP, SHOP)
    assert findings(site) == []
    site.stop(site.workers[0], kills=True)
    site.start(SHOP)
    site.stop(kills=True)
    site.start(SHOP, SHOP)
    ((_, said),) = findings(site)
    assert "3 workers died within a minute" in said


def test_a_stopped_worker_is_not_called_dead_before_it_is(site, monitor):
    stopped = site.start(SHOP, SHOP, SHOP)[-1].process
    until(lambda: monitor.snapshot()["verdict"] == ("well", "All 3 workers are well"))
    stopped.send_signal(signal.SIGSTOP)
    try:
        until(lambda: monitor.snapshot()["members"][-1]["state"] == "dead")
        assert monitor.snapshot()["verdict"][1].startswith("1 worker has been missing")
        assert [kind for kind, _ in findings(site)] == ["missing"]
    finally:
        stopped.kill()
    until(lambda: monitor.snapshot()["verdict"][1].startswith("1 worker died"))


def test_each_host_shows_a_death_and_a_partition_for_as_long_as_they_matter(peer_env, tmp_path):
    if why := hosts.why_not():
        pytest.skip(why)
    with contextlib.closing(Cluster(peer_env(), tmp_path, hosts=2)) as cluster:
        here, _, there, killed = cluster.start([0, 0, 1, 1])
        until(lambda: agree(cluster.workers))

        def both_say(words):
            return all(words in worker("verdict")[1] for worker in (here, there))

        until(lambda: both_say("All 4 workers are well"))
        cluster.kill([killed])
        cluster.start([1])
        until(lambda: agree(cluster.workers))
        assert both_say("1 worker died")
        with cluster.isolated(1):
            until(lambda: both_say("1 host of PEERS is missing"), 120)
        until(lambda: not any("missing" in worker("verdict")[1] for worker in (here, there)))

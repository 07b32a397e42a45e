"""One fleet on three hosts goes through a rolling restart, a partition and a stalled decider, and keeps its limits."""

import contextlib
import time

import pytest
from rig import DEADLINE_S, hosts, started, until
from rig.cluster import stalled
from rig.releases import PRESENT, python
from rig.throttle_fleet import decider_first, most_at_once

COMMAND = python(PRESENT, "import spending_worker; spending_worker.main()")
PLACES = 0, 0, 1, 1, 2, 2
SLOTS = 3
OPEN = {"failures": 1, "rest": "1h"}
HEALTHY = {"failures": 3, "rest": "1h"}
# Each of these allows 400 blocks, and gains none during the test.
BUDGETS = {"burst": {"rate": "400/300d", "burst": 400}, "quota": {"quota": "4000/300d", "cost": 10}}


class Site:
    """Two workers on each host and a guest on the first. All workers keep asking for the slots of one throttle."""

    def __init__(self, net, launch):
        self.net = net
        self.launch = launch
        self.workers = started([self.start(host) for host in PLACES])
        self.guest = started([self.start(0, PEER_ROLE="guest")])[0]
        self.past_blocks = []
        self.await_members(self.workers)
        for one in self.workers:
            one("crowd", "origin", concurrency=SLOTS)

    @property
    def processes(self):
        return [*self.workers, self.guest]

    def start(self, host, **settings):
        address = self.net.address(host)
        command = self.net.command(host, *COMMAND)
        one = self.launch(command, PEERS=self.net.peers, PEER_LISTEN=address, PEER_ADVERTISE_ADDR=address, **settings)
        one.host = host
        return one

    def replace(self, at):
        self.past_blocks += self.workers[at]("disperse")
        self.workers[at] = self.start(PLACES[at])
        self.workers[at]("crowd", "origin", concurrency=SLOTS)

    def await_members(self, workers):
        """Wait until each of these workers lists just these as owners, and reports to their decider."""

        def is_whole(one):
            members = one("members")
            one.address = next(member["address"] for member in members if member["self"])
            owners = sum(member["owns"] and not member["joining"] for member in members)
            return owners == len(workers) and not one("stats")["throttles_sharing"]

        until(lambda: all(map(is_whole, workers)), what="the workers did not find each other")

    def await_turns(self, workers):
        since = time.monotonic()
        until(lambda: all(sum(began > since for began, _ in one("blocks")) >= 4 for one in workers), what="one starves")

    def await_healing(self):
        self.await_members(self.workers)
        until(lambda: not self.guest("stats")["throttles_sharing"])
        for one in self.processes:
            one("throttle", "origin", "resume")  # it returns once the decider has this process's report
        self.await_turns(self.workers)

    def most_blocks_since(self, since):
        self.await_turns(self.workers)
        blocks = self.past_blocks + [block for one in self.workers for block in one("blocks")]
        return most_at_once([block for block in blocks if block[0] > since])

    def assert_restricted(self, paused):
        for one in self.processes:
            assert [one("hold", name) for name in paused] == ["paused"] * len(paused)
            assert one("hold", "resumed") == "entered"
            assert one("hold", "open", **OPEN) == "breaker"


def restart_all(site):
    site.guest("throttle", "paused", "pause", "1h")
    site.workers[0]("throttle", "resumed", "pause", "1h")
    site.workers[2]("fail", "open", **OPEN)
    for name, limits in BUDGETS.items():
        assert site.workers[4]("use_up", name, 100, **limits) == 100
    for at in range(len(PLACES)):
        site.await_turns(site.workers)
        site.replace(at)
        if at == 2:
            site.guest("throttle", "resumed", "resume")
    site.await_healing()
    assert site.most_blocks_since(0) == SLOTS
    site.assert_restricted(["paused"])


def cut_off_a_host(site):
    """The host fails while it is alone. The others succeed after that, and pause a throttle."""
    host = next(host for host in (1, 2) if host != decider_first(site.workers)[0].host)
    alone = [one for one in site.workers if one.host == host]
    others = [one for one in site.workers if one.host != host]
    site.net.filter(host, "input iifname wire drop", "output oifname wire drop")
    for side in alone, others:
        site.await_members(side)
        site.await_turns(side)
    for _ in range(HEALTHY["failures"]):
        alone[0]("fail", "healthy", **HEALTHY)
    assert alone[0]("use_up", "healthy", 1, **HEALTHY) == 0
    assert [one("use_up", "healthy", 5, **HEALTHY) for one in others] == [5] * len(others)
    others[0]("throttle", "paused apart", "pause", "1h")

    site.net.mend(host)
    site.await_healing()
    assert site.most_blocks_since(time.monotonic()) <= SLOTS
    assert [one("use_up", "healthy", 1, **HEALTHY) for one in site.processes] == [1] * len(site.processes)
    site.assert_restricted(["paused", "paused apart"])


def stall_the_decider(site):
    """The other processes use their shares, which still count afterwards."""
    decider = decider_first(site.workers)[0]
    others = [one for one in site.processes if one is not decider]
    slots = 2 * len(site.processes)
    during = {}
    with stalled([decider]):
        holding = [one.ask("hold", "slots", concurrency=slots) for one in others for _ in range(4)]
        held = [asked.result(DEADLINE_S) for asked in holding].count("entered")
        for name, limits in BUDGETS.items():
            during[name] = [one("use_up", name, 20, **limits) for one in others]
    assert len(others) <= held <= slots

    site.await_healing()
    assert [decider("hold", "slots", concurrency=slots) for _ in range(slots)].count("entered") == slots - held
    for name, limits in BUDGETS.items():
        assert during[name] == [20] * len(others), name
        after = sum(one("use_up", name, 400, **limits) for one in site.processes)
        assert 100 + sum(during[name]) + after == 400, name
    assert site.most_blocks_since(time.monotonic()) <= SLOTS
    site.assert_restricted(["paused", "paused apart"])


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_limits_hold_through_a_rolling_restart_a_partition_and_a_stalled_decider(worker, stack):
    if reason := hosts.why_not():
        pytest.skip(reason)
    site = Site(stack.enter_context(contextlib.closing(hosts.Hosts(3))), worker)
    restart_all(site)
    cut_off_a_host(site)
    stall_the_decider(site)

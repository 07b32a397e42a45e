"""The monitors name a member that gossip reaches and requests don't, and stay quiet in a fleet that is well."""

import contextlib
import itertools
import json
import subprocess
import sys
import time

import pytest
from rig import Worker, until
from rig.cluster import stalled
from rig.deploys import HEAD, MAIN
from rig.hosts import Hosts, why_not

pytestmark = pytest.mark.skipif(bool(why_not()), reason=why_not() or "-")

FAILING = "keep failing although it answers gossip"
SHOP = """
import threading, time, uuid
from peerage import metrics
from peerage._monitoring.fleet import Fleet
from peerage.health import health
idle = threading.Event()

@cache.cached
def page(name, size): return bytes(size)

def visit():
    while not idle.wait(0.05):
        page(uuid.uuid4().hex, 10), page(uuid.uuid4().hex, 5000)

def begin(): threading.Thread(target=visit, daemon=True).start()
"""


class Site:
    """Workers with steady traffic, on two hosts."""

    def __init__(self, stack, env, folder):
        self.stack = stack
        self.hosts = stack.enter_context(contextlib.closing(Hosts(2)))
        self.env = env | {"CODE": str(folder), "PEERS": self.hosts.peers}
        self.logs = (folder / f"worker-{number}.log" for number in itertools.count())
        (folder / "shop.py").write_text(HEAD + SHOP)

    def env_of(self, host):
        return self.env | dict.fromkeys(["PEER_LISTEN", "PEER_ADVERTISE_ADDR"], self.hosts.address(host))

    def start(self, host):
        worker = Worker(self.env_of(host), next(self.logs), self.hosts.container(host, sys.executable, "-c", MAIN))
        self.stack.callback(worker.end)
        worker("begin()")
        return worker

    def start_both(self):
        workers = [self.start(0), self.start(1)]
        until(lambda: all(worker("sum(m.owns for m in peers.members())") == 2 for worker in workers))
        return workers

    def doctor(self, host):
        command = self.hosts.container(host, sys.executable, "-m", "peerage", "doctor", "--json")
        return json.loads(subprocess.run(command, env=self.env_of(host), capture_output=True, check=False).stdout)


@pytest.fixture
def site(peer_env, tmp_path):
    with contextlib.ExitStack() as stack:
        yield Site(stack, peer_env(PEER_TIMEOUT="0.25"), tmp_path)


@pytest.mark.parametrize(
    ("rule", "cause", "words"),
    [
        ("meta l4proto tcp drop", "tcp_dropped", "drops TCP"),
        ("meta l4proto tcp reject with tcp reset", "tcp_rejected", "rejects TCP"),
        ("meta length gt 1400 drop", "mtu", "the MTU"),
    ],
    ids=["dropped", "rejected", "mtu"],
)
def test_all_monitors_name_the_member_and_the_cause(site, rule, cause, words):
    first, second = site.start_both()
    address = second("peers.address")
    began = time.monotonic()
    site.hosts.filter(1, f'input iifname "wire" {rule}')
    until(lambda: FAILING in first.log.read_text())
    assert time.monotonic() - began >= 9
    found = first("health(peers)")
    assert found["ready"]
    [finding] = [
        each for each in site.doctor(0)["findings"] if (each["kind"], each["about"]) == ("unreachable", address)
    ]
    for said in (
        first.log.read_text(),
        found["notes"][0],
        first("Fleet(peers._node).snapshot()")["verdict"][1],
        finding["said"],
    ):
        assert f"Requests to {address} {FAILING}" in said
        assert words in said
    assert f'member="{address}",cause="{cause}"}} 1' in first("metrics.text(peers)")
    assert first.log.read_text().count(FAILING) == 1

    first("idle.set()")  # the verdict must end without further requests
    site.hosts.mend(1)
    until(lambda: first("health(peers)")["notes"] == [])
    assert "peerage_unreachable{" not in first("metrics.text(peers)")


def test_a_stall_a_lost_host_a_crash_and_a_deploy_bring_no_such_warning(site):
    first, second = site.start_both()
    for _ in range(14):  # as under overload, requests time out again and again
        with stalled([second]):
            time.sleep(0.9)
        time.sleep(0.1)
    assert first("peers.stats()")["asks_silent"]
    with stalled([second]):
        time.sleep(13)
    until(lambda: first("len(peers.members())") == 2)
    site.hosts.cut(1)
    time.sleep(13)
    site.hosts.mend(1)
    until(lambda: first("len(peers.members())") == 2)
    second.process.kill()
    third = site.start(1)
    fourth = site.start(0)
    first("idle.set(), peers.close()")
    time.sleep(13)
    assert not any(FAILING in worker.log.read_text() for worker in (first, second, third, fourth))


def test_a_trial_during_which_its_own_worker_has_stalled_does_not_count(site):
    first, _ = site.start_both()
    site.hosts.filter(1, 'input iifname "wire" meta l4proto tcp drop')
    time.sleep(6.5)  # one trial has failed, and the next is under way
    with stalled([first]):
        time.sleep(8)
        site.hosts.mend(1)
    time.sleep(4)
    assert FAILING not in first.log.read_text()

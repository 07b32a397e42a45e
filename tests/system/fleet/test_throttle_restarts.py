"""Whole hosts stop and start in any order. No host forgets a quota's use, a pause or a resume that it has known of."""

import contextlib
import random

import pytest
from rig import settled
from rig.cluster import Cluster
from rig.hosts import Hosts, why_not
from rig.releases import LAST, PRESENT, python
from rig.seeds import seeds

pytestmark = [pytest.mark.skipif(bool(why_not()), reason=why_not() or "-"), pytest.mark.timeout(900)]

QUOTA = 100
STEPS = 8
PROGRAM = f"""
import peer_worker, peerage
from peer_worker import peers

def enters(name, cost=None):
    limits = {{"quota": "{QUOTA}/365d"}} if cost else {{}}
    throttle = peers.throttle(name, wait=0, **limits)
    try:
        with throttle.turn(cost) if cost else throttle:
            return True
    except peerage.ThrottledError:
        return False

peer_worker.main({{"eval": lambda code: eval(code)}})
"""


@pytest.fixture
def start(peer_env, tmp_path, launch):
    """start(host, count) -> `count` new workers on that host."""

    def start(host, count=1, release=PRESENT):
        env = peer_env(PEERS=hosts.peers, PEER_STATE_DIR=tmp_path / f"state{host}")
        env |= dict.fromkeys(["PEER_LISTEN", "PEER_ADVERTISE_ADDR"], hosts.address(host))
        return Cluster.start_nodes([launch(env, hosts.command(host, *python(release, PROGRAM))) for _ in range(count)])

    with contextlib.closing(Hosts(3)) as hosts:
        yield start


def stop(workers):
    for closed in [worker.ask("close") for worker in workers]:
        closed.result(60)


class Story:
    """Runs the hosts, and keeps the events that each of them has heard of. Hosts that run together tell each other."""

    def __init__(self, start, rng, hosts):
        self.start, self.rng = start, rng
        self.running = {}
        self.heard = {host: set() for host in range(hosts)}
        self.costs = {}  # keyed by the number of the event

    @property
    def workers(self):
        return [worker for workers in self.running.values() for worker in workers]

    @property
    def known(self):
        return set().union(*(self.heard[host] for host in self.running))

    def tell(self, *events):
        known = self.known.union(events)
        for host in self.running:
            self.heard[host] = known

    def ask(self, code):
        return self.rng.choice(self.workers)("eval", code)

    def start_host(self, host):
        self.running[host] = self.start(host, self.rng.randint(1, 2))
        settled(self.workers)
        self.tell()

    def stop_hosts(self, hosts):
        stop([worker for host in hosts for worker in self.running.pop(host)])
        if self.running:
            settled(self.workers)

    def act(self, number):
        """Spend a little of the quota, pause a throttle, and perhaps resume one.

        The cost stays below a tenth of the quota, because all members would hear of that much at once.
        """
        self.costs[number] = self.rng.randint(1, 5)
        assert self.ask(f"enters('paid', {self.costs[number]})")
        self.ask(f"peers.throttle('route {number}').pause('1h') and None")
        self.tell(("spent", number), ("paused", number))
        if self.rng.random() < 0.5:
            resumed = self.rng.choice(sorted(self.numbers("paused")))
            self.ask(f"peers.throttle('route {resumed}').resume() and None")
            self.tell(("resumed", resumed))

    def numbers(self, kind):
        return {number for of_kind, number in self.known if of_kind == kind}

    def left(self):
        return QUOTA - sum(self.costs[number] for number in self.numbers("spent"))

    def check(self):
        assert not self.ask(f"enters('paid', {self.left() + 1})") or self.left() == QUOTA
        for number in self.numbers("paused"):
            assert self.ask(f"enters('route {number}')") == (number in self.numbers("resumed"))


@pytest.mark.parametrize("seed", seeds(2))
def test_hosts_stop_and_start_in_any_order(start, seed):
    rng = random.Random(seed)
    story = Story(start, rng, hosts=2 + seed % 2)
    for host in story.heard:
        story.start_host(host)
    story.act(0)
    for step in range(1, STEPS):
        stopped = [host for host in story.heard if host not in story.running]
        if story.running and (not stopped or rng.random() < 0.6):
            story.stop_hosts(rng.sample(sorted(story.running), rng.randint(1, len(story.running))))
        else:
            story.start_host(rng.choice(stopped))
        if story.running and rng.random() < 0.7:  # else the workers stay idle
            story.check()
            story.act(step)
    for host in story.heard.keys() - story.running:
        story.start_host(host)
    story.check()
    assert story.ask(f"enters('paid', {story.left()})"), "some use has counted twice"


@pytest.mark.parametrize("other", [PRESENT, LAST])
def test_an_idle_host_that_has_stopped_first_starts_first(start, other):
    (idle,), (busy,) = start(0), start(1, release=other)
    settled([idle, busy])
    assert busy("eval", f"enters('paid', {QUOTA})")
    busy("eval", "peers.throttle('search').pause('1h') and None")
    stop([idle])
    stop([busy])
    (again,) = start(0)
    assert again("eval", "enters('paid', 1), enters('search')") == [False, False]

"""Membership on a real network: processes in network namespaces behind one bridge. nftables drops their
packets. The simulator has the same tests with more nodes.

If the machine does not allow namespaces, the tests are skipped.
"""

import itertools
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from environment import clean_environment

WORKER = Path(__file__).parents[1].joinpath("support", "membership_worker.py")
NUMBERS = itertools.count()


def tool(*command):
    return subprocess.run(command, check=True, capture_output=True, text=True)


def why_not():
    if sys.platform != "linux":
        return "network namespaces are Linux's"
    if os.getuid() != 0:
        return "network namespaces need root"
    for command in ("ip", "ss", "nft"):
        if shutil.which(command) is None:
            return f"{command} is not installed"
    name = f"pgm{os.getpid()}x"
    try:
        tool("ip", "netns", "add", name)
    except subprocess.CalledProcessError as e:
        return f"namespaces are not allowed here: {e.stderr.strip()}"
    try:
        tool("ip", "netns", "exec", name, "nft", "add", "table", "inet", "peerage")
    except subprocess.CalledProcessError as e:
        return f"nftables does not work here: {e.stderr.strip()}"
    finally:
        subprocess.run(["ip", "netns", "del", name], capture_output=True)
    return None


REASON = why_not()
pytestmark = pytest.mark.skipif(REASON is not None, reason=REASON or "")


class Host:
    """A network namespace with one address on the bridge."""

    def __init__(self, name, address):
        self.name, self.address = name, address

    def nft(self, *words):
        tool("ip", "netns", "exec", self.name, "nft", *words)

    def rules(self, *rules):
        """Replace the rules; each is `input ...` or `output ...`."""
        self.mend()
        self.nft("add", "table", "inet", "peerage")
        for chain in ("input", "output"):
            self.nft("add", "chain", "inet", "peerage", chain,
                     f"{{ type filter hook {chain} priority 0; }}")
        for rule in rules:
            chain, *words = rule.split()
            self.nft("add", "rule", "inet", "peerage", chain, *words)

    def mend(self):
        subprocess.run(["ip", "netns", "exec", self.name, "nft", "delete", "table", "inet",
                        "peerage"], capture_output=True)


class Worker:
    def __init__(self, host, env):
        self.host = host
        self.seen = []          # (time, state, frozenset of live addresses)
        self.process = subprocess.Popen(
            ["ip", "netns", "exec", host.name, sys.executable, str(WORKER)],
            env=env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            said = json.loads(line)
            self.seen.append((said["t"], said["state"], frozenset(said["live"])))

    def members(self):
        return self.seen[-1][2] if self.seen else frozenset()

    def ready(self):
        return bool(self.seen) and self.seen[-1][1] == "ready"

    def signal(self, number):
        self.process.send_signal(number)

    def lost_since(self, t, address):
        """When this worker stopped listing the address as live; None: it did not."""
        for at, _, live in self.seen:
            if at >= t and address not in live:
                return at
        return None


class Net:
    def __init__(self, hosts):
        tag = f"pgm{os.getpid()}n{next(NUMBERS)}"
        self.bridge = tag + "b"
        self.workers = []
        self.hosts = [Host(f"{tag}h{k}", f"10.91.0.{k + 1}") for k in range(hosts)]
        tool("ip", "netns", "add", self.bridge)
        tool("ip", "-n", self.bridge, "link", "add", "br0", "type", "bridge")
        tool("ip", "-n", self.bridge, "link", "set", "br0", "up")
        for k, host in enumerate(self.hosts):
            tool("ip", "netns", "add", host.name)
            tool("ip", "-n", host.name, "link", "set", "lo", "up")
            tool("ip", "-n", self.bridge, "link", "add", f"v{k}", "type", "veth", "peer",
                 "name", "eth0", "netns", host.name)
            tool("ip", "-n", self.bridge, "link", "set", f"v{k}", "master", "br0", "up")
            tool("ip", "-n", host.name, "addr", "add", f"{host.address}/24", "dev", "eth0")
            tool("ip", "-n", host.name, "link", "set", "eth0", "up")

    def start(self, host, secret, label, base_port):
        env = clean_environment() | {
            "ENABLE_PEERS": "true", "PEER_SECRET": secret, "PEER_LABEL": label,
            "PEER_PORT": str(base_port), "PEER_ADVERTISE_ADDR": host.address,
            "PEERS": ",".join(h.address for h in self.hosts),
        }
        worker = Worker(host, env)
        self.workers.append(worker)
        return worker

    def on(self, host):
        return [w for w in self.workers if w.host is host]

    def close(self):
        for worker in self.workers:
            worker.signal(signal.SIGCONT)
            worker.process.kill()
        for worker in self.workers:
            worker.process.wait()
        for host in self.hosts:
            subprocess.run(["ip", "netns", "del", host.name], capture_output=True)
        subprocess.run(["ip", "netns", "del", self.bridge], capture_output=True)


def wait_for(condition, what, seconds=60):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if condition():
            return
        time.sleep(0.02)
    pytest.fail(f"after {seconds} s still not: {what()}")


def agree(workers):
    """Wait until every worker lists all the others."""
    wait_for(lambda: all(len(w.members()) == len(workers) and w.ready() for w in workers)
             and len({w.members() for w in workers}) == 1,
             lambda: f"{len(workers)} equal lists of members: {[sorted(w.members()) for w in workers]}")


@pytest.fixture
def fleet(secret, label, base_port):
    """make(hosts, workers per host) -> a Net whose workers agree."""
    nets = []

    def make(hosts, per_host):
        net = Net(hosts)
        nets.append(net)
        for host in net.hosts:
            for _ in range(per_host):
                net.start(host, secret, label, base_port)
        agree(net.workers)
        return net

    yield make
    for net in nets:
        net.close()


def own_address(worker):
    """The worker's address. (Workers of one host take their ports in any order.)"""
    mine = {a for a in worker.members() if a.startswith(worker.host.address + ":")}
    pid = str(worker.process.pid)
    listing = tool("ip", "netns", "exec", worker.host.name, "ss", "-Hlunp").stdout
    for line in listing.splitlines():
        if f"pid={pid}," in line:
            port = line.split()[3].rsplit(":", 1)[1]
            return next(a for a in mine if a.endswith(":" + port))
    raise AssertionError(f"no socket of {pid} in {listing}")


LOSS = "input udp dport 1024-65535 meta l4proto udp numgen random mod 100 < 5 drop"


def test_all_nodes_notice_a_killed_process_before_a_suspicion_would_end(fleet):
    """Its connections close and its port refuses new ones. So the others need not wait for a suspicion to end,
    which takes 4 s. A busy machine may delay one of the two."""
    net = fleet(2, 4)
    for host in net.hosts:
        host.rules(LOSS)
    times = []
    for victim in net.workers[0], net.workers[4]:
        address = own_address(victim)
        others = [w for w in net.workers if w is not victim]
        began = time.monotonic()
        victim.signal(signal.SIGKILL)
        wait_for(lambda: all(w.lost_since(began, address) for w in others),
                 lambda: f"everybody knows that {address} is gone")
        times.append(max(w.lost_since(began, address) for w in others) - began)
        net.workers.remove(victim)
        agree(net.workers)
    assert min(times) <= 3, times       # some milliseconds, if the machine is not busy


@pytest.mark.alone      # one more second without the CPU, and it would be dead
def test_a_host_that_stalls_for_three_seconds_is_not_declared_dead(fleet):
    net = fleet(2, 4)
    began = time.monotonic()
    everybody = net.workers[0].members()
    for worker in net.on(net.hosts[0]):
        worker.signal(signal.SIGSTOP)
    time.sleep(3)
    for worker in net.on(net.hosts[0]):
        worker.signal(signal.SIGCONT)
    time.sleep(4)                       # a wrong suspicion would have ended by now
    for worker in net.workers:
        for address in everybody:
            assert worker.lost_since(began, address) is None, f"{address} was declared dead"
    agree(net.workers)


def test_both_sides_of_a_cut_network_come_together_again(fleet):
    net = fleet(2, 2)
    everybody = net.workers[0].members()
    net.hosts[0].rules(f"input ip saddr {net.hosts[1].address} drop",
                       f"output ip daddr {net.hosts[1].address} drop")
    wait_for(lambda: all(len(w.members()) == 2 for w in net.workers),
             lambda: "each side goes on with its own two")
    net.hosts[0].mend()
    agree(net.workers)
    assert net.workers[0].members() == everybody


def test_a_host_that_hears_nothing_does_not_make_the_others_look_dead(fleet):
    """The others hear it."""
    net = fleet(3, 2)
    began = time.monotonic()
    deaf = net.hosts[2]
    healthy = [w for w in net.workers if w.host is not deaf]
    addresses = {a for a in net.workers[0].members() if not a.startswith(deaf.address + ":")}
    deaf.rules(f"input iifname eth0 ip saddr {net.hosts[0].address} drop",
               f"input iifname eth0 ip saddr {net.hosts[1].address} drop")
    wait_for(lambda: all(w.members() == addresses for w in healthy),
             lambda: "the deaf host's workers are found to be gone")
    for worker in healthy:
        for address in addresses:
            assert worker.lost_since(began, address) is None, f"{address} was declared dead"
    deaf.mend()
    agree(net.workers)


def test_all_nodes_notice_a_leave(fleet):
    net = fleet(2, 2)
    leaver, *others = net.workers
    address = own_address(leaver)
    began = time.monotonic()
    leaver.signal(signal.SIGINT)        # Python exits normally, and atexit closes the node
    leaver.process.wait(20)
    wait_for(lambda: all(w.lost_since(began, address) for w in others),
             lambda: f"everybody knows that {address} left")

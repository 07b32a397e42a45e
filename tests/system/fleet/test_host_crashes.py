"""All hosts crash, and each has a state directory. native/sim/host_crashes.c tries many more random cases."""

import contextlib
import json
import shutil
import subprocess
import sys

import pytest
from rig import DEADLINE_S, settled, until
from rig.cluster import Cluster, stalled
from rig.hosts import Hosts, why_not
from rig.releases import LAST, PRESENT, python

pytestmark = pytest.mark.skipif(bool(why_not()), reason=why_not() or "-")

PROGRAM = """
import peer_worker
from peer_worker import peers
from peerage.health import health

sessions, codes = peers.cache("sessions", ttl="1h", copies=False), peers.once("login", ttl="1h")

def log_in(name):
    sessions.set_many({f"{name}{i}": 1 for i in range(20)})

def log_out(name):
    sessions.delete_many([f"{name}{i}" for i in range(20)])

def count(*names):
    return [len(sessions.get_many([f"{name}{i}" for i in range(20)])) for name in names]

peer_worker.main({"eval": lambda code: eval(code)})
"""


class Site:
    def __init__(self, hosts, env, folder, launch):
        self.hosts, self.env, self.folder, self.launch = hosts, env | {"PEERS": hosts.peers}, folder, launch

    def disk(self, host):
        return self.folder / f"state{host}"

    def env_of(self, host):
        return self.env | dict.fromkeys(["PEER_LISTEN", "PEER_ADVERTISE_ADDR"], self.hosts.address(host))

    def start(self, *places, release=PRESENT, **changes):
        return Cluster.start_nodes([
            self.launch(self.env_of(host) | {"PEER_STATE_DIR": str(self.disk(host))} | changes,
                        self.hosts.command(host, *python(release, PROGRAM)))
            for host in places
        ])  # fmt: skip

    def run(self, *arguments):
        command = self.hosts.command(0, sys.executable, "-m", "peerage", *arguments)
        return subprocess.run(command, env=self.env_of(0), capture_output=True, text=True, check=False).stdout


@pytest.fixture
def site(peer_env, tmp_path, launch):
    with contextlib.closing(Hosts(2)) as hosts:
        yield Site(hosts, peer_env(PEER_CACHE_BYTES="2MiB"), tmp_path, launch)


def safe(workers):
    """Wait until the workers report that nothing would be lost if they all crashed."""
    settled(workers)
    until(lambda: {worker("stats")["journal_state"] for worker in workers} == {1})
    return workers


def crash(workers):
    with stalled(workers):
        for worker in workers:
            worker.process.kill()
    for worker in workers:
        worker.end()


def test_sessions_return_and_logouts_and_codes_do_not(site):
    first, *_, last = workers = safe(site.start(0, 0, 1, 1))
    _, _, spent, fresh = first("eval", "log_in('ann'), log_in('bob'), codes.put(1), codes.put(2)")
    assert last("eval", f"log_out('bob'), codes.take({spent!r})")[1] == 1
    crash(workers)

    first, last = workers = site.start(0, 1)
    assert first("eval", "count('ann', 'bob')") == [20, 0]
    assert last("eval", f"codes.take({spent!r}), codes.take({fresh!r})") == [None, None]
    safe(workers)
    assert "A crash of all workers would lose no set value\n" in site.run("status")


def test_a_recovery_names_the_host_that_it_waits_for(site):
    workers = safe(site.start(0, 1))
    workers[0]("eval", "log_in('ann'), log_in('bob')")
    crash(workers)

    [first] = site.start(0)
    line = f"The recovery waits for {Hosts.address(1)}"
    until(lambda: any(line in note for note in first("eval", "health(peers)['notes']")))
    assert first("eval", "health(peers)['journal']") == "other hosts"
    assert line in site.run("status")
    assert line in site.run("top", "--json")
    assert any(line in found["said"] for found in json.loads(site.run("doctor", "--json"))["findings"])
    logout = first.ask("eval", "log_out('bob')")
    _, last = safe([first, *site.start(1)])
    logout.result(DEADLINE_S)
    assert last("eval", "count('ann', 'bob')") == [20, 0]
    assert first("eval", "health(peers)['notes']") == []


def test_a_host_without_a_journal_is_reported(site):
    first, _ = settled([*site.start(0), *site.start(1, PEER_JOURNAL="false")])
    first("eval", "log_in('ann')")
    until(lambda: first("eval", "health(peers)['journal']") == "other hosts")
    assert "A crash of all workers would lose the set values" in site.run("status")
    line = "a crash of all hosts would lose the set values"
    until(lambda: any(line in note for note in first("eval", "health(peers)['notes']")))
    assert any(line in found["said"] for found in json.loads(site.run("doctor", "--json"))["findings"])


@pytest.mark.parametrize("rolled_back", [(0,), (0, 1)])
def test_a_rollback_undoes_no_logout(site, rolled_back):
    workers = safe(site.start(0, 1))
    workers[0]("eval", "log_in('ann'), log_in('bob')")
    workers[0]("eval", "log_out('bob')")
    crash(workers)

    workers = settled([site.start(host, release=LAST if host in rolled_back else PRESENT)[0] for host in (0, 1)])
    assert workers[0]("eval", "count('bob'), log_out('ann')")[0] == [0]
    crash(workers)
    assert safe(site.start(0, 1))[1]("eval", "count('ann', 'bob')") == [0, 0]


@pytest.mark.parametrize("has_backup", [True, False])
def test_a_restored_or_lost_disk_undoes_no_logout(site, has_backup):
    workers = safe(site.start(0, 1))
    workers[0]("eval", "log_in('bob')")
    backup = site.folder / "backup"
    with stalled(workers):
        shutil.copytree(site.disk(1), backup)
    workers[1]("eval", "log_out('bob')")
    crash(workers)

    shutil.rmtree(site.disk(1))
    if has_backup:
        backup.rename(site.disk(1))
    workers = site.start(0, 1)
    assert [worker("eval", "count('bob')") for worker in settled(workers)] == [[0], [0]]

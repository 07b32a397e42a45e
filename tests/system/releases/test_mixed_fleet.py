"""Rolls under continuous writes: an upgrade and its rollback, a change of PEER_ENCRYPTION, a rotation of the secret."""

import concurrent.futures
import contextlib
import itertools
import random
import secrets
import threading

import pytest
from releases import LAST, PRESENT, python
from rig import Worker, joined, until
from rig.hosts import Hosts, why_not
from rig.seeds import one_seed

pytestmark = pytest.mark.timeout(600)  # the first run builds the release

CACHES = ("copies", "sessions")
WORKERS = 3


class Traffic:
    """One client that writes through any serving worker, and knows what each key must hold."""

    def __init__(self, serving):
        self.serving = serving
        self.pause = threading.Lock()
        self.stop = threading.Event()
        self.random = random.Random(one_seed())
        self.expected = {cache: {} for cache in CACHES}
        self.history = {}
        self.writes = 0

    def run(self):
        while not self.stop.wait(0.01):
            with self.pause:
                self.write(self.random.choice(self.serving), self.random.choice(CACHES))

    def write(self, worker, cache):
        self.writes += 1
        expected = self.expected[cache]
        verb = self.random.choice(["set", "set", "delete", "add", "incr"])
        # Hot keys change during each handoff; cold ones must outlive several.
        number = self.random.randrange(self.random.choice([10, 150]))
        key = f"n{number % 8}" if verb == "incr" else f"k{number}"
        if self.writes % 2:  # an add that finds a value moves it, too, and that value is old
            verb, key = "add", f"once{self.random.randrange(40)}"
        history = self.history.setdefault((cache, key), [])
        history.append(f"{self.writes}: {verb} at {worker.name}")
        if verb == "set":
            worker("call", cache, "set", key, self.writes)
            expected[key] = self.writes
        elif verb == "delete":
            worker("call", cache, "delete", key)
            expected[key] = None
        elif verb == "add":
            is_missing = expected.get(key) is None
            assert worker("call", cache, "add", key, self.writes) == is_missing, (cache, key, history[-4:])
            if is_missing:
                expected[key] = self.writes
        else:
            expected[key] = expected.get(key, 0) + 1
            assert worker("call", cache, "incr", key, initial=0) == expected[key], (cache, key, history[-4:])

    def check(self):
        """Every worker reads every key. That also leaves copies, which later writes must remove."""
        for worker, (cache, expected) in itertools.product(self.serving, self.expected.items()):
            wrong = [
                f"{key} is {got}, not {expected[key]}, after {self.history[cache, key][-3:]}; "
                f"read again: {[(worker.name, worker('read', cache, [key])[key]) for worker in self.serving]}"
                for key, got in worker("read", cache, list(expected)).items()
                if got != expected[key]
            ]
            assert not wrong, f"{cache} at {worker.name}, after {self.writes} writes:\n" + "\n".join(wrong)


def check_loads(serving, step):
    for i, first in enumerate(serving * 3):
        key = f"load-{step}-{i}"
        assert [worker("load", key, worker.name) for worker in (first, *serving)] == [first.name] * (WORKERS + 1)


def check_tags(serving):
    keys = [f"tagged-{i}" for i in range(6)]
    for (writer, deleter), cache in itertools.product(itertools.permutations(serving[::2]), CACHES):
        writer("call", cache, "set_many", dict.fromkeys(keys, 1), tags=["tag"])
        assert deleter("read", cache, keys) == dict.fromkeys(keys, 1)
        deleter("call", cache, "invalidate_tag", "tag")
        assert [worker("read", cache, keys) for worker in serving] == [dict.fromkeys(keys)] * WORKERS


def check_messages(serving, step):
    def numbers(receiver, sender):
        return [message[2] for message in receiver("messages") if message[:2] == [step, sender.name]]

    for sender, number in itertools.product(serving, range(3)):
        sender("publish", [step, sender.name, number])
    until(
        lambda: all(numbers(*pair) == [0, 1, 2] for pair in itertools.product(serving, serving)),
        30,
        "messages did not arrive once and in order",
    )


def check_leases(serving, epochs):
    for (holder, other), best_effort in itertools.product(itertools.permutations(serving[::2]), (False, True)):
        epoch = holder("acquire", "job", best_effort, 25)
        assert epoch is not None
        assert other("acquire", "job", best_effort, 0) is None
        holder("release", "job")
        if not best_effort:
            epochs.append(epoch)
    assert epochs == sorted(set(epochs))


@pytest.fixture
def start(hosts, peer_env, tmp_path, request):
    """start(release, settings) -> a worker on the next host."""
    numbers = itertools.count()

    def start(release, settings):
        number = next(numbers)
        host = f"127.0.0.{1 + number % hosts}"
        env = peer_env(
            PEER_LISTEN=host,
            PEER_ADVERTISE_ADDR=host,
            PEER_ARBITER="host",
            **settings,
            PEERS=",".join(f"127.0.0.{1 + i}" for i in range(hosts)),
            PEER_TIMEOUT=3,
            PEER_LOAD_TIMEOUT=10,
        )
        name = f"{number}-{release}"
        worker = Worker(env, tmp_path / f"{name}.log", python(release, "import release_worker; release_worker.main()"))
        request.addfinalizer(worker.end)
        worker.name = name
        worker("start")
        return worker

    return start


def roll(start, stages, check, workers=WORKERS, writes=50):
    """Start a fleet as the first stage says. Then replace its workers one by one for each further stage, and call
    check(serving, step) after each. Returns the traffic."""
    serving = joined([start(*stages[0]) for _ in range(workers)], 60)
    traffic = Traffic(serving)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        client = pool.submit(traffic.run)

        def let_write(count):
            goal = traffic.writes + count
            until(lambda: client.result() if client.done() else traffic.writes >= goal, 60, "the writes stalled")

        try:
            let_write(2 * writes)
            for step, stage in enumerate(stage for stage in stages[1:] for _ in range(workers)):
                joining = start(*stage)
                joined([*serving, joining], 60)
                with traffic.pause:
                    leaving = serving.pop(0)
                    serving.append(joining)
                leaving("close")
                joined(serving, 60)
                let_write(writes)
                with traffic.pause:
                    traffic.check()
                check(serving, step)
        finally:
            traffic.stop.set()
        client.result()
    traffic.check()
    return traffic


@pytest.mark.parametrize("hosts", [1, 2])
def test_a_rolling_upgrade_and_a_rollback_lose_nothing(hosts, start):
    """One host has a journal, and two encrypt."""
    epochs = []

    def check(serving, step):
        check_loads(serving, step)
        check_tags(serving)
        check_messages(serving, step)
        check_leases(serving, epochs)

    roll(start, [(release, {"PEER_ENCRYPTION": hosts > 1}) for release in (LAST, PRESENT, LAST)], check)


@pytest.mark.parametrize("hosts", [1, 2])
def test_the_default_settings_of_both_releases_roll_without_a_split(start, tmp_path):
    defaults = {"PEER_RELEASE": None, "PEER_STATE_DIR": None, "XDG_STATE_HOME": tmp_path / "default", "HOME": tmp_path}
    stages = [(release, defaults) for release in (LAST, PRESENT, LAST, PRESENT)]
    roll(start, stages, check_nothing_is_refused, workers=2, writes=20)


@pytest.mark.skipif(bool(why_not()), reason=why_not() or "-")
@pytest.mark.parametrize("zones", [1, 2])
def test_zones_are_rolled_back_and_forth_and_then_survive_the_loss_of_a_host(zones, peer_env, tmp_path):
    """Four workers, on two hosts for each zone."""
    numbers = itertools.count()
    with contextlib.ExitStack() as stack:
        machines = stack.enter_context(contextlib.closing(Hosts(2 * zones)))

        def start(release):
            number = next(numbers)
            host = number % (2 * zones)
            address = machines.address(host)
            env = peer_env(
                PEER_LISTEN=address,
                PEER_ADVERTISE_ADDR=address,
                PEERS=machines.peers,
                PEER_ZONE=f"node-{host % zones}",
                PEER_TIMEOUT=3,
                PEER_LOAD_TIMEOUT=10,
            )
            command = machines.container(host, *python(release, "import release_worker; release_worker.main()"))
            worker = Worker(env, tmp_path / f"{number}-{release}.log", command)
            stack.callback(worker.end)
            worker.name, worker.host = f"{number}-{release}", host
            worker("start")
            return worker

        traffic = roll(start, [(LAST,), (PRESENT,)] * 2, lambda *_: None, workers=4, writes=15)
        until(lambda: not any(worker("stats")["rebalancing"] for worker in traffic.serving))
        for worker in [worker for worker in traffic.serving if worker.host == 0]:
            worker.process.kill()
            traffic.serving.remove(worker)
        joined(traffic.serving, 60)
        traffic.check()


def check_nothing_is_refused(serving, step):
    check_messages(serving, step)
    for stats in (worker("stats") for worker in serving if worker.name.endswith(PRESENT)):
        assert [name for name in ("mode", "tag", "replay", "fields") if stats[f"refused_{name}"]] == []


@pytest.mark.parametrize("hosts", [2])  # so there is no journal, which could hide a loss
@pytest.mark.parametrize("strict", [PRESENT, LAST])
def test_encryption_is_switched_on_and_off_through_prefer(strict, start):
    stages = [
        (PRESENT if value == "prefer" else strict, {"PEER_ENCRYPTION": value})
        for value in ("false", "prefer", "true", "prefer", "false")
    ]
    roll(start, stages, check_nothing_is_refused, workers=2, writes=20)


@pytest.mark.parametrize("hosts", [2])
def test_an_encrypted_fleet_rotates_its_secret_and_loses_nothing(start, secret):
    new = secrets.token_hex(32)
    stages = [
        (PRESENT, {"PEER_ENCRYPTION": "true", "PEER_SECRET": value})
        for value in (secret, f"{secret},{new}", f"{new},{secret}", new)
    ]
    roll(start, stages, check_nothing_is_refused, workers=2, writes=20)

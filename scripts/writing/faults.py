"""Injects the faults of write_faults.py.

As in native/sim/write_faults.c, each fault records in its period which nodes it affects and when. The checker derives
from that which anomalies the guarantees allow.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Sequence

from rig import Worker, until
from rig.cluster import MARKS, Cluster, agree, stalled
from rig.redis_server import RedisServer
from rig.releases import LAST, PRESENT

from .clients import KEYS, CheckedKey, Clients
from .history import VALUE_STEP, Level, Period, now_ms

NODES = range(6)
REPAIR_S = 5
FLOOD_VALUE_BYTES = 100_000


def bits(nodes: Sequence[int]) -> int:
    return sum(1 << node for node in nodes)


class Faults:
    """Starts the workers, and injects the faults. `old_count` of the workers run the last release."""

    def __init__(
        self,
        cluster: Cluster,
        clients: Clients,
        redis: RedisServer | None,
        longest_s: float,
        old_count: int = 0,
        host_count: int = 3,
    ) -> None:
        self.host_count, self.per_host = host_count, len(NODES) // host_count
        self.cluster, self.clients, self.redis, self.longest_s = cluster, clients, redis, longest_s
        self.random = random.Random(clients.random.random())
        self.running: dict[int, Worker] = {}
        self.first_value = 1  # lower values were written by an earlier fleet, and may exist only in Redis
        self.old = set(sorted(NODES, key=lambda node: node % self.per_host)[:old_count])  # spread over the hosts
        clients.blind = self.old if old_count < len(NODES) else set()

    def _nodes_of(self, host: int) -> range:
        return NODES[host * self.per_host :][: self.per_host]

    def count_running_hosts(self) -> int:
        return len({node // self.per_host for node in self.running})

    def start_missing(self) -> None:
        nodes = [node for node in NODES if node not in self.running]
        workers = [
            self.cluster.spawn([node // self.per_host], LAST if node in self.old else PRESENT)[0] for node in nodes
        ]
        for node, worker in zip(nodes, self.cluster.start_nodes(workers), strict=True):
            self.running[node] = worker
            self.clients.admit(node, worker)

    def await_repair(self) -> None:
        workers = list(self.running.values())
        while True:
            until(lambda: self._agree_soon(list(self.running)), 180, "the workers never agreed on the members")
            time.sleep(REPAIR_S)
            if agree(workers):
                return

    def _agree_soon(self, *sides: Sequence[int]) -> bool:
        time.sleep(0.25)
        return all(agree([self.running[node] for node in side]) for side in sides)

    def _length_s(self) -> float:
        """Draw the duration of a fault.

        Half of the durations are log-uniform from 0.1 s. The others are mostly long enough to change the membership.
        """
        share = self.random.random()
        return self.random.choice([0.1 * (self.longest_s / 0.1) ** share, self.longest_s * share])

    def _withdraw(self, nodes: Sequence[int]) -> list[Worker]:
        for node in nodes:
            self.clients.avoid(node)
        return [self.running.pop(node) for node in nodes]

    def _lose(self, period: Period, nodes: Sequence[int]) -> None:
        self.cluster.kill(self._withdraw(nodes))
        period.first_side, period.loss_ms = bits(nodes), now_ms()

    def _stall(self, period: Period, nodes: Sequence[int]) -> None:
        period.first_side = bits(nodes)
        for node in nodes:
            self.clients.avoid(node)
        with stalled([self.running[node] for node in nodes]):
            time.sleep(self._length_s())
        for node in nodes:
            self.clients.admit(node, self.running[node])

    def _partition(self, period: Period, hosts: list[int]) -> None:
        sides: list[Sequence[int]] = [self._nodes_of(host) for host in hosts]
        sides.append([node for node in NODES if node // self.per_host not in hosts])
        period.first_side, period.second_side = bits(sides[0]), bits(sides[1])
        with self.cluster.isolated(*hosts):
            end = time.monotonic() + self._length_s()
            while not (self.redis or period.apart_ms) and time.monotonic() + 1 < end:
                if self._agree_soon(*sides):
                    period.apart_ms = now_ms() + REPAIR_S * 1000
            time.sleep(max(0, end - time.monotonic()))
            period.healed_ms = now_ms()

    def recycle(self, period: Period) -> None:
        for _ in range(3):
            nodes = self.random.sample(NODES, self.random.randint(1, 2))
            period.first_side |= bits(nodes)
            workers = self._withdraw(nodes)
            self.clients.wait()
            for closed in [worker.ask("close") for worker in workers]:
                closed.result(60)
            self.cluster.kill(workers)
            self.start_missing()

    def crash(self, period: Period) -> None:
        self._lose(period, [self.random.choice(NODES)])

    def torn_write(self, period: Period) -> None:
        """Kill a worker at one of the sends of its write, while all workers have a copy of the old value.

        The writer is usually the key's owner. Otherwise it is any worker, to which the owner may delegate telling the
        others. Nobody else writes until the audit, because the repair of any other write would also drop the copies,
        and so hide a fault.
        """
        clients, verb = self.clients, self.random.choice(["set", "delete", "mark", "incr"])
        key = self.random.choice(
            [key for key in KEYS if key.cache == "pages" and key.use == ("count" if verb == "incr" else "session")]
        )
        with clients.paused():
            node = self._owner_of(key, verb) if self.random.random() < 0.75 else self.random.choice(NODES)
            writer = self.running[node]
            sends = min(self._count_sends(node, key, verb) for _ in range(3))
            clients.call(node, key, "set")
            clients.wait()
            for reader in set(NODES) - clients.blind:
                clients.call(reader, key, "get")
            clients.wait()
            clients.busy = set()
            writer("choose_fatal_send", self.random.choice([sends, self.random.randint(1, sends or 1)]))
            clients.call(node, key, verb)
            clients.wait()
            self._lose(period, [node])

    def _owner_of(self, key: CheckedKey, verb: str) -> int:
        asked = self.running[0]
        address = asked("owner", MARKS) if verb == "mark" else asked("owner_of_key", key.cache, key.name)
        return next(node for node, worker in self.running.items() if worker("address") == address)

    def _count_sends(self, node: int, key: CheckedKey, verb: str) -> int:
        """Return how many sends this write takes at the node, if the key has a value."""
        self.clients.call(node, key, "set")
        self.clients.wait()
        self.running[node]("choose_fatal_send", 0)
        self.clients.call(node, key, verb)
        self.clients.wait()
        return int(self.running[node]("choose_fatal_send", 0))

    def host_loss(self, period: Period) -> None:
        """Lose a whole host. Its workers stop before its network does, or there would be a short partition first."""
        host = self.random.randrange(self.host_count)
        workers = self._withdraw(self._nodes_of(host))
        with stalled(workers), self.cluster.isolated(host):
            self.cluster.kill(workers)
            period.first_side, period.loss_ms = bits(self._nodes_of(host)), now_ms()
            time.sleep(self._length_s())

    def kill_hosts(self, period: Period) -> None:
        """Kill all workers during their calls, once they report that this would lose nothing, and start them again."""
        workers = list(self.running.values())
        until(lambda: {worker("stats")["journal_state"] for worker in workers} == {1}, 180, "a journal never filled")
        with stalled(self._withdraw(NODES)):
            self.cluster.kill(workers)
        period.first_side, period.loss_ms = bits(NODES), now_ms()
        self.start_missing()

    def stall(self, period: Period) -> None:
        self._stall(period, [self.random.choice(NODES)])

    def stall_host(self, period: Period) -> None:
        self._stall(period, self._nodes_of(self.random.randrange(self.host_count)))

    def stall_all(self, period: Period) -> None:
        self._stall(period, NODES)

    def resume(self, period: Period) -> None:
        """Delete keys while a worker that has read them stalls. Its next reads wait for it, and run as it resumes."""
        clients, (sleeper, writer) = self.clients, self.random.sample(NODES, 2)
        keys = [key for key in KEYS if key.use == "session"]
        period.first_side = bits([sleeper])
        with clients.paused():
            for node, verb in (writer, "set"), (sleeper, "get"):
                for key in keys:
                    clients.call(node, key, verb)
                clients.wait()
            with stalled([self.running[sleeper]]):
                for key in keys:
                    clients.call(writer, key, "delete")
                clients.wait()
                time.sleep(0.01)  # the checker's clock counts milliseconds
                for key in [] if sleeper in clients.blind else keys:
                    clients.call(sleeper, key, "get")

    def flood(self, period: Period) -> None:
        """Fill 60% of the caches with set values that are newer than the checked ones, and the rest with results."""
        cache_bytes = self.running[0]("stats")["cache_bytes_max"]
        count = cache_bytes // FLOOD_VALUE_BYTES
        for call in ("fill", "sessions", count * 3 // 10), ("crawl", count):
            for done in [worker.ask(*call, FLOOD_VALUE_BYTES) for worker in self.running.values()]:
                done.result(120)
        if evicted := sum(worker("stats")["evicted_sets"] for worker in self.running.values()):
            self.clients.errors.append(f"{evicted} set values were evicted while results exceeded their share")

    def split(self, period: Period) -> None:
        self._partition(period, [self.random.randrange(self.host_count)])

    def three_way(self, period: Period) -> None:
        self._partition(period, [0, 1])

    def one_way(self, period: Period) -> None:
        source, target = self.random.sample(range(self.host_count), 2)
        period.first_side, period.second_side = bits(self._nodes_of(source)), bits(self._nodes_of(target))
        with self.cluster.dropping([(source, target)]):
            time.sleep(self._length_s())

    def split_crash(self, period: Period) -> None:
        host = self.random.randrange(self.host_count)
        period.second_side = bits(self._nodes_of(host))
        with self.cluster.isolated(host):
            time.sleep(self._length_s() / 2)
            self._lose(period, [self.random.choice(NODES)])
            time.sleep(self._length_s() / 2)

    def redis_outage(self, period: Period) -> None:
        """Make Redis unavailable for a while: it stalls, or it is killed and returns with its data."""
        assert self.redis
        fail, recover = self.random.choice([(self.redis.stop, self.redis.go_on), (self.redis.kill, self.redis.start)])
        fail()
        time.sleep(self._length_s())
        recover()

    def redis_new_fleet(self, period: Period) -> None:
        self.redis_outage(period)
        self.redis_cold_start(period)

    def redis_cold_start(self, period: Period) -> None:
        """Kill all workers and start a new fleet, which has only what Redis has.

        Values may be lost, but no outdated value may return.
        """
        workers = self._withdraw(NODES)
        self.clients.wait()
        until(lambda: all(worker("stats")["redis_state"] == 2 for worker in workers))
        time.sleep(REPAIR_S)
        self.cluster.kill(workers)
        self.first_value = (self.clients.made + 1) * VALUE_STEP
        for key in KEYS:
            self.clients.history.note(key.name, "forfeit")
        self.start_missing()


KINDS: dict[str, tuple[Level, Callable[[Faults, Period], None]]] = {
    "recycle": (Level.CALM, Faults.recycle),
    "crash": (Level.LOSS, Faults.crash),
    "torn-write": (Level.LOSS, Faults.torn_write),
    "host-loss": (Level.LOSS, Faults.host_loss),
    "kill-hosts": (Level.LOSS, Faults.kill_hosts),
    "stall": (Level.STALL, Faults.stall),
    "stall-host": (Level.STALL, Faults.stall_host),
    "stall-all": (Level.STALL, Faults.stall_all),
    "resume": (Level.STALL, Faults.resume),
    "flood": (Level.CALM, Faults.flood),
    "split": (Level.SPLIT, Faults.split),
    "three-way": (Level.SPLIT, Faults.three_way),
    "one-way": (Level.SPLIT, Faults.one_way),
    "split-crash": (Level.SPLIT, Faults.split_crash),
    "redis-outage": (Level.LOSS, Faults.redis_outage),
    "redis-new-fleet": (Level.SPLIT, Faults.redis_new_fleet),
    "redis-cold-start": (Level.SPLIT, Faults.redis_cold_start),
}

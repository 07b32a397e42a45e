"""Nodes for the tests of attacks: a victim, and an honest node that goes on asking it. After an attack,
`unharmed` checks that the victim answers and has released everything, that no node was declared dead, and
that the refused messages were counted."""

import contextlib
import itertools
import os
import re
import secrets
import socket
import sys
import time
from attacker import AEAD, HMAC, PING, Client, Identity, gossip
from rig import PATIENT_S, Ports, Worker, a_key_of, joined, new_fleet, started, until

MODES = {"clear": HMAC, "encrypted": AEAD}
COMMAND = [
    sys.executable, "-c", "import attack_worker, peer_worker; peer_worker.main()"
]  # fmt: skip
# ASan keeps freed memory for a while, to find code that still uses it.
SANITIZED = "san" in os.environ.get("LD_PRELOAD", "")  # libasan, libtsan
numbers = itertools.count()


class Attacked:
    """Two nodes, `victim` and `honest`. There are no copies at backups, so `honest` must ask the victim."""

    def __init__(self, folder, mode="clear", count=2, **changes):
        self.folder, self.mode = folder, MODES[mode]
        self.secret = changes.get("PEER_SECRET", secrets.token_hex(32))
        self.label = "attack-" + secrets.token_hex(8)
        self.reserved = Ports()
        self.changes = changes
        self.workers = []
        for _ in range(count):
            self.add()
        joined(started(self.workers))
        self.joined_at = time.monotonic()
        self.workers.sort(key=self.port_of)     # the lowest address tells new members all counts
        self.victim, self.honest = self.workers[:2]
        self.port, self.node_id = self.port_of(self.victim), self.id_of(self.victim)
        self.serves()

    def wait_for_owners(self):
        """Wait until owners load at once. For 5 s after a change of members they first ask the former owner."""
        time.sleep(max(0, self.joined_at + 5.5 - time.monotonic()))

    def env(self, **changes):
        settings = {
            "PEER_SECRET": self.secret, "PEER_LABEL": self.label, "PEER_PORT_RANGE": 16, "PEER_TIMEOUT": PATIENT_S,
            "PEER_ENCRYPTION": "true" if self.mode == AEAD else "false", "PEER_BACKUP": "false", "TEST_TTL": 600}
        return new_fleet(self.reserved.base, **settings | self.changes | changes)

    def add(self, **changes):
        log = self.folder / f"worker-{len(self.workers)}.log"
        self.workers.append(Worker(self.env(**changes), log, COMMAND))
        return self.workers[-1]

    @staticmethod
    def port_of(worker):
        address = next(m["address"] for m in worker("members") if m["self"])
        return int(address.rsplit(":", 1)[1])

    def id_of(self, worker):
        with Client(self.identity(), self.port_of(worker)) as client:
            return client.peer

    def identity(self, **changes):
        return Identity(**{"secret": self.secret, "label": self.label, "mode": self.mode} | changes)

    def client(self, identity=None, **options):
        return Client(identity or self.identity(), self.port, **options)

    def free_port(self):
        """A free port of this test's range, the last one first."""
        self.last_free = getattr(self, "last_free", self.reserved.base + 16) - 1
        return self.last_free

    def key(self, worker=None):
        return a_key_of(worker or self.victim, f"key{next(numbers)}")

    def serves(self):
        """Check that the honest node gets a value from the victim."""
        key = self.key()
        self.victim("lookup", "value", key)
        got = self.honest("lookup", "value", key)
        tiers = ("owner",) if self.env()["PEER_BACKUP"] == "false" else ("owner", "local")
        assert got["tier"] in tiers, got
        assert got["value"] == f"{key} by {self.victim.pid}"

    def live(self, worker):
        return len(worker("members"))

    def memory_mib(self, worker):
        with open(f"/proc/{worker.pid}/status") as status:
            return int(re.search(r"VmRSS:\s+(\d+) kB", status.read())[1]) / 1024

    @contextlib.contextmanager
    def unharmed(self, mib=8, dead=0, **counters):
        """Check the nodes after the block. Each of `counters` must have grown by at least this much. The
        memory of the victim may grow by `mib`, and by what the test has put into its cache."""
        self.serves()
        # the honest node may open one or two more connections
        held = {"connections_in": 2, "flights": 0}
        before, descriptors = self.victim("stats"), self.victim("descriptors")
        memory = self.memory_mib(self.victim)
        yield
        until(lambda: all(self.victim("stats")[n] <= before[n] + more for n, more in held.items()),
              what="the victim has not released everything")  # fmt: skip
        self.serves()
        for name, least in counters.items():
            until(lambda: self.victim("stats")[name] - before[name] >= least, what=f"{name} grew by less than {least}")
        after = self.victim("stats")
        assert self.victim("descriptors") <= descriptors + 4
        kept = max(0, after["cache_bytes"] - before["cache_bytes"]) / 2**20
        if not SANITIZED:
            assert self.memory_mib(self.victim) <= memory + 2 * kept + mib
        for worker in self.victim, self.honest:
            assert self.live(worker) == len(self.workers) - dead, worker("members")

    def close(self):
        for worker in self.workers:
            worker.end()
        self.reserved.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Datagrams:
    """A UDP socket that sends to the victim and receives its answers."""

    def __init__(self, fleet, identity=None, source="127.0.0.1"):
        self.fleet, self.me = fleet, identity or fleet.identity()
        self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.sock.bind((source, 0))
        self.host, self.port = self.sock.getsockname()

    def ping(self, receiver=None, **wrong):
        """The bytes of a ping. A node answers if they are valid."""
        payload = gossip(PING, self.host, self.port, bytes(16))
        return self.me.datagram(self.fleet.node_id if receiver is None else receiver, payload,
                                **wrong)  # fmt: skip

    def send(self, data, port=None):
        self.sock.sendto(data, ("127.0.0.1", port or self.fleet.port))

    def answers(self, seconds=0.3, least=0):
        """At least so many datagrams, and all that follow until none comes for so many seconds."""
        got = []
        with contextlib.suppress(TimeoutError):
            while True:
                self.sock.settimeout(30 if len(got) < least else seconds)
                got.append(self.sock.recv(4096))
        return got

    def answered(self, data, port=None):
        self.send(data, port)
        return bool(self.answers(least=1))

    def ignored(self, data, port=None):
        self.send(data, port)
        return not self.answers()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.sock.close()

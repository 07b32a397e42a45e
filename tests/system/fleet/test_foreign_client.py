"""A client that follows docs/dev/PROTOCOL.md ("A client that writes") and shares no code with the engine."""

import hashlib
import os
import runpy
import struct
import time
from pathlib import Path

from attacker import AEAD, BUSY, HELLO, NOT_ME, Client, Identity, fields_of, frames, unseal
from rig import joined, started
from rig.releases import PRESENT, python

WRITE, WRITTEN, LATE = 42, 43, 48
ADD, INCR, SET, DELETE = 1, 2, 4, 5
rendezvous = runpy.run_path(str(Path(__file__).parents[2] / "vectors" / "make_rendezvous.py"))


def hash_key_of(label):
    return hashlib.blake2b(label.encode()).digest()[:16]


class Writer(Client):
    def greet(self):
        scalar = os.urandom(32)
        share = frames.x25519(scalar)
        self.send(HELLO, {"key": share})
        theirs = self.receive().message["key"]
        self.keys = frames.exchanged_keys(self.me.secret, frames.x25519(scalar, theirs), share, theirs)
        return self

    def request(self, value, age_ms):
        """Send a WRITE. Returns the answer's kind and value."""
        now_ms = int(time.time() * 1000)
        frame = frames.tcp(
            {
                "version": 4,
                "mode": AEAD,
                "kind": WRITE,
                "label": self.me.label,
                "from_server": False,
                "sender_id": self.me.id,
                "receiver_id": self.peer,
                "counter": self.counter + 1,
                "request_id": self.counter,
                "client_random": self.random.hex(),
                "server_random": self.peer_random.hex(),
                "sent_ms": now_ms,
                "message": frames.EMPTY | {"budget_ms": 20_000, "clock": (now_ms - age_ms) << 20},
                "value": value.hex(),
            },
            self.keys[0],
        )
        self.counter += 2
        self.send(bytes.fromhex(frame["head"] + frame["wire_value"]))
        fixed, key = self.exactly(80), self.keys[1]["aead"]
        head_bytes, value_bytes = struct.unpack_from(">HI", fixed, 6)
        head, wire = self.exactly(head_bytes - 80), self.exactly(value_bytes)
        fields = unseal(key, fixed[40:64], fixed + self.bound(), head[:-16], head[-16:])
        (self.placement,) = struct.unpack_from(">Q", fields, len(fields_of({})) + 8)
        next_nonce = (int.from_bytes(fixed[40:64], "big") + 1).to_bytes(24, "big")
        return fixed[4], wire and unseal(key, next_nonce, head[-16:], wire[:-16], wire[-16:])

    def write(self, number, verb, key, packed=None, *, amount=0, age_ms=0):
        """Returns the report's result and sum, or the kind of another answer."""
        value = struct.pack(">QQBq", self.me.id, number, verb, amount)
        channel_hash = rendezvous["siphash"](hash_key_of(self.me.label), key)
        value += struct.pack(">BQQIH", 81 if packed else 80, 0, channel_hash, 0, len(key))
        value += key + bytes(3)
        if packed:
            value += struct.pack(">BQQQBI", 2, 600_000, 600_000, 0, 0, len(packed)) + packed
        kind = BUSY
        while kind == BUSY:
            kind, report = self.request(value, age_ms)
        return struct.unpack_from(">Bq", report) if kind == WRITTEN else kind


def test_a_client_that_is_no_member_writes_after_the_exchange(peer_env, secret, label, launch, request):
    def connect(member):
        writer = Writer(Identity(secret, label, AEAD), int(member["address"].rpartition(":")[2]))
        request.addfinalizer(writer.close)
        return writer.greet()

    def values():
        return {worker("call", "copies", "get", "n") for worker in workers}

    command = python(PRESENT, "import release_worker; release_worker.main()")
    workers = started([launch(peer_env(PEER_ENCRYPTION="true"), command) for _ in range(2)], "start")
    members = joined(workers)[0]("members")
    key, hash_key = b"copies=n", hash_key_of(label)
    for member in members:
        member["hash"] = rendezvous["member_hash"](hash_key, member["address"])
    channel_hash = rendezvous["siphash"](hash_key, key)
    backup, owner = map(connect, sorted(members, key=lambda member: member["hash"] * channel_hash % 2**64))
    five = bytes([4, 10])

    workers[0]("call", "copies", "clear")  # a mark that the client does not know
    assert backup.write(1, SET, key, five) == NOT_ME
    assert owner.write(1, SET, key, five, age_ms=21_000) == LATE
    assert values() == {None}
    assert owner.write(1, SET, key, five)[1] == 0
    assert values() == {5}
    assert [owner.write(2, INCR, key, amount=3) for _ in range(2)] == [(1, 8)] * 2  # a retry counts once
    assert owner.write(3, ADD, key, five)[0] == 0
    assert values() == {8}
    assert owner.write(4, DELETE, key)[1] == 1
    assert values() == {None}
    mixed = [member["node_id"] * member["hash"] % 2**64 for member in members]
    assert owner.placement == sum(x ^ x >> 32 for x in mixed) % 2**64

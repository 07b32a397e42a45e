"""Clients, servers and members that can send wrong frames. They are written from docs/dev/PROTOCOL.md alone and
share no code with the native part. Their ciphers come from vectors/make_frames.py and from `cryptography`.
"""

import contextlib
import functools
import hashlib
import importlib.util
import os
import runpy
import socket
import struct
import threading
import time
from pathlib import Path

from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from rig.workers import unix_path

spec = importlib.util.spec_from_file_location(
    "make_frames", Path(__file__).parents[1] / "vectors" / "make_frames.py"
)
frames = importlib.util.module_from_spec(spec)
spec.loader.exec_module(frames)
siphash = runpy.run_path(str(Path(__file__).parents[1] / "vectors" / "make_rendezvous.py"))["siphash"]

HMAC, AEAD = 0, 1
TAG = frames.TAG
FRAME_MAX, HEAD_MAX, KEY_MAX = 8 << 20, 2048, 1024
(GOSSIP, HELLO, WELCOME, ASK, PEEK, VALUE, MISS, FAILED, ACCEPTED, WORKING, NOT_ME, BUSY, PERMIT,
 LOADED, RAISED, RETURNED, PUSH, _, _, _, DONE, TABLE, PAGE, COUNTER, UNSUPPORTED,
 CANCEL, LOST, RECURSIVE) = range(1, 29)  # fmt: skip
REPLICATE = 44
PING, ACK, RELAY, REACHED, NACK, NEWS, JOIN, CHALLENGE, PROOF, WELCOMED = range(1, 11)
ALIVE, SUSPECT, DEAD, LEFT = range(4)
EMPTY = frames.EMPTY

keys = functools.lru_cache(frames.keys)


def random_id():
    return int.from_bytes(os.urandom(8), "big") | 1


class Identity:
    """A sender with a secret, a label, a mode and a node id."""

    def __init__(self, secret, label, mode=HMAC, node_id=None):
        self.secret, self.label, self.mode = secret, label, mode
        self.id = node_id or random_id()
        self.random = os.urandom(16)        # of its datagrams
        self.counter = 0

    def head(self, kind, receiver, random, counter, fields=b"", value_bytes=0, request_id=0,
             bound=b"", off_ms=0, value=b"", **wrong):
        """A sealed header. `wrong` can set each field to a wrong value. The tag is still right."""
        key = keys(self.secret)
        f = {
            "magic": b"PG", "version": 5, "mode": self.mode, "kind": kind, "key_id": key["id"][0],
            "head_bytes": 80 + len(fields) + TAG[self.mode], "value_bytes": value_bytes,
            "reserved": 0, "label": frames.label_hash(self.label), "sender": self.id,
            "receiver": receiver, "random": random, "counter": counter,
            "sent_ms": int(time.time() * 1000) + off_ms, "request_id": request_id,
        } | wrong  # fmt: skip
        fixed = struct.pack(">2sBBBBHII8sQQ16sQQQ", *f.values())
        if self.mode == HMAC:
            return fixed + fields + frames.clear_tag(key, fixed + fields, bound, value)
        nonce = f["random"] + struct.pack(">Q", f["counter"])
        return fixed + seal(key["aead"], nonce, fixed + bound, fields)

    def open(self, head, bound):
        """Check the tag of a header, without the part for the value. Returns its fixed part and its fields."""
        fixed, rest, tag = head[:80], head[80:-TAG[self.mode]], head[-TAG[self.mode]:]
        key = keys(self.secret)
        if self.mode == HMAC:
            assert frames.clear_tag(key, fixed + rest, bound, b"")[:16] == tag[:16], "the tag is wrong"
            return fixed, rest
        return fixed, unseal(key["aead"], fixed[40:64], fixed + bound, rest, tag)

    def datagram(self, receiver, payload, pad_to=0, counter=None, **wrong):
        if counter is None:
            self.counter += 1
            counter = self.counter
        fields = struct.pack(">H", len(payload)) + payload
        fields += bytes(max(0, pad_to - 80 - len(fields) - TAG[self.mode]))
        return self.head(GOSSIP, receiver, self.random, counter, fields, **wrong)


def seal(key, nonce, bound, text):
    """XChaCha20-Poly1305."""
    return ChaCha20Poly1305(frames.hchacha20(key, nonce[:16])).encrypt(bytes(4) + nonce[16:], text, bound)


def unseal(key, nonce, bound, sealed, tag):
    return ChaCha20Poly1305(frames.hchacha20(key, nonce[:16])).decrypt(bytes(4) + nonce[16:], sealed + tag, bound)


def fields_of(message):
    m = EMPTY | message
    key, channel, loader = (
        m[name].encode() if isinstance(m[name], str) else m[name]
        for name in ("key", "channel", "loader")
    )
    fixed = struct.pack(
        ">BBBBBBHIIIIIQQ", m["flags"], m["value_type"], len(m["chain"]), len(channel), len(loader),
        len(m["waits"]), len(key), m["budget_ms"], m["load_timeout_ms"], m["ttl_ms"], m["stale_ms"],
        m["age_ms"], m["delete_id"], m["channel_hash"],
    )  # fmt: skip
    loads = b"".join(struct.pack(">Q", hash_) for hash_ in m["chain"] + m["waits"])
    tail = struct.pack(">QQI", m["clock"], 0, 0) if "clock" in m else b""
    return fixed + loads + key + channel + loader + tail


def timely():
    """The fields of a REPLICATE that may take a minute to arrive."""
    return {"clock": int(time.time() * 1000) << 20, "budget_ms": 60_000}


def deletion(label, key, version):
    """The value of a REPLICATE that deletes a key which is its own channel."""
    key = key.encode() if isinstance(key, str) else key
    channel_hash = siphash(hashlib.blake2b(label.encode()).digest()[:16], key)
    return struct.pack(">BQQIH", 64, version, channel_hash, 0, len(key)) + key + bytes(3)


def message_of(fields):
    """The fields that the tests need."""
    flags, value_type, chain, channel, loader, waits, key = struct.unpack(">BBBBBBH", fields[:8])
    at = 44 + 8 * (chain + waits)
    return {"flags": flags, "value_type": value_type, "key": fields[at : at + key],
            "channel": fields[at + key : at + key + channel]}  # fmt: skip


class Frame:
    def __init__(self, fixed, fields, value):
        (_, _, _, self.kind, _, _, _, _, _, self.sender, self.receiver, self.random, self.counter,
         _, self.request_id) = struct.unpack(">2sBBBBHII8sQQ16sQQQ", fixed)  # fmt: skip
        self.message, self.value = message_of(fields), value

    def __repr__(self):
        return f"<frame of kind {self.kind} for request {self.request_id}>"


class Link:
    """One end of a connection. It seals and opens frames."""

    def __init__(self, identity, sock):
        self.me, self.sock, self.counter, self.peer = identity, sock, 0, 0
        self.random, self.peer_random = os.urandom(16), None

    def bound(self):
        both = self.random, self.peer_random
        return b"".join(both if self.client else both[::-1])

    def frame(self, kind, message=None, value=b"", request_id=0, counter=None, fields=None,
              **wrong):
        """The bytes of a frame: header and value."""
        if counter is None:
            counter = self.counter + 1
            self.counter += 2 if value else 1
        if fields is None:
            fields = fields_of(message or {})
        wire_bytes = len(value) + (TAG[AEAD] if value and self.me.mode == AEAD else 0)
        receiver = wrong.pop("receiver", self.peer)
        head = self.me.head(
            kind, receiver, wrong.pop("random", self.random), counter, fields,
            wrong.pop("value_bytes", wire_bytes), request_id, self.bound(), value=value, **wrong,
        )  # fmt: skip
        if value and self.me.mode == AEAD:
            nonce = self.random + struct.pack(">Q", counter + 1)
            value = seal(keys(self.me.secret)["aead"], nonce, head[-16:], value)
        return head + value

    def send(self, *args, **kwargs):
        data = args[0] if isinstance(args[0], bytes) else self.frame(*args, **kwargs)
        self.sock.sendall(data)

    def exactly(self, count):
        data = b""
        while len(data) < count:
            more = self.sock.recv(count - len(data))
            if not more:
                raise EOFError(f"closed after {len(data)} of {count} bytes")
            data += more
        return data

    def receive(self, timeout=30.0):
        self.sock.settimeout(timeout)
        fixed = self.exactly(80)
        head_bytes, value_bytes = struct.unpack(">HI", fixed[6:12])
        head = fixed + self.exactly(head_bytes - 80)
        wire = self.exactly(value_bytes)
        if self.peer_random is None:
            self.peer_random = fixed[40:56]
            self.peer = struct.unpack(">Q", fixed[24:32])[0]
        fixed, fields = self.me.open(head, self.bound())
        if wire and self.me.mode == AEAD:
            counter = struct.unpack(">Q", fixed[56:64])[0] + 1
            nonce = fixed[40:56] + struct.pack(">Q", counter)
            wire = unseal(keys(self.me.secret)["aead"], nonce, head[-16:], wire[:-16], wire[-16:])
        return Frame(fixed, fields, wire)

    def rest(self, timeout=8.0):
        """All bytes until the other side closes. None: it does not close."""
        self.sock.settimeout(timeout)
        data = b""
        try:
            while more := self.sock.recv(65536):
                data += more
        except TimeoutError:
            return None
        except ConnectionError:
            pass            # it closed before it had read all of our bytes
        return data

    def close(self):
        self.sock.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Client(Link):
    """A connection to a node."""

    client = True

    def __init__(self, identity, port, source=None, timeout=30.0, challenge=True, near=False):
        """With `near`, connect to the Unix socket of the node."""
        if near:
            sock = socket.socket(socket.AF_UNIX)
            sock.settimeout(timeout)
            sock.connect(str(unix_path(f"127.0.0.1:{port}")))
        else:
            sock = socket.create_connection(
                ("127.0.0.1", port), timeout, source_address=(source, 0) if source else None
            )
        super().__init__(identity, sock)
        if challenge:
            self.challenge = self.exactly(40)
            assert self.challenge[:4] == b"PGC\x05"
            self.peer = struct.unpack(">Q", self.challenge[4:12])[0]
            self.peer_random = self.challenge[12:28]

    def hello(self):
        self.send(HELLO, request_id=1)
        welcome = self.receive()
        assert (welcome.kind, welcome.request_id) == (WELCOME, 1)
        return self

    def ask(self, kind, message=None, value=b"", request_id=2, **wrong):
        """Send a frame. Returns the first answer to it."""
        self.send(kind, message, value, request_id=request_id, **wrong)
        answer = self.receive()
        assert answer.request_id == request_id
        return answer

    def ends(self, data):
        """Send these bytes and no more. Returns what comes until the node closes."""
        with contextlib.suppress(ConnectionError):
            self.sock.sendall(data)
            self.sock.shutdown(socket.SHUT_WR)
        got = self.rest()
        assert got is not None, "the node keeps the connection open"
        return got


class Server(Link):
    """An accepted connection of a rogue node."""

    client = False

    def accept(self):
        self.send(b"PGC\x05" + struct.pack(">Q", self.me.id) + self.random
                  + frames.label_hash(self.me.label) + bytes([self.me.mode, 0, 0, 0]))  # fmt: skip
        hello = self.receive()
        assert hello.kind == HELLO
        self.send(WELCOME, request_id=hello.request_id)
        return self


# -- gossip ----------------------------------------------------------------------------------------


def sized(host, port):
    return b"\x06" + socket.inet_aton(host) + struct.pack(">H", port)


def update(host, port, node_id, started_ms, version=1, state=ALIVE, flags=1, accusers=(),
           age_s=0, contested=False):  # fmt: skip
    """A gossip record of one member."""
    bits = state | (8 if contested else 0) | len(accusers) << 4
    record = bytes([bits]) + socket.inet_aton(host)
    record += struct.pack(">HQQQBBB", port, node_id, started_ms, version, flags, 4, 5)
    if state >= DEAD:
        record += struct.pack(">I", age_s)
    record += b"".join(b"\x04" + socket.inet_aton(a) for a in accusers)
    return bytes([len(record)]) + record


def gossip(kind, host, port, carries=b"", updates=b""):
    head = sized(host, port) + carries
    return bytes([1, kind, len(head)]) + head + updates


class Rogue:
    """A member that knows the secret and can lie. It answers pings and challenges like a node, so the others
    accept it. It passes questions to `answer(link, frame)`."""

    def __init__(self, identity, port, host="127.0.0.1"):
        self.me, self.host, self.port = identity, host, port
        self.started_ms = int(time.time() * 1000)
        self.version = 1
        self.heard = []                 # (kind, sender id, payload) of every datagram
        self.raw = []                   # (address, bytes)
        self.refuted = 0
        self.answer = lambda link, frame: link.send(NOT_ME, request_id=frame.request_id)
        self.listener = socket.create_server((host, port), backlog=64)
        self.udp = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.udp.bind((host, port))
        self.udp.settimeout(0.2)
        self.links, self.open = [], True
        self.threads = [
            threading.Thread(target=run, daemon=True) for run in (self.listen, self.accept)
        ]
        for thread in self.threads:
            thread.start()

    def record(self, **changes):
        true = {"host": self.host, "port": self.port, "node_id": self.me.id,
                "started_ms": self.started_ms, "version": self.version}  # fmt: skip
        return update(**true | changes)

    def say(self, kind, to, receiver, carries=b"", updates=b"", pad_to=0):
        payload = gossip(kind, self.host, self.port, carries, updates)
        payload += bytes(max(0, pad_to - len(payload)))
        self.udp.sendto(self.me.datagram(receiver, payload), ("127.0.0.1", to))

    def join(self, to):
        self.say(JOIN, to, 0, struct.pack(">IQ", 1, 0), self.record(), pad_to=1200)

    def leave(self, to, receiver):
        self.version += 1
        self.say(NEWS, to, receiver, updates=self.record(state=LEFT))

    def listen(self):
        while self.open:
            try:
                data, address = self.udp.recvfrom(2048)
            except TimeoutError:
                continue
            except OSError:
                return
            self.raw.append((address, data))
            try:
                fixed, fields = self.me.open(data, b"")
            except AssertionError:
                continue
            length = struct.unpack(">H", fields[:2])[0]
            self.hear(struct.unpack(">Q", fixed[24:32])[0], address[1], fields[2 : 2 + length])

    def hear(self, sender, port, payload):
        kind, head_bytes = payload[1], payload[2]
        carried = payload[3 + 7 : 3 + head_bytes]
        self.heard.append((kind, sender, payload))
        if kind == PING:
            self.say(ACK, port, sender, carried)
        elif kind == CHALLENGE:
            self.say(PROOF, port, sender, carried)

    def accept(self):
        while self.open:
            try:
                sock, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(sock,), daemon=True).start()

    def serve(self, sock):
        with contextlib.suppress(OSError, EOFError, AssertionError), Server(self.me, sock) as link:
            self.links.append(link)
            link.accept()
            while self.open:
                frame = link.receive(600)
                if frame.kind == TABLE:
                    page = bytes([1]) + bytes(8)
                    link.send(PAGE, {}, page, request_id=frame.request_id)
                else:
                    self.answer(link, frame)

    def close(self):
        self.open = False
        with contextlib.suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        for link in self.links:
            with contextlib.suppress(OSError):
                link.sock.shutdown(socket.SHUT_RDWR)
        for thread in self.threads:
            thread.join(5)
        self.udp.close()        # `listen` may answer a ping until it ends

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

"""Rows about values that the owner has: one round trip to another process on this host."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import os
import random
import re
import socket
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import rivals
from .measure import Row, Size, cpu_us, row_of, time_awaits, time_calls
from .nodes import KB56, MADE, SETTLED_S, Pair, made_at_owner, socket_of, value_of

NATIVE = Path(__file__).resolve().parents[2] / "native"
SIZES = {"1k": 1024, "56k": KB56}


def _count(size: Size, label: str) -> int:
    if size.quick:
        return 64 if label == "56k" else 1200
    return 400 if label == "56k" else 4000


def _redis(keys: list[str], bytes_each: int) -> rivals.Redis:
    server = rivals.Redis()
    client = server.client()
    for key in keys:
        client.set(key, value_of(key, bytes_each), ex=3600)
    client.close()
    return server


@contextlib.contextmanager
def _both(size: Size, label: str, encrypted: bool = False):
    """A pair of nodes and a Redis with the same entries. Each value has been asked for once before."""
    with contextlib.ExitStack() as stack:
        pair = Pair(SIZES[label], _count(size, label), encrypted, over_tcp=True)
        stack.callback(pair.close)
        server = _redis(pair.keys, pair.size)
        stack.callback(server.close)
        for key in pair.asked(pair.keys):
            assert pair.cache.get(key) == value_of(key, pair.size)
        for key in pair.asked(pair.keys):
            assert pair.cache_tcp.get(key) == value_of(key, pair.size)
        yield pair, server


def _native(name: str) -> str:
    """The path of a program of native/bench, compiled with the flags of an installation."""
    build = os.path.relpath(os.environ.get("PEERAGE_BUILD") or NATIVE / "build", NATIVE)
    subprocess.run(["make", "-s", "-C", str(NATIVE), f"BUILD={build}", f"{build}/bench/{name}"],
                   check=True, stdout=subprocess.DEVNULL)  # fmt: skip
    return str(NATIVE / build / "bench" / name)


@contextlib.contextmanager
def _bare(value_bytes: int, values: int = 1, *more: str):
    """A server that only reads and writes. It shows how much time the kernel needs. With "proofs", it also takes
    the time for the HMACs of question and answer."""
    server = subprocess.Popen([_native("bench_bare"), str(value_bytes), str(values), *more],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)  # fmt: skip
    try:
        yield server.pid, int(server.stdout.readline())
    finally:
        server.stdin.close()
        server.wait(10)
        server.stdout.close()


def some(count: int) -> int:
    if not count:
        raise EOFError("the bare server has gone")
    return count


BARE = "peerage bare"   # with the port after it, the name of the bare server's Unix socket


def connected(port: int) -> socket.socket:
    near = socket.socket(socket.AF_UNIX)
    near.connect(f"\0{BARE} {port}")
    return near


class PingPong:
    """A client of the bare server. Request and answer are as long as those of Redis. It shows the least time
    that the machine and the event loop need."""

    REQUEST = b"*2\r\n$3\r\nGET\r\n$10\r\nkey-000000\r\n"

    def __init__(self, port: int, value_bytes: int) -> None:
        self.socket = connected(port)
        self.answer = memoryview(bytearray(len(f"${value_bytes}\r\n") + value_bytes + 2))

    def get(self, key: str) -> None:
        self.socket.sendall(self.REQUEST)
        have = 0
        while have < len(self.answer):
            have += some(self.socket.recv_into(self.answer[have:]))

    async def aget(self, key: str) -> None:
        loop = asyncio.get_running_loop()
        self.socket.setblocking(False)
        await loop.sock_sendall(self.socket, self.REQUEST)
        have = 0
        while have < len(self.answer):
            have += some(await loop.sock_recv_into(self.socket, self.answer[have:]))


class BareProtocol(asyncio.Protocol):
    """The same with an asyncio protocol and one future, as the documentation of asyncio recommends. It shows
    the least time that such a client needs."""

    def __init__(self, value_bytes: int) -> None:
        self.missing = self.answer_bytes = len(f"${value_bytes}\r\n") + value_bytes + 2

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = transport

    def data_received(self, data: bytes) -> None:
        self.missing -= len(data)
        if self.missing <= 0:
            self.missing = self.answer_bytes
            self.answered.set_result(data)

    async def aget(self, key: str) -> bytes:
        self.answered = asyncio.get_running_loop().create_future()
        self.transport.write(PingPong.REQUEST)
        return await self.answered


def _rounds_of(pair: Pair, asked: int) -> tuple[Callable[[], list[str]], Callable[[], list[str]]]:
    """Two functions that return the keys of a round: for peerage, and for the others."""
    return lambda: pair.shuffled(asked), lambda: pair.shuffled(asked, ours=False)


def owner_hit_sync(size: Size, label: str, encrypted: bool = False) -> Iterator[Row]:
    asked = size.calls(1000, 40)
    with _both(size, label, encrypted) as (pair, server), _bare(pair.size) as (_, port):
        keys, theirs = _rounds_of(pair, asked)
        clients = {way: server.client(way) for way in ("TLS", "TCP", "Unix")}
        bare = PingPong(port, pair.size)

        timed = time_calls({
            **pair.pages(False, asked),
            "ours get": (pair.cache.get, keys),
            "redis-py TLS": (clients["TLS"].get, theirs),
            "redis-py": (clients["TCP"].get, theirs),
            "redis-py Unix": (clients["Unix"].get, theirs),
            "ping-pong": (bare.get, theirs),
        }, size)  # fmt: skip
        bare.socket.close()
        note = f"{pair.check_sent()}; {rivals.versions()}"
    name = f"owner_hit_sync_{label}" + ("_encrypted" if encrypted else "")
    goal = 0.55 if encrypted else {"56k": 0.6, "1k": 0.7}[label]
    yield row_of(name, "us", timed, "redis-py TLS", goal, note)
    if not encrypted:
        goal = {"56k": 1.3, "1k": 0.8}[label]
        yield row_of(name + "_plain", "us", timed, "redis-py", goal, "the same run")


def owner_run(size: Size) -> Iterator[Row]:
    """A miss of a function that takes no time, beside the GET and SET with which a client of Redis would cache it."""
    asked, rounds = size.calls(500, 20), itertools.count()
    with contextlib.closing(Pair(len(MADE), 8)) as pair, contextlib.closing(rivals.Redis()) as server:
        at_owner = made_at_owner(pair.cache)
        time.sleep(0 if size.quick else SETTLED_S)

        def new_keys(function=None) -> list[str]:
            return pair.unseen(asked, f"run{next(rounds)}", function)

        def by_hand(client) -> Callable[[str], object]:
            return lambda key: client.get(key) or client.set(key, MADE, ex=3600)

        timed = time_calls({
            "ours": (at_owner, lambda: new_keys(at_owner)),
            "ours in the caller": (pair.made, new_keys),
            "redis-py": (by_hand(server.client()), new_keys),
            "redis-py Unix": (by_hand(server.client("Unix")), new_keys),
            "redis-py TLS": (by_hand(server.client("TLS")), new_keys),
        }, size)
        runs = pair.owner("stats")["loads"]
        assert runs >= asked * size.rounds, "the owner has not run the function for every call"
    yield row_of("owner_run_1k", "us", timed, "redis-py", 1.7, f"the owner ran {runs} loads; {rivals.versions()}")


def get_many(size: Size) -> Iterator[Row]:
    """100 keys in one call."""
    with _both(size, "1k") as (pair, server):
        def batches(ours: bool) -> list[list[str]]:
            return [pair.shuffled(100, ours) for _ in range(size.calls(100, 4))]

        clients = {way: server.client(way) for way in ("TLS", "TCP", "Unix")}
        timed = time_calls({
            "ours": (pair.cache.get_many, lambda: batches(True)),
            "ours TCP": (pair.cache_tcp.get_many, lambda: batches(True)),
            "redis-py TLS": (clients["TLS"].mget, lambda: batches(False)),
            "redis-py": (clients["TCP"].mget, lambda: batches(False)),
            "redis-py Unix": (clients["Unix"].mget, lambda: batches(False)),
        }, size)  # fmt: skip
        note = f"{pair.check_sent()}; {rivals.versions()}"
    yield row_of("get_many_1k", "us", timed, "redis-py TLS", 0.5, note)
    yield row_of("get_many_1k_plain", "us", timed, "redis-py", 1.0, "the same run")


def owner_hit_async(size: Size, label: str) -> Iterator[Row]:
    """Under asyncio, and again under uvloop."""
    async def run(pair: Pair, server: rivals.Redis, port: int) -> dict[str, list[float]]:
        keys, theirs = _rounds_of(pair, size.calls(700, 40))
        clients = {way: server.async_client(way) for way in ("TLS", "TCP", "Unix")}
        bare = PingPong(port, pair.size)
        transport, protocol = await asyncio.get_running_loop().create_unix_connection(
            lambda: BareProtocol(pair.size), sock=connected(port))
        timed = await time_awaits({
            **pair.pages(True, size.calls(700, 40)),
            "ours get": (pair.cache.aget, keys),
            "redis.asyncio TLS": (clients["TLS"].get, theirs),
            "redis.asyncio": (clients["TCP"].get, theirs),
            "redis.asyncio Unix": (clients["Unix"].get, theirs),
            "ping-pong": (bare.aget, theirs),
            "Protocol": (protocol.aget, theirs),
        }, size)  # fmt: skip
        transport.close()
        bare.socket.close()
        for client in clients.values():
            await client.aclose()
        return timed

    with _both(size, label) as (pair, server), _bare(pair.size) as (_, port):
        runs = {"": asyncio.run(run(pair, server, port))}
        try:
            import uvloop
        except ModuleNotFoundError:
            pass
        else:
            runs["_uvloop"] = uvloop.run(run(pair, server, port))
        note = f"{pair.check_sent()}; {rivals.versions()}"
    for under, timed in runs.items():
        name = f"owner_hit_async_{label}"
        yield row_of(name + under, "us", timed, "redis.asyncio TLS", 0.5, note)
        goal = {"56k": 1.0, "1k": 0.7}[label]
        yield row_of(f"{name}_plain{under}", "us", timed, "redis.asyncio", goal, "the same run")


# -- the C side ------------------------------------------------------------------------------------


def owner_floor(size: Size) -> Iterator[Row]:
    """A hit, measured from C, beside a ping-pong of as many bytes that hashes them once. peerage polls before
    it sleeps, and the ping-pong only sleeps, so each is also measured the other way."""
    program = _native("bench_ask")
    shows = [
        (["56000", "0", "sync"], {"ours": "owner_hit_sync_56k"}),
        (["56000", "0", "asleep"], {"ours asleep": "owner_hit_asleep_56k"}),
        (["floor"], {"ping-pong": "floor_56k", "ping-pong polling": "floor_56k_polling"}),
    ]
    timed: dict[str, list[float]] = {who: [] for _, lines in shows for who in lines}
    tails: dict[str, list[float]] = {who: [] for who in timed}
    for _ in range(1 if size.quick else 5):
        for arguments, lines in shows:
            out = subprocess.run([program, *arguments], stdout=subprocess.PIPE, text=True, check=True)
            for who, line in lines.items():
                found = re.search(line + r"\s+median\s+([\d.]+) us\s+p99\s+([\d.]+)", out.stdout)
                timed[who].append(float(found[1]))
                tails[who].append(float(found[2]))
    row = row_of("owner_floor_56k", "us", timed, "ping-pong", 1.25)
    row.p99 = {who: sorted(values)[len(values) // 2] for who, values in tails.items()}
    yield row


def owner_cpu(size: Size, label: str, deep: int = 1) -> Iterator[Row]:
    """The processor time of a hit in the server. The same client asks each server over 50 connections. Those that are
    compared use TCP."""
    program = _native("bench_flood")
    hits = size.calls({"1k": 20000, "56k": 5000}[label] * (4 if deep > 1 else 1), 2000)
    with _both(size, label) as (pair, server), contextlib.ExitStack() as stack:
        bare_pid, bare_port = stack.enter_context(_bare(pair.size, len(pair.keys)))
        proving_pid, proving_port = stack.enter_context(_bare(pair.size, len(pair.keys), "proofs"))
        memcached = rivals.Memcached()
        stack.callback(memcached.close)
        memcached.fill({key: value_of(key, pair.size) for key in pair.keys})
        canonical = [bytes(pair.cache.key(key)).decode() for key in pair.keys]
        secret = pair.environment["PEER_SECRET"], pair.environment["PEER_LABEL"]
        targets = {
            "ours": (pair.owner.pid, ["peerage", pair.address, *secret]),
            "ours Unix": (pair.owner.pid, ["peerage", socket_of(pair.address), *secret]),
            "redis TLS": (server.pid, ["redis-tls", f"127.0.0.1:{server.tls_port}"]),
            "redis": (server.pid, ["redis", f"127.0.0.1:{server.port}"]),
            "redis Unix": (server.pid, ["redis", server.socket]),
            "memcached": (memcached.pid, ["memcached", f"127.0.0.1:{memcached.port}"]),
            "bare": (bare_pid, ["redis", f"@{BARE} {bare_port}"]),
            "bare TCP": (bare_pid, ["redis", f"127.0.0.1:{bare_port}"]),
            "bare TCP with proofs": (proving_pid, ["redis", f"127.0.0.1:{proving_port}"]),
        }  # fmt: skip
        spent: dict[str, list[float]] = {who: [] for who in targets}
        rate: dict[str, list[float]] = {who: [] for who in targets}
        order = list(targets.items())
        # many short rounds, because other work on the machine disturbs some of them
        for number in range(size.rounds * 3):
            random.shuffle(order)       # because each one finds the processor's caches as the last one left them
            for who, (pid, arguments) in order:
                with subprocess.Popen(
                    [program, str(hits), "50", str(deep), str(pair.size), *arguments], text=True,
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                ) as flood:  # fmt: skip
                    assert flood.stdout.readline() == "connected\n"
                    before = cpu_us(pid)
                    keys = canonical if "peerage" in arguments else pair.keys
                    print(*keys, "", sep="\n", file=flood.stdin, flush=True)
                    said = json.loads(flood.stdout.readline())
                    after = cpu_us(pid)
                if number or size.quick:    # the first round fills the caches
                    spent[who].append((after - before) / said["hits"])
                    rate[who].append(said["hits_per_s"])
    note = "requests/s: " + ", ".join(
        f"{who} {statistics.median(values):,.0f}" for who, values in rate.items()
    ) + "; the client checks heads, not values"  # fmt: skip
    name = f"owner_cpu_{label}" + ("_pipelined" if deep > 1 else "")
    goal, goal_plain = (1.0, 1.3) if deep > 1 else {"1k": (0.8, 1.2), "56k": (0.6, 0.8)}[label]
    yield row_of(name, "us CPU", spent, "redis TLS", goal, note)
    yield row_of(name + "_plain", "us CPU", spent, "redis", goal_plain, "the same run")


def grow_owner(size: Size) -> Iterator[Row]:
    """The time to find the owner of a channel, measured from C: the first time, and again."""
    allowed = {"new": 2.0, "remembered": 0.1}
    out = subprocess.run([_native("bench_owner")], stdout=subprocess.PIPE, text=True, check=True)
    for found in re.finditer(r"among +(\d+) members +new +(\d+) ns +remembered +(\d+) ns", out.stdout):
        for which, ns in zip(("new", "remembered"), found.groups()[1:], strict=True):
            name = f"grow_owner_{found[1]}" + ("_remembered" if which == "remembered" else "")
            yield Row(name, "us", int(ns) / 1000, {"allowed": allowed[which]}, "allowed", 1.0,
                      note="includes the hash of the name")  # fmt: skip

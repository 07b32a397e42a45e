"""The nodes that are measured: an owner in a process of its own, and callers in this process.

A caller's cache is so small that its copies are evicted before it asks for the same keys again. So nearly
every question goes to the owner, and check_sent() makes sure of that. Everything else happens as in
production."""

from __future__ import annotations

import asyncio
import json
import os
import random
import secrets
import socket
import subprocess
import sys
from collections.abc import Sequence

import rig

KB56 = 56 * 1024
SETTLED_S = 7       # so long after a join, no owner asks a former one any more


def value_of(key: str, size: int) -> bytes:
    """Bytes that differ from key to key and don't compress."""
    return random.Random(key).randbytes(size)


def base_port(count: int = 24) -> int:
    """The first of `count` free ports, below those that Linux gives to outgoing connections."""
    for _ in range(1000):
        base = random.SystemRandom().randrange(24576, 32768 - 64)
        try:
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                for port in range(base, base + count):
                    with socket.socket(socket.AF_INET, kind) as s:
                        s.bind(("127.0.0.1", port))
        except OSError:
            continue
        return base
    raise RuntimeError("no free range of ports")


def socket_of(address: str) -> str:
    """The path of a node's Unix socket (docs/dev/PROTOCOL.md)."""
    network = os.stat("/proc/self/ns/net").st_ino
    return f"/tmp/peerage-{os.geteuid()}/{network}-{address}"


def settings(encrypted: bool = False) -> dict[str, str]:
    return {
        "ENABLE_PEERS": "1", "PEER_SECRET": secrets.token_hex(32),
        "PEER_LABEL": "bench-" + secrets.token_hex(4), "PEER_LISTEN": "127.0.0.1",
        "PEER_ADVERTISE_ADDR": "127.0.0.1", "PEER_PORT": str(base_port()),
        "PEER_PORT_RANGE": "24", "PEER_BACKUP": "0", "PEER_ENCRYPTION": "1" if encrypted else "0",
    }  # fmt: skip


def defaults(workers: int = 24) -> dict[str, str]:
    """Settings for peers of their own, and otherwise as an application has them."""
    return {**settings(), "PEER_BACKUP": "1", "PEER_PORT": str(base_port(workers)), "PEER_PORT_RANGE": str(workers)}


def made(key: str) -> bytes:
    """A loader that takes no time."""
    return MADE


MADE = value_of("made", 1024)


def registered(cache):
    return cache.cached("{key}", name="made")(made)


def page(key: str) -> bytes:
    """A result whose size begins its key, as in "1024-7"."""
    return value_of(key, int(key.partition("-")[0]))


async def apage(key: str) -> bytes:
    return page(key)


def cached_page(cache, is_async: bool):
    return cache.cached(name="apage")(apage) if is_async else cache.cached(name="page")(page)


def made_at_owner(cache):
    return cache.cached(name="made_at_owner", at_owner=True)(made)


class Process:
    """A node in a process of its own, driven by lines of JSON. `module` has the `main` that reads them. `on` is a command
    that runs another one elsewhere."""

    def __init__(self, environment: dict[str, str], module: str = "nodes", on: Sequence[str] = ()) -> None:
        self.process = rig.Process(
            [*on, sys.executable, "-c", f"from benching import {module}; {module}.main()"], os.environ | environment,
            text=True, bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    @property
    def pid(self) -> int:
        return self.process.pid

    def __call__(self, do: str, *args):
        self.begin(do, *args)
        return self.answer()

    def begin(self, do: str, *args) -> None:
        self.process.stdin.write(json.dumps([do, *args]) + "\n")

    def answer(self):
        line = self.process.stdout.readline()
        if not line:
            raise RuntimeError("the process of a node has ended")
        return json.loads(line)

    def close(self) -> None:
        self.process.stdin.close()
        try:
            self.process.wait(10)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        self.process.stdout.close()


def owners(peers) -> list:
    """The members that own keys, as this node knows them."""
    return [m for m in peers.members() if m.owns and not m.joining]


def start_fleet(count: int, environment: dict[str, str], module: str = "nodes") -> list[Process]:
    """Nodes that know each other."""
    return join([Process(environment, module) for _ in range(count)])


def join(processes: list[Process]) -> list[Process]:
    """Start them, and wait until they know each other."""
    try:
        for process in processes:
            process("start")
        rig.until(lambda: all(process("ready") == len(processes) for process in processes),
                  what="the nodes did not find each other", pause_s=0.2)
    except BaseException:
        close_all(processes)
        raise
    return processes


def close_all(processes: list[Process]) -> None:
    for process in processes:
        process.process.stdin.close()
    for process in processes:
        process.close()


class Pair:
    """An owner in another process, a caller in this one, and keys that the owner owns. They talk over a Unix
    socket. With `over_tcp` there is a second caller, which uses TCP."""

    def __init__(
        self, size: int, count: int, encrypted: bool = False, over_tcp: bool = False
    ) -> None:
        import peerage

        self.environment = settings(encrypted)
        self.size, self.count = size, count
        self.owner = Process({**self.environment, "PEER_CACHE_BYTES": str(512 << 20)})
        try:
            self.address = self.owner("start")
            room = max(65536, size * count // 16)
            self.callers = [
                peerage.Peers.from_env({**self.environment, "PEER_CACHE_BYTES": str(room), **more})
                for more in [{}, {"PEER_UNIX_SOCKETS": "false"}][: 1 + over_tcp]
            ]
            for caller in self.callers:
                caller.start()
            self.peers = self.callers[0]
            self._await_owners(1 + len(self.callers))
            self.cache, *more = [caller.cache("bench", ttl=3600) for caller in self.callers]
            self.cache_tcp = more[0] if more else None
            self.made = registered(self.cache)
            self.keys = self._owned(self.cache.key, count)
            self.owner("fill", self.keys, size)
            self._hits, self._asked = self._owner_hits(), 0
        except BaseException:
            self.owner.close()
            raise

    def _owner_hits(self) -> int:
        return sum(caller.stats()["hits_owner"] for caller in self.callers)

    def _await_owners(self, count: int) -> None:
        rig.until(lambda: all(len(owners(caller)) == count for caller in self.callers),
                  what="the nodes did not find each other")

    def _owned(self, channel, count: int, prefix: str = "key") -> list[str]:
        found, n = [], 0
        while len(found) < count:
            key = f"{prefix}-{n}"
            n += 1
            if self.peers.owner(bytes(channel(key))).address == self.address:
                found.append(key)
        return found

    def unseen(self, count: int, prefix: str, function=None) -> list[str]:
        """Keys for `made`, or another function, that the owner owns and has not loaded."""
        return self._owned((function or self.made).key, count, prefix)

    def pages(self, is_async: bool, asked: int) -> dict[str, tuple]:
        """Let the owner run a cached function. Returns the subjects that time it in both callers."""
        near, far = (cached_page(cache, is_async) for cache in (self.cache, self.cache_tcp))
        keys = self.unseen(self.count, str(self.size), near)
        self.owner("run_pages", keys, is_async)
        return {who: (function, lambda: self.shuffled(asked, among=keys))
                for who, function in (("ours", near), ("ours TCP", far))}

    def asked(self, keys: list[str]) -> list[str]:
        """Count these keys as questions. Returns them."""
        self._asked += len(keys)
        return keys

    def shuffled(self, count: int, ours: bool = True, among: Sequence[str] = ()) -> list[str]:
        """The next `count` keys in random order. All keys come once before any comes again."""
        keys: list[str] = []
        while len(keys) < count:
            keys += random.sample(among or self.keys, self.count)
        return self.asked(keys[:count]) if ours else keys[:count]

    def check_sent(self) -> str:
        """Raises an error if too few questions were answered by the owner."""
        hits = self._owner_hits() - self._hits
        share = hits / max(1, self._asked)
        if share < 0.85:
            raise RuntimeError(f"the owner answered only {share:.0%} of the questions")
        return f"the owner answered {share:.1%} of the questions"

    def close(self) -> None:
        for caller in self.callers:
            caller.close(0)
        self.owner.close()


def main() -> None:
    import peerage

    peers = peerage.Peers.from_env()
    cache = peers.cache("bench", ttl=3600)
    registered(cache)
    made_at_owner(cache)

    def start() -> str:
        if peers.enabled:
            peers.start()
        return peers.address

    def fill(keys: list[str], size: int) -> int:
        for key in keys:
            cache.set(key, value_of(key, size))
        return len(keys)

    def run_pages(keys: list[str], is_async: bool) -> int:
        function = cached_page(cache, is_async)

        async def await_all() -> list[bytes]:
            return [await function(key) for key in keys]

        return len(asyncio.run(await_all()) if is_async else list(map(function, keys)))

    def ready() -> int:
        return len(owners(peers))

    def load(keys: list[str], size: int) -> int:
        """Ask for these keys. Returns how many had to be loaded."""
        loads = 0

        def value() -> bytes:
            nonlocal loads
            loads += 1
            return bytes(size)

        for key in keys:
            cache.get_or_load(key, value)
        return loads

    def get_or_set(keys: list[str], size: int) -> int:
        """The same for an application that calls `get`, and `set` after a miss."""
        missed = 0
        for key in keys:
            if cache.get(key) is None:
                missed += 1
                cache.set(key, bytes(size))
        return missed

    def find(keys: list[str]) -> int:
        """How many of these keys have a value?"""
        return sum(cache.get(key) is not None for key in keys)

    commands = {"start": start, "fill": fill, "ready": ready, "stats": peers.stats, "load": load,
                "get_or_set": get_or_set, "find": find, "run_pages": run_pages, "leave": peers.close}  # fmt: skip
    for line in sys.stdin:
        do, *args = json.loads(line)
        print(json.dumps(commands[do](*args)), flush=True)
    peers.close(0)

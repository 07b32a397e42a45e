"""One worker of the rows about the bus, presence and leases. Its commands come as lines of JSON, and run on its event
loop. All times are those of the machine's monotonic clock, so they can be compared between processes."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import json
import statistics
import struct
import sys
import time
from collections.abc import Callable
from typing import Any

import peerage

LOOK_S = 0.002
MESSAGE = {"type": "chat.message", "name": "Anna", "text": "Good morning! Did the new workers start?"}


class Worker:
    def __init__(self) -> None:
        self.peers = peerage.get_peers()
        self.bus = self.peers.bus("bench")
        self.cache = self.peers.cache("bench", ttl=3600)
        self.online = self.peers.presence("bench", linger=0)
        self.took_us: dict[str, list[float]] = {"ours": [], "redis.asyncio": []}
        self.delivered, self.lost, self.last_at = 0, 0, 0.0
        self.layers: dict[str, Any] = {}
        self.kept: list[Any] = []

    async def start(self) -> str:
        await self.peers.astart()
        return self.peers.address

    async def ready(self) -> int:
        return len([m for m in self.peers.members() if m.owns and not m.joining])

    async def stats(self) -> dict[str, Any]:
        return self.peers.stats()

    # -- how long a message takes: it says when it was sent

    def arrive(self, who: str, message: bytes) -> None:
        self.took_us[who].append((time.monotonic() - struct.unpack_from("d", message)[0]) * 1e6)

    def miss(self, reason: str) -> None:
        self.lost += 1

    async def listen(self, redis_url: str) -> None:
        import redis.asyncio

        self.kept.append(await self.bus.subscribe("one", lambda message: self.arrive("ours", message), lost=self.miss))
        channel = redis.asyncio.from_url(redis_url).pubsub(ignore_subscribe_messages=True)
        await channel.subscribe("one")

        async def hear() -> None:
            async for message in channel.listen():
                self.arrive("redis.asyncio", message["data"])

        self.kept.append(asyncio.create_task(hear()))

    async def send(self, redis_url: str, count: int, size: int) -> None:
        """By turns, so that both meet the same machine."""
        import redis.asyncio

        rest = bytes(size - 8)
        async with redis.asyncio.from_url(redis_url) as client:
            for _ in range(count):
                self.bus.publish("one", struct.pack("d", time.monotonic()) + rest)
                await asyncio.sleep(0.002)
                await client.publish("one", struct.pack("d", time.monotonic()) + rest)
                await asyncio.sleep(0.002)

    async def took(self) -> dict[str, list[float]]:
        found, self.took_us = self.took_us, {who: [] for who in self.took_us}
        return found

    # -- how many messages arrive

    def count(self, message: object) -> None:
        self.delivered += 1
        self.last_at = time.monotonic()

    async def subscribe(self, topics: list[str]) -> None:
        async def one(topic: str) -> None:
            self.kept.append(await self.bus.subscribe(topic, self.count, lost=self.miss))

        await asyncio.gather(*map(one, topics))

    async def consume(self, who: str, redis_url: str, count: int) -> None:
        """So many consumers of a channel layer, as Django Channels runs them."""
        if who == "ours":
            from peerage.integrations.channels import PeerageChannelLayer

            layer = PeerageChannelLayer(capacity=10**6)
        elif who == "channels_redis core":
            from channels_redis.core import RedisChannelLayer

            layer = RedisChannelLayer(hosts=[{"address": redis_url, "socket_timeout": None}], capacity=10**6)
        else:
            from channels_redis.pubsub import RedisPubSubChannelLayer

            layer = RedisPubSubChannelLayer(hosts=[redis_url])
        self.layers[who] = layer

        async def consumer(channel: str) -> None:
            while True:
                self.count(await layer.receive(channel))

        for _ in range(count):
            channel = await layer.new_channel()
            await layer.group_add("all", channel)
            self.kept.append(asyncio.create_task(consumer(channel)))

    async def publish(self, who: str, topics: list[str], times: int) -> float:
        """Returns when it began."""
        began = time.monotonic()
        for _ in range(times):
            for topic in topics:
                if who == "bus":
                    self.bus.publish(topic, MESSAGE)
                else:
                    await self.layers[who].group_send(topic, MESSAGE)
            await asyncio.sleep(0)
        return began

    async def send_to_group(self, who: str, times: int) -> float:
        """One after the other. Returns the seconds that it took."""
        began = await self.publish(who, ["all"] * times, 1)
        return time.monotonic() - began

    async def flow(self, topic: str, each_second: int, seconds: float) -> None:
        """Publish steadily, while this worker goes on with its commands."""
        async def flow() -> None:
            began = time.monotonic()
            for sent in range(int(each_second * seconds)):
                while sent > (time.monotonic() - began) * each_second:
                    await asyncio.sleep(0.005)
                self.bus.publish(topic, MESSAGE)

        self.kept.append(asyncio.create_task(flow()))

    async def fill(self, count: int) -> list[str]:
        """Set so many values that this worker owns. Returns their keys."""
        keys = (f"key-{number}" for number in itertools.count())
        owned = (key for key in keys if self.peers.owner(self.cache.key(key)).address == self.peers.address)
        found = list(itertools.islice(owned, count))
        for key in found:
            self.cache.set(key, MESSAGE)
        return found

    async def hits(self, keys: list[str]) -> dict[str, float]:
        """The median times of a cached value in us, from the worker that owns it and from this one."""
        clock, asked, own = time.perf_counter, [], []
        for key in keys:
            began = clock()
            found = await self.cache.aget(key)
            asked.append(clock() - began)
            assert found == MESSAGE
            for _ in range(100):
                began = clock()
                self.cache.get(key)
                own.append(clock() - began)
        return {"owner": statistics.median(asked) * 1e6, "local": statistics.median(own) * 1e6}

    async def counted(self) -> list[float]:
        """How many messages have arrived, when the last one did, and how often some were lost."""
        return [self.delivered, self.last_at, self.lost]

    # -- presence

    async def enter(self, keys: list[str], ids: list[str], about: str | None = None) -> float:
        """Returns when it began."""
        began = time.monotonic()
        for key in keys:
            for id in ids:
                here = self.online.here(key, id, about=about)
                await here.__aenter__()
                self.kept.append(here)
        return began

    async def leave(self) -> float:
        began = time.monotonic()
        await self.kept.pop().__aexit__(None, None, None)
        return began

    async def see(self, keys: list[str], count: int, seconds: float) -> float:
        """Wait until each key has so many. Returns when."""
        until = time.monotonic() + seconds
        for key in keys:
            while len(self.online.keys(key)) != count:
                if time.monotonic() > until:
                    raise TimeoutError(f"{len(self.online.keys(key))} instead of {count} after {seconds} s")
                await asyncio.sleep(LOOK_S)
        return time.monotonic()

    # -- leases

    async def lead(self, best_effort: bool) -> float:
        """Returns when it has the lease. It keeps it."""
        leads: asyncio.Future[float] = asyncio.get_running_loop().create_future()

        async def work() -> None:
            with contextlib.suppress(peerage.LeaseLost):
                async with self.peers.lease("bench", best_effort=best_effort).hold():
                    leads.set_result(time.monotonic())
                    await asyncio.Event().wait()

        self.kept.append(asyncio.create_task(work()))
        return await leads


async def run() -> None:
    worker = Worker()
    read: Callable[[], str] = sys.stdin.readline
    while line := await asyncio.to_thread(read):
        do, *arguments = json.loads(line)
        print(json.dumps(await getattr(worker, do)(*arguments)), flush=True)
    await worker.peers.aclose(0)


def main() -> None:
    asyncio.run(run())

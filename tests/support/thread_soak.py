"""One of two workers in which eight threads use everything at once, and check each answer.

thread_soak.py SECONDS FOLDER       the folder is the same for both
"""

import asyncio
import collections
import dataclasses
import gc
import json
import os
import random
import sys
import threading
import time
import traceback
from pathlib import Path

from random_results import Colour, Record

import peerage

THREADS = 8
SECONDS, FOLDER = float(sys.argv[1]), Path(sys.argv[2])
cache, shared = peerage.cache("soak", ttl=3600), peerage.cache("soak", ttl=3600, readonly=True)
rooms = peerage.bus("soak")
truth = collections.Counter()  # by thread: the database behind `current`
restless = {"list": [], "dict": {}}  # all threads change these while others pack them
wrong = []


@dataclasses.dataclass(frozen=True)
class Query:
    number: int
    colour: Colour


def rows_of(number):
    return [Record(f"{number} {row}", {"labels": [row], f"name {number}": Colour.RED}) for row in range(number % 20)]


@cache.cached(ttl=0.2, tags=["rows"])
def rows(query: Query) -> list[Record]:
    return rows_of(query.number)


@shared.cached(pickle=True, tags=["rows"])
def shared_rows(number):
    return rows_of(number)


@cache.cached(ttl=0.2, at_owner=True)
def text(number):
    return f"{number} é " * 400


@cache.cached(ttl=0.2)
async def later(number):
    await asyncio.sleep(0)
    return [number] * 200


@cache.cached_many(tags=["rows"])
def squares(ids):
    return {number: [number**2] * 100 for number in ids}


@cache.cached
def current(name):
    return [truth[name]] * 200


@cache.cached(ttl=0.1)
def always_one(anything):
    return 1


class User:
    """The work of one thread, which runs random STEPS. Each step checks what it gets."""

    def __init__(self, name):
        self.name, self.chance, self.counts = name, random.Random(name), collections.Counter()

    def hit(self):
        number = self.chance.randrange(40)
        found = rows(Query(number, Colour.RED))
        assert found == shared_rows(number) == rows_of(number) and text(number) == f"{number} é " * 400
        for row in found:
            row.b["labels"].append("mine")

    def write_shared(self):
        key = f"bytes {self.chance.randrange(7)}"
        cache.set(key, bytes([self.chance.randrange(256)]) * 5000)
        for _ in range(10):
            found = cache.get(key)
            assert found == found[:1] * 5000

    def write_own(self):
        value = {"turn": self.chance.random(), "rows": list(range(100))}
        cache.set_many({f"{self.name} {n}": value for n in range(3)})
        assert cache.get(f"{self.name} 0") == shared.get(f"{self.name} 1") == value
        cache.delete(f"{self.name} 0")
        assert cache.get_many([f"{self.name} 0", f"{self.name} 2"]) == {f"{self.name} 2": value}

    def count(self):
        cache.incr("count", initial=0)

    def invalidate(self):
        truth[self.name] += 1
        current.invalidate(self.name)
        assert all(current(self.name) == [truth[self.name]] * 200 for _ in range(10))
        if self.chance.random() < 0.1:
            cache.invalidate_tag("rows")

    def ask_list(self):
        ids = self.chance.sample(range(60), 10)
        assert squares(ids) == {number: [number**2] * 100 for number in ids}

    def ask_from_loop(self):
        async def ask(numbers):
            assert await asyncio.gather(*map(later, numbers)) == [[number] * 200 for number in numbers]

        asyncio.run(ask(self.chance.sample(range(20), 3)))

    def pack_what_changes(self):
        for _ in range(10):
            number = self.chance.randrange(8)
            restless["list"][:] = [f"item {number}"] * number
            restless["dict"].update({str(n): [number] for n in range(8)})
            assert always_one(restless["list"]) == 1
            try:
                cache.set("restless", restless)
            except TypeError as error:
                assert "changes meanwhile" in str(error)

    def talk(self):
        got, done, topic = [], threading.Event(), f"{self.name} {self.counts['talk']}"

        def hear(message):
            got.append(message)
            if len(got) == 5:
                done.set()

        def lose(reason):  # a busy machine may cause that, and it is no wrong answer
            self.counts["lost"] += 1
            done.set()

        losses = self.counts["lost"]
        with rooms.subscribe(topic, hear, lost=lose), rooms.subscribe("all", lambda message: None, lost=len):
            for number in range(5):
                rooms.publish(topic, [number])
                rooms.publish("all", {"from": self.name})
            assert done.wait(60) and (got == [[number] for number in range(5)] or self.counts["lost"] > losses), got

    def hold_lease(self):
        with peerage.lease("soak").hold():
            (FOLDER / "held").mkdir()  # fails if somebody else is here
            (FOLDER / "held").rmdir()

    def collect(self):
        gc.collect()

    STEPS = {
        hit: 400,
        write_shared: 80,
        write_own: 40,
        count: 80,
        invalidate: 40,
        ask_list: 80,
        ask_from_loop: 20,
        pack_what_changes: 10,
        talk: 20,
        hold_lease: 1,
        collect: 1,
    }

    def run(self, until):
        steps = list(self.STEPS)
        try:
            while not wrong and (steps or time.monotonic() < until):
                step = steps.pop() if steps else self.chance.choices(list(self.STEPS), list(self.STEPS.values()))[0]
                step(self)
                self.counts[step.__name__] += 1
        except BaseException:
            wrong.append(traceback.format_exc())


def meet(stage):
    """Wait for the other worker."""
    (FOLDER / f"{stage} {os.getpid()}").touch()
    while len(list(FOLDER.glob(f"{stage} *"))) < 2:
        time.sleep(0.02)


def main():
    peers = peerage.get_peers()
    peers.start()
    while sum(member.owns and not member.joining for member in peers.members()) < 2 or peers.stats()["rebalancing"]:
        time.sleep(0.02)
    meet("joined")
    users = [User(f"{os.getpid()} {number}") for number in range(THREADS)]
    threads = [threading.Thread(target=user.run, args=(time.monotonic() + SECONDS,)) for user in users]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    meet("ended")
    print(
        json.dumps(
            {
                "wrong": wrong,
                "steps": sum((user.counts for user in users), collections.Counter()),
                "count": cache.get("count"),
                "has_gil": getattr(sys, "_is_gil_enabled", lambda: True)(),
            }
        )
    )
    meet("counted")


main()

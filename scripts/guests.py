#!/usr/bin/env python3
"""Starts, suspends and kills guests beside four workers that keep writing, and counts the harm. Takes two minutes.

    scripts/faults.py guests [--guests 200]

First the guests are killed while they run, and no subscriber may be told of a loss. Then as many are suspended before
they are killed, and every subscriber must be told: a silent guest might have been cut off while it published.

Exit status: 0, or 1 if a value was lost, a key moved, a write waited for a guest, or subscribers were told otherwise.
"""

from __future__ import annotations

import argparse
import contextlib
import multiprocessing
import os
import signal
import sys
import time
from collections import Counter, deque
from collections.abc import Iterator
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from typing import Any

from rig import Ports, new_fleet

import peerage

WORKERS = 4
KEYS = 5000  # the keys that each worker sets
SUSPENDED = 30  # the guests suspended at a time; the oldest have been declared dead when they are killed
TIMEOUT_S = 2.0  # PEER_TIMEOUT: a write that waits for a suspended guest takes so long
SETTLE_S = 8.0  # the wait until the last death is known, and subscribers would have been told
FORK = multiprocessing.get_context("fork")


def owners(peers: peerage.Peers) -> list[int]:
    return [member.node_id for member in peers.members() if member.owns]


def work(env: dict[str, str], parent: Connection) -> None:
    peers = peerage.Peers.from_env(env).start()
    while len(first_owners := owners(peers)) < WORKERS:
        time.sleep(0.05)
    caches = peers.cache("pages", ttl="1h"), peers.cache("sessions", ttl="1h", copies=False)
    name = os.getpid()
    losses: list[tuple[float, str]] = []
    for number in range(KEYS):
        caches[number % 2].set(f"{name} {number}", number)
    found = {"rounds of writes": 0, "writes that waited": 0, "moves of keys": 0}
    with peers.bus("events").subscribe("all", print, lost=lambda reason: losses.append((time.monotonic(), reason))):
        parent.send("ready")
        while not parent.poll(0.02):
            began = time.monotonic()
            for cache in caches:
                cache.set("hot", began)
                cache.add(f"{name} {began}", 0)
                cache.delete(f"{name} {began}")
            found["rounds of writes"] += 1
            found["writes that waited"] += time.monotonic() - began >= TIMEOUT_S
            found["moves of keys"] += owners(peers) != first_owners
    lost = sum(caches[number % 2].get(f"{name} {number}") != number for number in range(KEYS))
    parent.send(found | {"values lost": lost} | judge_losses(losses, first_suspension=parent.recv()))
    signal.pause()


def judge_losses(losses: list[tuple[float, str]], first_suspension: float) -> dict[str, int]:
    """Count what is wrong with a subscriber's calls of `lost`, each of which is a time and a reason."""
    later_reasons = [reason for at, reason in losses if at >= first_suspension]
    return {
        "losses reported while no guest was silent": len(losses) - len(later_reasons),
        "losses reported for another reason than a death": sum(reason != "worker" for reason in later_reasons),
        "subscribers not told of silent guests": int("worker" not in later_reasons),
    }


def visit(env: dict[str, str], parent: Connection) -> None:
    cache = peerage.Peers.from_env(env).cache("pages", ttl="1h")
    parent.send(cache.get("hot") is None)
    signal.pause()


def launch(stack: contextlib.ExitStack, target: Any, env: dict[str, str]) -> tuple[BaseProcess, Connection]:
    ours, theirs = FORK.Pipe()
    process = FORK.Process(target=target, args=(env, theirs))
    process.start()
    theirs.close()
    stack.callback(process.kill)
    return process, ours


def start_guests(
    stack: contextlib.ExitStack, env: dict[str, str], count: int, total: Counter[str]
) -> Iterator[BaseProcess]:
    """Start guests one by one, and yield each as soon as it has read a value."""
    for _ in range(count):
        time.sleep(0.2)
        guest, pipe = launch(stack, visit, env)
        total["reads of guests that missed"] += pipe.recv()
        yield guest


def suspend_and_kill(guests: Iterator[BaseProcess]) -> None:
    suspended: deque[BaseProcess] = deque()
    for guest in guests:
        assert guest.pid
        os.kill(guest.pid, signal.SIGSTOP)
        suspended.append(guest)
        if len(suspended) > SUSPENDED:
            suspended.popleft().kill()
    time.sleep(SETTLE_S)
    for guest in suspended:
        guest.kill()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--guests", type=int, default=200)
    guests = parser.parse_args().guests
    total: Counter[str] = Counter()
    with contextlib.closing(Ports()) as ports, contextlib.ExitStack() as stack:
        env = new_fleet(ports.base) | {"PEER_TIMEOUT": str(TIMEOUT_S)}
        workers = [launch(stack, work, env)[1] for _ in range(WORKERS)]
        for worker in workers:
            worker.recv()
        for guest in start_guests(stack, env, guests, total):
            guest.kill()
        time.sleep(SETTLE_S)
        first_suspension = time.monotonic()
        suspend_and_kill(start_guests(stack, env, guests, total))
        time.sleep(SETTLE_S)
        for worker in workers:
            worker.send(first_suspension)
            total.update(worker.recv())
    print(f"{guests} killed and {guests} suspended guests, {total.pop('rounds of writes')} rounds of writes")
    print("\n".join(f"{what}: {count}" for what, count in total.items()))
    return int(any(total.values()))


if __name__ == "__main__":
    sys.exit(main())

"""peer_worker.py with functions for lists of ids, and for outages."""

import asyncio
import os

import peer_worker
from peer_worker import cache, gate, switches

begun, finished = [], []


@cache.cached_many
def squares(ids):
    begun.extend(ids)
    gate.wait()
    finished.extend(ids)
    return {number: number * number for number in ids}


@cache.cached_many
async def asquares(ids):
    return await asyncio.to_thread(squares.__wrapped__, ids)


def list_squares(ids):
    return list(squares(ids).values())


async def alist_squares(ids):
    return list((await asquares(ids)).values())


def runs():
    return {"begun": begun, "finished": finished, "descriptors": len(os.listdir("/proc/self/fd"))}


@cache.cached(ttl=0.2, stale="1h")
def price(number):
    if switches["fail"]:
        raise ConnectionRefusedError
    return number


def prices(count, is_outage):
    switches["fail"] = is_outage
    return [price(number) for number in range(count)]


def main():
    peer_worker.main(globals())

"""Commands for worker processes with a channel layer (see peer_worker.py). They run on every release since 0.4.0."""

import asyncio
import time

import peerage
from peerage.integrations.channels import PeerageChannelLayer

peers = peerage.get_peers()
layer = PeerageChannelLayer(capacity=1000, lost={"number": "lost"})
log, tasks = [], []


async def consume(*groups):
    channel = await layer.new_channel()
    for group in groups:
        await layer.group_add(group, channel)

    async def receive():
        while True:
            log.append((await layer.receive(channel))["number"])

    tasks.append(asyncio.create_task(receive()))


def heard():
    return log


async def send(group, number):
    """Send a number to a group, and return the seconds that this took."""
    began = time.monotonic()
    await layer.group_send(group, {"number": number})
    return time.monotonic() - began


async def send_together(group, senders, each):
    """Let several senders send concurrently, and return how many still wait for a confirmation afterwards."""

    async def sender(first):
        for number in range(first, first + each):
            await send(group, number)

    await asyncio.gather(*map(sender, range(0, senders * each, each)))
    return len(layer._topics.arrivals._tickets)


def wait_for_spread():
    """Wait until all subscriptions have heard of a worker's death, which takes up to two seconds."""
    time.sleep(2.2)

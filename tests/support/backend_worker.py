"""Commands for `peer_worker.main`: a consumer of Channels and a server of Socket.IO. They run on f43e0bc too."""

import asyncio
import hashlib
import time
from pathlib import Path

import socketio

import peerage
from peerage.integrations.channels import PeerageChannelLayer
from peerage.integrations.socketio import AsyncPeerageManager, PeerageManager

MAIN = "import backend_worker, peer_worker; peer_worker.main(backend_worker.COMMANDS)"

heard = {"channels": [], "socketio": []}
made = {}


def summary(text):
    return text if len(text) < 100 else hashlib.sha256(text.encode()).hexdigest()


def text_of(number, size):
    return str(number).ljust(size, "x")


class Manager(AsyncPeerageManager):
    async def _handle_emit(self, message):
        data = message["data"]
        heard["socketio"].append(summary(data if isinstance(data, str) else "".join(data)) or message["event"])


async def read(channel):
    async def consume():
        while True:
            heard["channels"].append(summary((await made["layer"].receive(channel))["text"]))

    made[channel] = asyncio.create_task(consume())


async def read_only(channel):
    """Start a layer that only reads this channel, as `runworker` does."""
    await peerage.get_peers().astart()
    made["layer"] = PeerageChannelLayer()
    await read(channel)


async def add(group, channel):
    await made["layer"].group_add(group, channel)


async def listen():
    await peerage.get_peers().astart()
    layer = made["layer"] = PeerageChannelLayer(lost={"text": "lost"})
    channel = await layer.new_channel()
    await layer.group_add("room", channel)
    await read(channel)
    made["server"] = socketio.AsyncServer(async_mode="asgi", client_manager=Manager(lost="lost"))
    made["server"].manager.rooms["/"] = {}  # as with a client
    made["server"].manager.initialize()
    return channel


async def send(backend, sizes, channel=None):
    for number, size in enumerate(sizes):
        text = text_of(number, size)
        if backend == "socketio":
            await made["server"].emit("said", text)
        elif channel:
            await made["layer"].send(channel, {"text": text})
        else:
            await made["layer"].group_send("room", {"text": text})


async def send_at_once(sizes):
    await asyncio.gather(
        *(made["layer"].group_send("room", {"text": text_of(number, size)}) for number, size in enumerate(sizes))
    )


def emit(sizes):
    manager = PeerageManager(write_only=True)
    for number, size in enumerate(sizes):
        manager.emit("said", text_of(number, size))


def peers_seen():
    return len(peerage.get_peers().members())


async def block(path):
    """Keep the event loop busy for as long as this file is there."""
    Path(path).touch()
    while Path(path).exists():
        time.sleep(0.01)


COMMANDS = {
    command.__name__: command for command in (listen, read, read_only, add, send, send_at_once, emit, peers_seen, block)
}
COMMANDS["heard"] = heard.get

"""One worker of the bouncer. It is a door for all users, and holds the connections of its share of them.

The fleet runs `be_online` once for each user. If its worker ends, another one resumes the connection, which the holder
has kept. A client may come to any worker: `splice` brings it to the one that has the user.
"""
from __future__ import annotations

import asyncio
import hmac
import os
import signal
import time

import peerage

from .config import Config
from .connection import Connection
from .irc import Message
from .user import User

PER_SECOND = 50     # new connections to the IRC server, of all workers of this host
LOG_IN_S = 10
STARTED = time.strftime("%H:%M:%S")

config = Config()
peers = peerage.Peers.from_env()
users = peers.owned("users", names=config.names)
kept = peers.cache("users", ttl="7d", copies=False)
here: dict[str, User] = {}
upstreams: dict[str, peerage.Upstream] = {}


async def save(user: User) -> None:
    """With the connection, for the worker that resumes it, and in the fleet, for one that has to connect anew."""
    upstream, state = upstreams.get(user.name), user.state
    if upstream and state != upstream.state:
        upstream.save(state)
        await kept.aset(user.name, state)


@users.run
async def be_online(name: str, epoch: int) -> None:
    """The connection of one user to IRC. If it ends, this raises an error, and begins again after a while."""
    user = here[name] = User(name)
    try:
        async with users.upstream(name, config.irc_host, config.irc_port, tls=config.tls, source=config.source_of(name),
                                  keepalive=("PING", "PONG"), rate=PER_SECOND) as upstream:  # fmt: skip
            server = Connection(upstream.reader, upstream.writer)
            if upstream.state:
                user.resume(server, upstream.state)
            else:
                if state := await kept.aget(name):
                    user.restore(state)
                user.connect(server)
            upstreams[name] = upstream
            await save(user)
            async for message in server:
                user.hear(message)
                await save(user)
        raise ConnectionError("the IRC server has ended the connection")
    finally:
        del here[name]
        upstreams.pop(name, None)
        user.close()


@users.connection
async def attach(name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """A client of this user, whichever worker it came to. The first line is the password, from `enter`."""
    client, user = Connection(reader, writer), here.get(name)
    password = (await reader.readline()).rstrip()
    if not hmac.compare_digest(password, config.password.encode()):
        client.say("464", "*", "Wrong password", source="bouncer")
    elif user is None:
        client.say("ERROR", "The connection to IRC is broken. Try again soon")
    else:
        client.say("NOTICE", "*", f"Worker {os.getpid()}, started at {STARTED}, has your connection to IRC", source="bouncer")
        user.enter(client)
        try:
            async for message in client:
                user.say(client, message)
                await save(user)
        finally:
            user.leave(client)


async def enter(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """A client has come to this worker. Find out its user, and bring it to the worker that has it."""
    client = Connection(reader, writer)
    try:
        name, password = await asyncio.wait_for(log_in(client), LOG_IN_S)
        if name in config.names:
            await users.splice(name, reader, writer, password.encode() + b"\n")
        else:
            client.say("464", "*", "The server's password is USER:PASSWORD", source="bouncer")
    except peerage.UnreachableError:
        client.say("ERROR", "Your user is moving to another worker. Try again")
    except asyncio.TimeoutError:
        pass
    client.close()


async def log_in(client: Connection) -> tuple[str, str]:
    """The user and the password, from what a client says first."""
    given = ""
    async for message in client:
        match message:
            case Message("CAP", ["LS", *_]):        # irssi waits for an answer
                client.say("CAP", "*", "LS", "", source="bouncer")
            case Message("PASS", [text]):
                given = text
            case Message("USER"):
                break
    name, _, password = given.partition(":")
    return name, password


async def serve(host: str, port: int) -> None:
    ends = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, ends.set)
    async with peers:
        door = await asyncio.start_server(enter, host, port)
        await ends.wait()
        door.close()
    # The others have its users now. The clients that came by this door connect again.


def main(host: str, port: int) -> None:
    asyncio.run(serve(host, port))

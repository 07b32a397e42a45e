"""Implements `--check-restart`, which counts the connections and lines that a full stop of the workers loses.

The check looks only from outside. A speaker sits in the users' channel, says numbered lines, and counts who joins or
quits. At the end, a client of each user asks the bouncer for the last lines.
"""

from __future__ import annotations

import asyncio
import ssl
from collections import Counter
from collections.abc import Callable
from contextlib import closing, suppress

from .config import Config
from .connection import Connection
from .processes import Workers, wait_until_open
from .server import OBSERVER
from .user import FIRST_CHANNEL, LAST

PATIENCE_S = 120
BURST = 15  # lines while the workers stop, and again while they start
LINES = LAST - 1  # with the last word, as many as the bouncer remembers
LAST_WORD = "That is all"


class Speaker:
    """An IRC client that says numbered lines in the users' channel, and counts who joins or quits."""

    def __init__(self, server: Connection) -> None:
        self._server = server
        self._said = 0
        self.joins: Counter[str] = Counter()
        self.quits = 0

    async def listen(self) -> None:
        log_in(self._server, OBSERVER)
        async for message in self._server:
            if message.command == "001":
                self._server.say("JOIN", FIRST_CHANNEL)
            elif message.command == "PING":
                self._server.say("PONG", *message.params)
            elif message.command == "JOIN":
                self.joins[message.nick] += 1
            elif message.command == "QUIT":
                self.quits += 1

    async def wait_for(self, nicks: list[str]) -> None:
        for _ in range(PATIENCE_S * 10):
            if all(self.joins[nick] for nick in nicks):
                return
            await asyncio.sleep(0.1)
        raise ConnectionError(f"not all have joined {FIRST_CHANNEL} in {PATIENCE_S} s")

    async def count(self, lines: int, seconds: float) -> None:
        for _ in range(lines):
            self._said += 1
            self._server.say("PRIVMSG", FIRST_CHANNEL, f"Line {self._said}")
            await asyncio.sleep(seconds / lines)


def log_in(connection: Connection, nick: str) -> None:
    connection.say("NICK", nick)
    connection.say("USER", nick, "0", "*", nick)


async def read_lines(address: tuple[str, int], name: str, password: str, heard: Counter[str]) -> None:
    """Count in `heard` the lines that this user gets, up to the last word. Start again if the user moves."""
    while True:
        with suppress(OSError), closing(Connection(*await asyncio.open_connection(*address))) as client:
            heard.clear()
            client.say("PASS", f"{name}:{password}")
            log_in(client, name)
            async for message in client:
                if message.command == "PRIVMSG" and message.nick == OBSERVER:
                    if message.params[1].endswith(LAST_WORD):
                        return
                    heard[message.params[1].split()[-1]] += 1
        await asyncio.sleep(0.2)


async def check(
    config: Config, start: Callable[[], Workers], address: tuple[str, int], pause_s: float
) -> dict[str, int]:
    """Stop and restart the workers while the speaker talks, and return the counts of what was lost or repeated."""
    tls = ssl.create_default_context() if config.tls else None
    server = Connection(*await asyncio.open_connection(config.irc_host, config.irc_port, ssl=tls))
    speaker = Speaker(server)
    listening = asyncio.create_task(speaker.listen())
    await speaker.wait_for([OBSERVER])
    heard: dict[str, Counter[str]] = {name: Counter() for name in config.names}
    workers = start()
    try:
        await speaker.wait_for(config.names)
        await speaker.count(1, 0)
        await asyncio.gather(speaker.count(BURST - 1, 0.2), asyncio.to_thread(workers.stop))
        await speaker.count(LINES - 2 * BURST, pause_s)
        workers = start()
        await asyncio.to_thread(wait_until_open, *address)
        await speaker.count(BURST, 3)
        server.say("PRIVMSG", FIRST_CHANNEL, LAST_WORD)
        clients = [asyncio.create_task(read_lines(address, name, config.password, heard[name])) for name in heard]
        await asyncio.wait(clients, timeout=PATIENCE_S)
        if listening.done():
            raise ConnectionError("the IRC server has ended the speaker's connection")
    finally:
        workers.kill()
        server.close()
    return {
        "users": len(heard),
        "lines": LINES * len(heard),
        "upstream_reconnects": sum(speaker.joins[name] - 1 for name in heard),
        "quits": speaker.quits,
        "lines_lost": sum(LINES - len(lines) for lines in heard.values()),
        "lines_twice": sum(lines.total() - len(lines) for lines in heard.values()),
    }

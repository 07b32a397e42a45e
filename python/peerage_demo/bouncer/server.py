"""A small IRC server with a recorded talk, so that the demo needs no real one.

In a channel everybody hears what the others say, and the talk of talk.txt, again and again. Only the nick "observer" hears
who comes and goes; the talk pauses for it. As at real servers, nobody can be there twice, and clients that connect too fast are
refused.
"""
from __future__ import annotations

import asyncio
import itertools
from collections import defaultdict, deque
from pathlib import Path

from .connection import Connection
from .irc import Message, parse

NAME = "irc.harbour.example"
OBSERVER = "observer"
TALK = [parse(line) for line in Path(__file__).with_name("talk.txt").read_bytes().splitlines()]
SPEAKERS = sorted({message.nick for message in TALK})
TALK_S = 3.0
CONNECTIONS_MAX = 100       # in a second


class Server:
    def __init__(self) -> None:
        self.clients: dict[str, Connection] = {}                            # by nick
        self.channels: defaultdict[str, set[str]] = defaultdict(set)        # of nicks
        self.last: deque[float] = deque([0.0] * CONNECTIONS_MAX, CONNECTIONS_MAX)    # when clients have connected

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """One client, from its first word to its end."""
        client, nick = Connection(reader, writer), ""
        self.last.append(asyncio.get_running_loop().time())
        if self.last[-1] - self.last[0] < 1:
            client.say("ERROR", "You connect too fast")
            client.close()
            return
        async for message in client:
            match message:
                case Message("NICK", [wanted]) if nick or wanted in self.clients:
                    client.say("433", nick or "*", wanted, "This nick is taken, or you have one", source=NAME)
                case Message("NICK", [wanted]):
                    nick = wanted
                    self.clients[nick] = client
                case Message("QUIT"):
                    break
                case _ if nick:
                    self._answer(client, nick, message)
        client.close()
        if nick:
            del self.clients[nick]
            self._tell(OBSERVER, Message("QUIT", [], nick))
            for nicks in self.channels.values():
                nicks.discard(nick)

    def _answer(self, client: Connection, nick: str, message: Message) -> None:
        source = f"{nick}!{nick}@harbour.example"
        match message:
            case Message("USER"):
                client.say("001", nick, f"Welcome to the harbour, {nick}", source=NAME)
                client.say("422", nick, "There is no message of the day", source=NAME)
            case Message("PING", token):
                client.say("PONG", NAME, *token, source=NAME)
            case Message("JOIN", [channel, *_]):
                self.channels[channel].add(nick)
                client.say("JOIN", channel, source=source)
                self._tell(OBSERVER, Message("JOIN", [channel], source), but=nick)
                self._answer(client, nick, Message("NAMES", [channel]))
            case Message("PART", [channel, *_]):
                self.channels[channel].discard(nick)
                client.say("PART", channel, source=source)
            case Message("NAMES", [channel]):
                client.say("353", nick, "=", channel, " ".join([nick, *SPEAKERS]), source=NAME)
                client.say("366", nick, channel, "These are all whom you can see", source=NAME)
            case Message("PRIVMSG", [target, _]):
                self._tell(target, message._replace(source=source), but=nick)

    def _tell(self, target: str, message: Message, but: str = "") -> None:
        line = message.encode()
        for nick in self.channels.get(target, {target}) - {but}:
            if nick in self.clients:
                self.clients[nick].write(line)

    async def talk(self) -> None:
        for message in itertools.cycle(TALK):
            await asyncio.sleep(TALK_S)
            if OBSERVER not in self.clients:
                self._tell(message.params[0], message)


async def serve(host: str, port: int) -> None:
    server = Server()
    async with await asyncio.start_server(server.serve, host, port):
        await server.talk()


def main(host: str, port: int) -> None:
    asyncio.run(serve(host, port))

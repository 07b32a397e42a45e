"""One user on IRC: the connection to the server, the clients that share it, and what was said last.

The server sees one connection that stays. Clients come and go. Each gets the whole picture first: the server's greeting,
the channels, and the last lines. From then on, all of them hear whatever the server says.
"""
from __future__ import annotations

import time
from collections import deque
from typing import Any

from .connection import Connection
from .irc import Message, parse

FIRST_CHANNEL = "#harbour"
LAST = 50       # so many lines for a client that connects
END_OF_GREETING = ("376", "422")        # of the message of the day, or there is none


class User:
    """`hear` and `say` may change `state`, which is kept for the user's next worker."""

    def __init__(self, name: str) -> None:
        self.name = self.nick = name
        self.channels = {FIRST_CHANNEL}
        self.lines: deque[bytes] = deque(maxlen=LAST)
        self.greeting: list[Message] = []
        self.is_online = False
        self.clients: set[Connection] = set()

    @property
    def state(self) -> dict[str, Any]:
        return {"nick": self.nick, "channels": sorted(self.channels), "lines": [line.decode() for line in self.lines],
                "greeting": [message.encode().decode() for message in self.greeting], "is_online": self.is_online}

    def restore(self, state: dict[str, Any]) -> None:
        self.nick, self.channels = state["nick"], set(state["channels"])
        self.lines.extend(line.encode() for line in state["lines"])

    # -- the server -------------------------------------------------------------------------------

    def connect(self, server: Connection) -> None:
        self.server = server
        server.say("NICK", self.nick)
        server.say("USER", self.name, "0", "*", self.name)

    def resume(self, server: Connection, state: dict[str, Any]) -> None:
        self.restore(state)
        self.server, self.is_online = server, state["is_online"]
        self.greeting = [parse(line.encode()) for line in state["greeting"]]
        for client in self.clients:
            self.enter(client)

    def hear(self, message: Message) -> None:
        """A message of the server."""
        is_mine = message.nick == self.nick
        match message:
            case Message("PING"):
                self.server.say("PONG", *message.params)
                return
            case _ if not self.is_online:
                self._greet(message)
                return
            case Message("JOIN", [channel, *_]) if is_mine and channel in self.channels:
                return      # the clients know it
            case Message("JOIN", [channel, *_]) if is_mine:
                self.channels.add(channel)
            case Message("PART", [channel, *_]) if is_mine:
                self.channels.discard(channel)
            case Message("KICK", [channel, self.nick, *_]):
                self.channels.discard(channel)
            case Message("NICK", [nick, *_]) if is_mine:
                self.nick = nick
            case Message("PRIVMSG" | "NOTICE", [_, _]):
                self._remember(message)
        self._tell(message)

    def _greet(self, message: Message) -> None:
        if message.command == "433":
            raise ConnectionError(f"the server says that {self.nick} is there already")
        if message.command == "001":
            self.nick = message.params[0]
        if message.command.isdigit():
            self.greeting.append(message)
        if message.command in END_OF_GREETING:
            self.is_online = True
            for channel in self.channels:
                self.server.say("JOIN", channel)
            for client in self.clients:
                self._welcome(client)

    # -- the clients ------------------------------------------------------------------------------

    def enter(self, client: Connection) -> None:
        self.clients.add(client)
        if self.is_online:
            self._welcome(client)

    def leave(self, client: Connection) -> None:
        self.clients.discard(client)

    def close(self) -> None:
        """The clients connect again."""
        for client in self.clients:
            client.close()

    def say(self, client: Connection, message: Message) -> None:
        """A message of one of the clients."""
        match message:
            case Message("PING"):
                client.say("PONG", "bouncer", *message.params, source="bouncer")
            case Message("QUIT"):       # the user stays on IRC
                client.close()
            case Message("" | "CAP" | "PONG"):
                pass
            case _ if self.is_online:
                self.server.write(message.encode())
                self._show_others(client, message)

    def _show_others(self, client: Connection, message: Message) -> None:
        """The server does not send back what a user says in a channel."""
        match message:
            case Message("PRIVMSG", [channel, _]) if channel in self.channels:
                said = message._replace(source=self._source)
                self._remember(said)
                self._tell(said, but=client)

    def _welcome(self, client: Connection) -> None:
        for message in self.greeting:
            client.write(message._replace(params=[self.nick, *message.params[1:]]).encode())
        for channel in self.channels:
            client.say("JOIN", channel, source=self._source)
            self.server.say("TOPIC", channel)
            self.server.say("NAMES", channel)
        client.write(b"".join(self.lines))

    @property
    def _source(self) -> str:
        return f"{self.nick}!{self.name}@bouncer"

    def _tell(self, message: Message, but: Connection | None = None) -> None:
        for client in self.clients - {but}:
            client.write(message.encode())

    def _remember(self, message: Message) -> None:
        target, text = message.params
        if not text.startswith("\1"):       # an action, or a question to the client
            text = f"[{time.strftime('%H:%M')}] {text}"
        self.lines.append(message._replace(params=[target, text]).encode())

"""Reads the bouncer's settings, which reach its processes by the environment."""

from __future__ import annotations

import hashlib
import os


class Config:
    def __init__(self) -> None:
        self.irc_host, _, port = os.environ["BOUNCER_IRC"].rpartition(":")
        self.irc_port = int(port)
        self.tls = bool(os.environ.get("BOUNCER_TLS"))
        self.names = [f"user{number}" for number in range(1, int(os.environ["BOUNCER_USERS"]) + 1)]
        self.password = os.environ["BOUNCER_PASSWORD"]  # a real bouncer has one for each user
        self._sources = os.environ.get("BOUNCER_SOURCES", "").split()

    def source_of(self, name: str) -> str | None:
        """Return the local address from which this user connects, or None if there is no list of addresses.

        With rendezvous hashing, a change of the list moves only the users of the addresses that come or go.
        """
        return max(self._sources, key=lambda source: hashlib.sha256(f"{name} {source}".encode()).digest(), default=None)

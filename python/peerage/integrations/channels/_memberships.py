"""Shared channels in groups. Each process that has added such a channel, or reads it, subscribes to the group.

Presence lists these processes, so all agree which one takes the group's messages for the channel: the reader that came
first, or without readers the process that came first.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from typing import NamedTuple

from ... import _native
from ...presence import Here, Presence

PATIENCE_S = 1.0        # a reader of protocol 1 never answers
POLL_S = 0.002
ENDED_MAX = 256


class _Entry(NamedTuple):
    """The least one takes the messages. Times are seconds since 1970."""

    only_adds: bool
    since: float
    process: str
    added: float        # the last `group_add`


class Memberships:
    """Those of one process."""

    def __init__(self, presence: Presence, process: str) -> None:
        self._presence, self._process = presence, process
        self._own: dict[tuple[str, str], tuple[Here, _Entry]] = {}
        self._ended: deque[tuple[str, str, float]] = deque(maxlen=ENDED_MAX)     # others may still list them

    def __len__(self) -> int:
        return len(self._own)

    def announce(self, group: str, channel: str, is_reader: bool, added: float) -> None:
        """Call it when all workers know of the subscription. A process that has read once keeps a reader's rank."""
        entry = _Entry(not is_reader, time.time(), self._process, added)
        if known := self._own.get((group, channel)):
            here, before = known
            entry = min(entry, before)._replace(added=added)
            here.update(tuple(entry))
        else:
            here = self._presence.here(_key(channel), group, about=tuple(entry))
            here._begin()
        self._own[group, channel] = here, entry

    def end(self, group: str, channel: str) -> None:
        if known := self._own.pop((group, channel), None):
            self._ended.append((group, channel, known[1].added))
            with contextlib.suppress(_native.ClosedError):
                known[0]._end()

    def close(self) -> None:
        for group, channel in tuple(self._own):
            self.end(group, channel)

    def takes(self, group: str, channel: str) -> bool:
        entries = self._entries(group, channel)
        return not entries or min(entries).process == self._process

    def processes(self, group: str, channel: str) -> list[str]:
        return [entry.process for entry in self._entries(group, channel)]

    def groups(self, channel: str) -> dict[str, float]:
        """With the time at which the channel was last added to each."""
        found = {group: max((entry.added for entry in self._entries(group, channel)), default=0.0)
                 for group in self._presence.keys(_key(channel))}
        ended = {group: added for group, of, added in self._ended.copy() if of == channel}
        return {group: added for group, added in found.items() if added > ended.get(group, 0.0)}

    async def until_read(self, group: str, channel: str) -> None:
        """Wait until a reader has subscribed: a script may send and end right after `group_add`."""
        end = time.monotonic() + PATIENCE_S
        while all(entry.only_adds for entry in self._entries(group, channel)) and time.monotonic() < end:
            await asyncio.sleep(POLL_S)

    def _entries(self, group: str, channel: str) -> list[_Entry]:
        return [_Entry._make(holder.about) for holder in self._presence.holders(_key(channel), group)]


def _key(channel: str) -> str:
    return f"{channel}!"        # no shared channel has such a name

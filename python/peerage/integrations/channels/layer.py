"""The channel layer. A channel is here that of Django Channels: a name to which messages are sent.

A channel with a "!" in its name belongs to one process, which is part of the name. That process subscribes to a topic
of its own, where it gets the messages for its channels. Each group is a topic too.

All other channels are shared: several workers may read them, and each message goes to one of them. Presence says which
processes read.
"""

from __future__ import annotations

import asyncio
import contextvars
import logging
import os
import random
import secrets
import threading
import time
import weakref
from collections.abc import Mapping
from concurrent.futures import Future
from functools import partial
from typing import Any

from channels.exceptions import ChannelFull  # type: ignore[import-untyped]
from channels.layers import BaseChannelLayer  # type: ignore[import-untyped]

from ... import _native, checks
from ...default import get_peers
from ...presence import Here
from .._parts import MESSAGE_BYTES_MAX
from .._sender import Sender
from ._topics import Topics, until_begun
from .mailbox import Mailbox

log = logging.getLogger("peerage")

PLAIN = _native.encode([], False)[0]
FORWARD_S = 0.5
SWEEP_S_MIN = 1.0


class PeerageChannelLayer(BaseChannelLayer):  # type: ignore[misc]
    """`expiry`, `capacity` and `channel_capacity` are those of every channel layer.

    - `name` keeps two layers apart.
    - `group_expiry`: seconds after its last `group_add` at which a channel leaves a group. By default it stays for as
      long as its consumer lives.
    - `lost`: a message such as `{"type": "messages.lost"}`. A consumer gets it, in order, where it has missed others:
      because a worker died, the network failed, or the consumer was too slow. It can then read again what it shows.
      Without `lost`, nobody is told.

    A message to a channel like `"thumbnails"`, which several workers may read, goes to one of them. If there is none
    yet, it waits in the process that sent it."""

    extensions = ["groups", "flush"]

    def __init__(
        self, name: str = "channels", *, lost: Mapping[str, Any] | None = None, expiry: float = 60, capacity: int = 100,
        channel_capacity: Mapping[Any, int] | None = None, group_expiry: float | None = None,
    ) -> None:  # fmt: skip
        super().__init__(expiry, capacity)
        self.channel_capacity = self.compile_capacities(channel_capacity or {})
        self.group_expiry = None if group_expiry is None else checks.duration("group_expiry", group_expiry)
        if lost is not None:
            checks.mapping("lost is a message for consumers", lost)
        self._lost = None if lost is None else encode(dict(lost))
        self._bus = get_peers().bus(name)
        self._sender = Sender(self._bus)
        self._readers = get_peers().presence(name, linger=0)
        self._begin()
        _layers.add(self)

    def _begin(self) -> None:
        """In a new process."""
        self._process = secrets.token_hex(8)
        self._lock = threading.Lock()                   # for shared channels
        self._sweeper: asyncio.AbstractEventLoop | None = None      # the loop on which `_sweep` is due
        self._clear()

    def _clear(self) -> None:
        self.channels: dict[str, Mailbox] = {}
        self.groups: dict[str, dict[str, Mailbox]] = {}
        self._silent: dict[str, float] = {}             # own channels that nobody receives from, and since when
        self._unread: set[str] = set()                  # shared channels with messages that wait for a reader
        self._joined: dict[tuple[str, str], float] = {}     # when each channel was last added to each group
        self._reading: dict[str, Here] = {}             # shared channels that are read here
        self._topics: Topics | None = None

    async def flush(self) -> None:
        """Forget all channels and groups of this process."""
        if self._topics is not None:
            self._topics.close()
        for channel in tuple(self._reading):
            self._stop_reading(channel)
        self._clear()

    async def close(self) -> None:
        await self.flush()

    # -- channels ------------------------------------------------------------------------------

    async def new_channel(self, prefix: str = "specific.") -> str:
        """The name of a channel from which this process alone receives."""
        channel = f"{prefix}{self._process}!{secrets.token_hex(8)}"
        self.require_valid_channel_name(channel)
        await self._forget_silent()
        await self._open_process()
        self._mailbox(channel)
        self._fall_silent(channel)
        return channel

    async def send(self, channel: str, message: Mapping[str, Any]) -> None:
        """ChannelFull if the channel has no reader, and as many messages as it may have."""
        self.require_valid_channel_name(channel)
        content = encode(message)
        if "!" not in channel:
            await self._open_process()      # then it knows the readers: a script may end right after this call
        await self._sender.await_turn()
        if "!" in channel:
            self._tell(process_of(channel), "put", channel, content)
        else:
            self._send_to_one(channel, content)
        self._catch_up()

    async def receive(self, channel: str) -> Any:
        """The next message. If several wait, one of them gets it."""
        if "!" not in channel:
            return await self._receive_shared(channel)
        mailbox = self.channels.get(channel)
        if mailbox is None:             # it was silent for too long, or the layer was flushed
            self.require_valid_channel_name(channel)
            if process_of(channel) != self._process:
                raise ValueError(f"only the process that made the channel {channel} receives from it")
            await self._open_process()
            mailbox = self._mailbox(channel)
        if self._topics is not None:
            self._topics.watch()
        self._silent.pop(channel, None)
        try:
            return decode(await mailbox.get())
        except asyncio.CancelledError:      # the consumer ends, or this wait had a time limit
            self._fall_silent(channel)
            raise

    def _mailbox(self, channel: str) -> Mailbox:
        found = self.channels.get(channel)
        if found is None:
            found = self.channels[channel] = Mailbox(self.get_capacity(channel), self.expiry, self._lost)
        return found

    def _fall_silent(self, channel: str) -> None:
        self._silent[channel] = time.monotonic()
        loop = asyncio.get_running_loop()
        if self._sweeper is None or self._sweeper.is_closed():
            self._sweeper = loop
            loop.call_later(max(self.expiry, SWEEP_S_MIN), self._sweep, loop, context=contextvars.Context())

    def _sweep(self, loop: asyncio.AbstractEventLoop) -> None:
        """Free the expired messages that nobody will receive."""
        for channel in tuple(self._silent):
            if (mailbox := self.channels.get(channel)) is not None:
                mailbox.expire()
        self._sweeper = loop if self._silent else None
        if self._sweeper:
            loop.call_later(max(self.expiry, SWEEP_S_MIN), self._sweep, loop)

    async def _forget_silent(self) -> None:
        """Remove the channels of consumers that have ended, also from groups that they did not leave."""
        while self._silent:
            channel, since = next(iter(self._silent.items()))       # the oldest
            if time.monotonic() < since + self.expiry:
                return
            del self._silent[channel]
            for group in tuple(self._mailbox(channel).groups):
                await self.group_discard(group, channel)
            self.channels.pop(channel, None)

    # -- groups --------------------------------------------------------------------------------

    async def group_add(self, group: str, channel: str) -> None:
        """The channel gets every message that is sent to the group after this has returned. A channel of another
        process joins a moment later."""
        self.require_valid_group_name(group)
        self.require_valid_channel_name(channel)
        if self._is_elsewhere(channel):
            self._tell(process_of(channel), "add", channel, group)
            return
        await until_begun(self._join(await self._watch(), group, channel))

    def _join(self, topics: Topics, group: str, channel: str) -> Future[None]:
        mailbox = self._mailbox(channel)
        mailbox.groups.add(group)
        self._joined[group, channel] = time.monotonic()
        self.groups.setdefault(group, {})[channel] = mailbox
        return topics.subscribe(group, partial(self._put_to_group, group), partial(self._miss_in_group, group))

    async def group_discard(self, group: str, channel: str) -> None:
        self.require_valid_group_name(group)
        self.require_valid_channel_name(channel)
        if self._is_elsewhere(channel):
            self._tell(process_of(channel), "discard", channel, group)
            return
        self._catch_up()
        self._leave(group, channel)

    def _leave(self, group: str, channel: str) -> None:
        self._joined.pop((group, channel), None)
        members = self.groups.get(group, {})
        if channel in members:
            members.pop(channel).groups.discard(group)
            if not members:
                del self.groups[group]
                if self._topics is not None:
                    self._topics.unsubscribe(group)

    async def group_send(self, group: str, message: Mapping[str, Any]) -> None:
        self.require_valid_group_name(group)
        content = encode(message)
        await self._sender.await_turn()
        self._sender.publish(group, content)
        self._catch_up()

    def _members(self, group: str) -> tuple[Mailbox, ...]:
        if self.group_expiry is not None:
            oldest = time.monotonic() - self.group_expiry
            for channel in tuple(self.groups.get(group, ())):
                if self._joined.get((group, channel), oldest) < oldest:
                    self._leave(group, channel)
        return tuple(self.groups.get(group, {}).values())

    def _put_to_group(self, group: str, content: bytes) -> None:
        for mailbox in self._members(group):
            mailbox.put(content)

    def _miss_in_group(self, group: str) -> None:
        for mailbox in self._members(group):
            mailbox.miss()

    # -- from process to process ---------------------------------------------------------------

    def _is_elsewhere(self, channel: str) -> bool:
        return "!" in channel and process_of(channel) != self._process

    def _tell(self, process: str, verb: str, channel: str, what: str | bytes) -> None:
        self._sender.publish(topic_of(process), (verb, channel, what))

    def _told(self, topics: Topics, said: tuple[str, str, Any]) -> None:
        verb, channel, what = said
        if verb == "put":
            if "!" not in channel or channel in self.channels:      # otherwise, its consumer has ended
                self._mailbox(channel).put(what)
        elif verb == "add":
            self._join(topics, what, channel)
        else:
            self._leave(what, channel)

    def _miss(self) -> None:
        for channel, mailbox in tuple(self.channels.items()):
            if "!" in channel:
                mailbox.miss()

    async def _open_process(self) -> None:
        topics = await self._watch()
        await until_begun(topics.subscribe(topic_of(self._process), partial(self._told, topics), self._miss))

    async def _watch(self) -> Topics:
        """The subscriptions, which the running loop delivers from now on."""
        await self._bus._node.aready()
        with self._lock:
            topics = self._topics
            if topics is None or not topics.is_current:
                if topics is not None:
                    topics.close()
                self._reading.clear()
                topics = self._topics = Topics(self._bus)
        topics.watch()
        return topics

    def _catch_up(self) -> None:
        """For sync code: a message goes to those who are in its group now, and its time counts from now."""
        if self._topics is not None:
            self._topics.catch_up()

    # -- shared channels -----------------------------------------------------------------------

    async def _receive_shared(self, channel: str) -> Any:
        self.require_valid_channel_name(channel)
        await self._open_process()
        with self._lock:
            if channel not in self._reading:
                here = self._readers.here(channel, self._process)
                here._begin()
                self._reading[channel] = here
            self._unread.discard(channel)
            self._drop_empty(*self._unread)
            mailbox = self._mailbox(channel)
        try:
            return decode(await mailbox.get())
        except asyncio.CancelledError:
            if not mailbox.is_awaited:
                self._stop_reading(channel)
            raise
        finally:
            with self._lock:
                self._drop_empty(channel)

    def _stop_reading(self, channel: str) -> None:
        if here := self._reading.pop(channel, None):
            here._end()

    def _drop_empty(self, *channels: str) -> None:
        """Nothing stays of a shared channel without messages: its name may come from outside."""
        for channel in channels:
            mailbox = self.channels.get(channel)
            if mailbox is not None and not (len(mailbox) or mailbox.groups or mailbox.is_awaited):
                del self.channels[channel]

    def _send_to_one(self, channel: str, content: bytes) -> None:
        """Send it to a reader of a shared channel, or keep it until there is one."""
        with self._lock:
            here = self.channels.get(channel)
            if here is not None and here.is_awaited:
                here.put(content)
            elif channel in self._unread or not self._send_away(channel, content):
                if not self._mailbox(channel).put(content):
                    raise ChannelFull(channel)
                is_first = not self._unread
                self._unread.add(channel)
                if is_first:        # the event loop of a sync view ends with its call, so this needs a thread
                    threading.Thread(target=self._forward, name="peerage-channels", daemon=True).start()

    def _send_away(self, channel: str, content: bytes) -> bool:
        readers = self._readers.keys(channel)
        if readers:
            self._tell(random.choice(readers), "put", channel, content)
        return bool(readers)

    def _forward(self) -> None:
        """Send what waits in this process, as soon as somebody reads its channel."""
        while self._unread:
            time.sleep(FORWARD_S)
            with self._lock:
                for channel in tuple(self._unread):
                    try:
                        self._forward_from(channel)
                    except _native.ClosedError:         # the peer layer may start again
                        pass
                    except _native.Error as error:      # such as a fleet with too many members
                        log.error("a message to the channel %s is lost: %s", channel, error)

    def _forward_from(self, channel: str) -> None:
        mailbox = self._mailbox(channel)
        while len(mailbox) and self._readers.keys(channel) and (content := mailbox.take()) is not None:
            self._sender.wait()
            self._send_away(channel, content)
        if not len(mailbox):
            self._unread.discard(channel)
            self._drop_empty(channel)


def encode(message: Any) -> bytes:
    """Each receiver decodes a message of its own, so it may change it."""
    content: bytes = _native.encode([message], False, None, MESSAGE_BYTES_MAX)[1]
    return content


def decode(content: bytes) -> Any:
    return _native.decode(PLAIN, content, False)[0]


def process_of(channel: str) -> str:
    """The process that receives from this channel. The prefix that `new_channel` got stands before it."""
    return channel.partition("!")[0][-16:]


def topic_of(process: str) -> str:
    return f"{process}!"        # no group has such a name


_layers: weakref.WeakSet[PeerageChannelLayer] = weakref.WeakSet()


def _begin_again() -> None:
    for layer in tuple(_layers):
        layer._begin()


os.register_at_fork(after_in_child=_begin_again)

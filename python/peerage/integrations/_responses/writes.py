"""Deletes the responses of a path after a successful POST, PUT, PATCH or DELETE (RFC 9111, 4.4).

That happens before its response is sent, so that the client reads what it has written. It also happens when the
application returns, because a dependency may commit after the response, and a page that was rendered in between has the
old data. For the same reason, the paths that the application has invalidated are invalidated again then. Usually the
response waits for that moment (see held.py), and one deletion serves both purposes.
"""

from __future__ import annotations

import asyncio
import contextlib
import time

from ... import _integration_api
from ..._native import STALE, Error, LoadTimeout
from ...cache import Cache
from ..asgi import Application, Message, Receive, Scope, Send
from .held import MESSAGES_MAX, Endpoints, Timer
from .paths import PathNotes
from .stored import ALL_PAGES, key_of, path_of, raw_key

LOOKUP_S = 0.05     # a lookup that takes longer may wait for a page that is being rendered
NOTES_S = 1.0       # if the notes take longer, their owner may have failed

_finishing: set[asyncio.Task[None]] = set()     # an event loop keeps no task alive


class Writes:
    """The state that all writes of one `ResponseCache` share."""

    def __init__(self, cache: Cache, notes: PathNotes) -> None:
        self.cache, self.notes, self.endpoints = cache, notes, Endpoints()
        # Only paths are repeated: other tags may belong to values that the application has set after invalidating them.
        self.of_paths = _integration_api.tags_from(cache, "/")
        self._timer: Timer | None = None

    def timer(self, loop: asyncio.AbstractEventLoop, now: float) -> Timer:
        timer = self._timer
        if timer is None or now >= timer.shared_until or timer.loop is not loop:
            timer = self._timer = Timer(loop, now)
        return timer


class Write:
    """One request that writes. If it `is_ignored`, it deletes only what the application invalidates."""

    _deletes_path = False
    _answered_at = 0.0                              # when the application began a response that a deletion follows
    _timer: Timer | None = None                     # while the response is held back
    _release: asyncio.Task[None] | None = None      # sends it once the timer has fired

    def __init__(self, of: Writes, scope: Scope, send: Send, is_ignored: bool) -> None:
        self._of, self._scope, self._send, self._is_ignored = of, scope, send, is_ignored
        self._asked = dict(scope)       # as it came: routers change it
        self._loop = asyncio.get_running_loop()
        self._held: list[Message] = []
        self._invalidated = _integration_api.Invalidations(of.cache, of.of_paths)

    async def run(self, app: Application, receive: Receive) -> None:
        try:
            try:
                with self._invalidated:
                    await app(self._scope, receive, self.send)
            except Exception:
                await self._finish()
                raise
            await self._finish()
        except asyncio.CancelledError:      # some servers do that when the client leaves
            self._take_held()
            _finishing.add(task := asyncio.create_task(self._repeat()))
            task.add_done_callback(_finishing.discard)
            raise

    async def send(self, message: Message) -> None:
        if self._held:
            if len(self._held) < MESSAGES_MAX and type(message.get("body")) is bytes:
                return self._held.append(dict(message))
            await self._send_early(self._take_held())       # such as a file, which the application closes afterwards
        elif self._release is not None:
            await self._release
        elif message["type"] == "http.response.start":
            self._deletes_path = message["status"] < 400 and not self._is_ignored
            if self._deletes_path or self._invalidated.has_any:
                may_wait = self._of.endpoints.may_wait(self._scope, message)
                # The first response of an endpoint waits only if there were pages to delete.
                waits = may_wait or ((await self._delete_path() or self._invalidated.has_any) and may_wait is None)
                self._answered_at = time.monotonic()
                if waits:
                    self._held, self._timer = [dict(message)], self._of.timer(self._loop, self._answered_at)
                    return self._timer.waiting.add(self._time_out)
        await self._send(message)

    def _take_held(self) -> list[Message]:
        if self._timer is not None:
            self._timer.waiting.discard(self._time_out)
        held, self._held, self._timer = self._held, [], None
        return held

    def _time_out(self) -> None:
        self._release = asyncio.create_task(self._send_early(self._take_held()))

    async def _send_early(self, messages: list[Message]) -> None:
        """Send what was held back, although the application goes on."""
        await self._delete_path()
        for message in messages:
            await self._send(message)

    async def _finish(self) -> None:
        """Delete the responses and send what was held back, now that the application has returned."""
        if self._answered_at:
            self._of.endpoints.note(self._scope, time.monotonic() - self._answered_at)
        held = self._take_held()
        await (self._repeat() if self._invalidated.has_any else self._delete_path())
        for message in held:
            await self._send(message)
        if self._release is not None:
            await self._release

    async def _repeat(self) -> None:
        with contextlib.suppress(Error):
            for tag in [ALL_PAGES] if self._invalidated.has_cleared else self._invalidated.tags:
                await self._of.cache.ainvalidate_tag(tag)
        await self._delete_path()

    async def _delete_path(self) -> bool:
        """Delete the responses of the request's path. Returns False if there was nothing to delete."""
        if not self._deletes_path:
            return False
        cache, notes, asked = self._of.cache, self._of.notes, self._asked
        urls = ({**asked, "query_string": b""}, asked) if asked["query_string"] else (asked,)
        keys = notes.keys(asked)
        for url in urls:
            keys.append(_integration_api.full_key(cache, raw_key(url, [])))
        if await _integration_api.are_absent(cache, keys, LOOKUP_S, self._loop):       # most paths have no responses
            return False
        try:
            if not (await notes.note_write(asked, NOTES_S) or await self._has_unnoted(urls)):
                return False
            with self._invalidated.paused():
                await cache.ainvalidate_tag(path_of(asked))
        except Error:
            return False
        return True

    async def _has_unnoted(self, urls: tuple[Scope, ...]) -> bool:
        """Return whether one of these URLs has a response without a note.

        Workers before 0.5.0 leave no notes, and neither does a first rendering without a query. That may have read
        the old data, so it is kept from being stored."""
        cache = self._of.cache
        for url in urls:
            key = key_of(cache, url, [])
            try:
                if await _integration_api.apeek_within(cache, key, LOOKUP_S, STALE):
                    return True
            except LoadTimeout:
                if (await cache.adelete(key)).existed:
                    return True
        return False

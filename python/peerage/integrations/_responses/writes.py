"""Deletes the responses of a path after a successful POST, PUT, PATCH or DELETE (RFC 9111, 4.4).

That happens before its response is sent, so that the client reads what it has written. It also happens when the
application returns, because a dependency may commit after the response, and a page that was rendered in between has the
old data. For the same reason, the paths that the application has invalidated are invalidated again then.

The response is never held back for that moment. Only another task could then send it while the application goes on,
and outer middleware must get each message from its own request's task.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import Any

from ..._cache import integration_api as _integration_api
from ..._native import STALE, Error, LoadTimeout
from ..asgi import Application, Message, Receive, Scope, Send
from .paths import PathNotes
from .stored import ALL_PAGES, key_of, path_of, raw_key

LOOKUP_S = 0.05  # a lookup that takes longer may wait for a page that is being rendered
NOTES_S = 1.0  # if the notes take longer, their owner may have failed

_finishing: set[asyncio.Task[None]] = set()  # an event loop keeps no task alive


class Write:
    """One request that writes. If it `is_ignored`, it deletes only what the application invalidates."""

    _deletes_path = False

    def __init__(self, notes: PathNotes, scope: Scope, send: Send, is_ignored: bool) -> None:
        self._cache = notes.cache
        self._notes = notes
        self._scope = scope
        self._send = send
        self._is_ignored = is_ignored
        self._asked = dict(scope)  # as it came: routers change it
        self._loop = asyncio.get_running_loop()
        # Only paths are repeated: other tags may belong to values that the application has set after invalidating them.
        self._invalidated = _integration_api.Invalidations(notes.cache, notes.tag_prefix)

    async def run(self, app: Application, receive: Receive) -> None:
        try:
            try:
                with self._invalidated:
                    await app(self._scope, receive, self.send)
            except Exception:
                await self._repeat()
                raise
            await self._repeat()
        except asyncio.CancelledError:  # some servers do that when the client leaves
            task = asyncio.create_task(self._repeat())
            _finishing.add(task)
            task.add_done_callback(_finishing.discard)
            raise

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start":
            self._deletes_path = message["status"] < 400 and not self._is_ignored
            await self._delete_path()
        await self._send(message)

    async def _repeat(self) -> None:
        """Delete the responses again, now that the application has returned."""
        if self._invalidated.has_any:
            with contextlib.suppress(Error):
                for tag in [ALL_PAGES] if self._invalidated.has_cleared else self._invalidated.tags:
                    await self._cache.ainvalidate_tag(tag)
        await self._delete_path()

    async def _delete_path(self) -> None:
        """Delete the responses of the request's path, if the write has succeeded."""
        if not self._deletes_path:
            return
        cache = self._cache
        asked = self._asked
        urls: tuple[dict[str, Any], ...]
        if asked["query_string"]:
            urls = {**asked, "query_string": b""}, asked
        else:
            urls = (asked,)
        keys = self._notes.keys(asked)
        for url in urls:
            keys.append(_integration_api.full_key(cache, raw_key(url, [])))
        if await _integration_api.are_absent(cache, keys, LOOKUP_S, self._loop):  # most paths have no responses
            return
        with contextlib.suppress(Error):
            if await self._notes.note_write(asked, NOTES_S) or await self._has_unnoted(urls):
                with self._invalidated.paused():
                    await cache.ainvalidate_tag(path_of(asked))

    async def _has_unnoted(self, urls: tuple[Scope, ...]) -> bool:
        """Return whether one of these URLs has a response without a note.

        Workers before 0.5.0 leave no notes, and neither does a first rendering without a query. That may have read
        the old data, so it is kept from being stored."""
        cache = self._cache
        for url in urls:
            key = key_of(cache, url, [])
            try:
                if await _integration_api.apeek_within(cache, key, LOOKUP_S, STALE):
                    return True
            except LoadTimeout:
                if (await cache.adelete(key)).existed:
                    return True
        return False

"""A POST, PUT, PATCH or DELETE. If it succeeds, the responses of its path are deleted (RFC 9111, 4.4).

That happens before its response, so that the client reads what it has written. It happens again when the application
returns, because a dependency may commit after the response, and a page that was rendered in between has the old data.
For the same reason, the paths that the application has invalidated are invalidated again.
"""

from __future__ import annotations

import asyncio
import contextlib

from ... import _door
from ..._native import STALE, Error, LoadTimeout
from ...cache import Cache
from ..asgi import Application, Message, Receive, Scope, Send
from .paths import PathNotes
from .stored import ALL_PAGES, key_of, path_of

LOOKUP_S = 0.05     # a lookup that takes longer may wait for a page that is being rendered
NOTES_S = 1.0       # if the notes take longer, their owner may have failed

_finishing: set[asyncio.Task[None]] = set()     # an event loop keeps no task alive


class Write:
    def __init__(self, cache: Cache, notes: PathNotes, scope: Scope, send: Send) -> None:
        self._cache, self._notes, self._send = cache, notes, send
        self._scope = dict(scope)       # as it came: routers change it
        self._has_succeeded = False
        # Only paths: other tags may belong to values that the application has set after invalidating them.
        self._invalidated = _door.Invalidations(cache, tags_from="/")

    async def run(self, app: Application, scope: Scope, receive: Receive) -> None:
        try:
            with self._invalidated.noted():
                await app(scope, receive, self.send)
            await self._repeat()
        except Exception:
            await self._repeat()
            raise
        except asyncio.CancelledError:      # some servers do that when the client leaves
            _finishing.add(task := asyncio.create_task(self._repeat()))
            task.add_done_callback(_finishing.discard)
            raise

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start" and message["status"] < 400:
            self._has_succeeded = True
            with contextlib.suppress(Error), self._invalidated.paused():
                await self._delete_path()
        await self._send(message)

    async def _repeat(self) -> None:
        with contextlib.suppress(Error):
            for tag in [ALL_PAGES] if self._invalidated.has_cleared else self._invalidated.tags:
                await self._cache.ainvalidate_tag(tag)
            if self._has_succeeded:
                await self._delete_path()

    async def _delete_path(self) -> None:
        if await self._notes.note_write(self._scope, NOTES_S) or await self._has_unnoted():
            await self._cache.ainvalidate_tag(path_of(self._scope))

    async def _has_unnoted(self) -> bool:
        """Workers before 0.5.0 leave no notes, and neither does a first rendering without a query. That may have read
        the old data, so it is kept from being stored."""
        for query in {b"", self._scope["query_string"]}:
            key = key_of(self._cache, {**self._scope, "query_string": query}, [])
            try:
                if await _door.apeek_within(self._cache, key, LOOKUP_S, STALE):
                    return True
            except LoadTimeout:
                if (await self._cache.adelete(key)).existed:
                    return True
        return False

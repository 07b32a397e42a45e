"""A POST, PUT, PATCH or DELETE. If it succeeds, the responses of its path are deleted (RFC 9111, 4.4).

That happens before its response, so that the client reads what it has written. It happens again when the application
returns, because a dependency may commit after the response, and a page that was rendered in between has the old data.
For the same reason, the paths that the application has invalidated are invalidated again.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars

from ... import _door
from ..._native import MISS, STALE, Error
from ...cache import Cache
from ...keys import Key
from ..asgi import Application, Message, Receive, Scope, Send
from .paths import PathNotes
from .stored import ALL_PAGES, key_of, path_of

LOOKUP_S = 0.05     # a lookup that takes longer may wait for a page that is being rendered
NOTES_S = 1.0       # if the notes take longer, their owner may have failed


class Write:
    def __init__(self, cache: Cache, notes: PathNotes, scope: Scope, send: Send) -> None:
        self._cache, self._notes, self._send = cache, notes, send
        self._scope = dict(scope)       # as it came: routers change it
        self._has_succeeded = False
        self._outside = contextvars.copy_context()      # where an invalidation is not taken for the application's

    async def run(self, app: Application, scope: Scope, receive: Receive) -> None:
        # Only paths: other tags may belong to values that the application has set after invalidating them.
        invalidated = _door.Invalidations(self._cache, tags_from="/")
        try:
            with invalidated.noted():
                await app(scope, receive, self.send)
        finally:
            if self._has_succeeded or invalidated:
                await asyncio.shield(self._repeat(invalidated))     # a server may cancel it when the client leaves

    async def send(self, message: Message) -> None:
        if message["type"] == "http.response.start" and message["status"] < 400:
            self._has_succeeded = True
            with contextlib.suppress(Error):
                await self._outside.run(asyncio.create_task, self._delete_path())
        await self._send(message)

    async def _repeat(self, invalidated: _door.Invalidations) -> None:
        with contextlib.suppress(Error):
            for tag in [ALL_PAGES] if invalidated.has_cleared else invalidated.tags:
                await self._cache.ainvalidate_tag(tag)
            if self._has_succeeded:
                await self._delete_path()

    async def _delete_path(self) -> None:
        if await self._may_have_responses():
            await self._cache.ainvalidate_tag(path_of(self._scope))

    async def _may_have_responses(self) -> bool:
        """Workers before 0.5.0 leave no notes, and neither does a first rendering without a query."""
        try:
            if await asyncio.wait_for(self._notes.note_write(self._scope), NOTES_S):
                return True
        except asyncio.TimeoutError:
            return True
        for query in {b"", self._scope["query_string"]}:
            if await self._is_stored(key_of(self._cache, {**self._scope, "query_string": query}, [])):
                return True
        return False

    async def _is_stored(self, key: Key) -> bool:
        """A page that is being rendered may have read the old data, so it is kept from being stored."""
        try:
            return await asyncio.wait_for(_door.apeek(self._cache, key, STALE), LOOKUP_S) is not MISS
        except asyncio.TimeoutError:
            return (await self._cache.adelete(key)).existed

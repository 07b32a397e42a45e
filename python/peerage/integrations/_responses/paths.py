"""Notes on paths, by which a write knows whether there are responses to delete.

A path's tag deletes its responses, but that reaches all workers, and most writes go to paths that have none. A write
can't look for the responses themselves, since it does not know their queries. So each path has small entries, which
are loaded and not set: that reaches no other workers, and pushes no set value out of a full cache.

`stored` exists while the path may have responses. It has the path's tag, so of many writes only the first finds it.

`rendered` is a token for the time before, when nobody knows whether the response will be one to store:

    a request with a query              a write
    1. takes the token                  a. changes the data
    2. renders                          b. deletes the token
    3. makes `stored`                   c. invalidates the tag, if it finds `stored`
    4. stores, if the token is the same

Either 4 comes after b, or c comes after 3. The token has no copies, so b reaches only its two replicas. A URL without
a query needs no token, because the write looks for that URL itself.

`known` says that a 200 was stored lately, for `ignore_query`. It has no tag, so it outlives writes.
"""

from __future__ import annotations

import secrets

from ..._cache import integration_api as _integration_api
from ..._cache.cache import Cache
from ..._cache.terms import Loaded
from ..._keys.keys import Key
from ..._native import FRESH, MISS, RESULT, Error
from ..asgi import Scope
from .stored import key_of, path_of

RENDER_S = 300  # a first rendering that takes longer is not stored


class PathNotes:
    """Reads and writes the notes of one cache."""

    def __init__(self, cache: Cache) -> None:
        self.cache = cache
        self.tag_prefix = _integration_api.tags_from(cache, "/")  # the full tag of each path begins with it
        self._starts = (
            _integration_api.note_key(cache, b"rendered\n", copies=False),
            _integration_api.note_key(cache, b"stored\n"),
        )

    def _stored(self, scope: Scope) -> Key:
        return _integration_api.note_key(self.cache, b"stored\n" + path_of(scope).encode(errors="surrogatepass"))

    def _rendered(self, scope: Scope) -> Key:
        path = path_of(scope).encode(errors="surrogatepass")
        return _integration_api.note_key(self.cache, b"rendered\n" + path, copies=False)

    def _known(self, scope: Scope) -> Key:
        return key_of(self.cache, {**scope, "query_string": b""}, [(b":known", b"")])

    # -- for reads -------------------------------------------------------------------------------

    async def before_rendering(self, scope: Scope) -> str | None:
        """Take the path's token before a page is rendered, and return it. Returns None if the request needs none."""
        if not scope["query_string"]:
            return None
        stored = await _integration_api.apeek(self.cache, self._stored(scope), RESULT)
        if stored is not MISS and stored.ttl_ms > RENDER_S * 1000:
            return None
        new = Loaded(secrets.token_hex(8), ttl=RENDER_S)
        token: str = (await _integration_api.anote(self.cache, self._rendered(scope), new)).value
        return token

    async def was_written(self, scope: Scope, token: str | None) -> bool:
        """Return whether a write has come to the path since the token was taken. Call `note_stored` first."""
        if token is None:
            return False
        now = await _integration_api.apeek(self.cache, self._rendered(scope), RESULT)
        return now is MISS or now.value != token

    async def note_stored(self, scope: Scope, seconds: float) -> None:
        await self._keep(self._stored(scope), seconds + RENDER_S, (path_of(scope),))

    def is_stored_here(self, scope: Scope) -> bool:
        """Return whether this worker has the note `stored`. Each hit asks, so that a full cache keeps the note
        as long as the response."""
        return _integration_api.local_hit(self.cache, self._stored(scope)) is not MISS

    async def note_known(self, scope: Scope, seconds: float) -> None:
        await self._keep(self._known(scope), seconds, ())

    async def is_known(self, scope: Scope) -> bool:
        key = self._known(scope)
        return (
            _integration_api.local_hit(self.cache, key) is not MISS
            or await _integration_api.apeek(self.cache, key, RESULT) is not MISS
        )

    async def _keep(self, key: Key, seconds: float, tags: tuple[str, ...]) -> None:
        """Make the note last for at least `seconds`. It gets twice that, so that the next response finds enough."""
        note = Loaded(True, ttl=2 * seconds, stale=0, tags=tags)
        found = await _integration_api.anote(self.cache, key, note)
        if found.ttl_ms is not None and found.ttl_ms < seconds * 1000:
            await _integration_api.anote(self.cache, key, note, FRESH)

    # -- for writes ------------------------------------------------------------------------------

    def keys(self, scope: Scope) -> list[bytes]:
        """Return the keys of `rendered` and `stored`, in the order in which a write looks for them."""
        path = path_of(scope).encode(errors="surrogatepass")
        if len(path) >= 512:  # it may have to be shortened
            return [self._rendered(scope), self._stored(scope)]
        return [self._starts[0] + path, self._starts[1] + path]

    async def note_write(self, scope: Scope, seconds: float) -> bool:
        """Delete the token, and return whether the path may have responses. It may if a lookup outlasts `seconds`."""
        try:
            if await _integration_api.apeek_within(self.cache, token := self._rendered(scope), seconds):
                await self.cache.adelete(token)
            return await _integration_api.apeek_within(self.cache, self._stored(scope), seconds)
        except Error:
            return True

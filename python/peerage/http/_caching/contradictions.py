"""Invalidates a path when the answer to a read shows that its stored responses are outdated.

native/core/http/versions.c decides which responses can show that. A range request has a different key from the HEAD
that it contradicts, so each stored ETag is also recorded under its URL (native/binding/http_loads.c).
"""

from __future__ import annotations

from ..._adapters.http.urls import target_of
from ..._base import between_tests
from ..._native import forget_served_heads
from .._keys.request_keys import keyed_digest
from .._model.calls import Call
from .._paths.generations import Paths
from . import s3_addresses
from .invalidation import invalidate_for
from .store import Store

_FIRST = b"1"  # the note of the first ETag that was stored for a URL
_OTHER = b"2"  # the note of the first ETag that has differed from that one

between_tests.resets.append(forget_served_heads)


async def heed(etag: bytes, store: Store, call: Call) -> None:
    """Invalidate a read's path if `etag` differs from the stored ETag. After a 412, `etag` is empty: always do so."""
    if not etag or await _has_other_etag(etag, store, call):
        own = {target_of(call.url)}
        await invalidate_for(call, Paths(own, s3_addresses.other_addresses(call, own, with_bucket=False)))


async def _has_other_etag(etag: bytes, store: Store, call: Call) -> bool:
    generation = await store.find_generation(call) if store.is_ready() else b""
    key = store.key_of(b"n", keyed_digest(store.node, (call.url,)) + generation)
    first = generation and await store.find_text(key + _FIRST, call)
    return bool(first) and (first != etag or bool(await store.find_text(key + _OTHER, call)))

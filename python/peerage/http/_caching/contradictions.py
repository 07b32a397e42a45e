"""Invalidates a path when the answer to a read shows that its stored responses are outdated.

native/core/http/versions.c says which answers may. A range has another key than the HEAD that it contradicts, so each
stored ETag is also noted under its URL.
"""

from __future__ import annotations

from ..._adapters.http.urls import target_of
from ..._base import between_tests
from ..._base.interruptions import ignoring
from ..._native import Error, forget_served_heads
from .._keys.request_keys import keyed_digest
from .._model.calls import Call
from .._paths.generations import Paths
from .._sending import waits
from . import s3_addresses
from .invalidation import Fleets, invalidate
from .resources import Resource
from .store import Name

_FIRST = b"1"  # the note of the first ETag that was stored for a URL
_OTHER = b"2"  # the note of the first ETag that has differed from that one

between_tests.resets.append(forget_served_heads)


async def note_etag(resource: Resource, read: Name, call: Call, etag: bytes) -> None:
    """Note the ETag of an entry that is about to be stored."""
    store = resource.store
    name = keyed_digest(store.node, (call.url,)) + store.generation_in(read)
    with ignoring(Error):
        if await store.add_note(name + _FIRST, etag) != etag:
            await store.add_note(name + _OTHER, etag)


async def heed(etag: bytes, resource: Resource, call: Call, fleets: Fleets) -> None:
    """Invalidate the path of a read whose range has another ETag than what is stored. A 412 passes none."""
    if not etag or await _has_other_etag(etag, resource, call):
        own = {target_of(call.url)}
        paths = Paths(own, s3_addresses.other_addresses(call, own, with_bucket=False))
        await invalidate(fleets, paths, waits.news_s(call), is_async=call.is_async)


async def _has_other_etag(etag: bytes, resource: Resource, call: Call) -> bool:
    name = resource.store.is_ready and await _name_of_notes(resource, call)
    first = name and await resource.store.find_note(name + _FIRST, call)
    if not name or not first:
        return False
    return first != etag or bool(await resource.store.find_note(name + _OTHER, call))


async def _name_of_notes(resource: Resource, call: Call) -> bytes:
    """Return the name of a URL's notes in the present generation of its path, or b"" if it has none."""
    generation = await resource.store.find_generation(resource.generations, call)
    return generation and keyed_digest(resource.store.node, (call.url,)) + generation

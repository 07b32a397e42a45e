"""Caches the decompressed bodies of popular gzip responses, for callers whose library would decompress them anyway.

Decompression takes most of such a hit's time. The compressed bytes identify a body, so all entries with that body share
one copy, which survives revalidation. The bodies take at most an eighth of the cache's size in each process.
"""

from __future__ import annotations

import collections
import zlib
from typing import NamedTuple

from ..._base import between_tests
from ..._base.interruptions import expected, ignoring
from ..._node.node import Node
from .._model.calls import Reply
from .._model.content_codings import OF_ENCODED_BODY

SHARE_OF_CACHE = 1 / 8
BODIES_MAX = 256
_GZIP_BITS = 31
_TRAILER_BYTES = 8  # the checksum and the size of the inflated body


class _Body(NamedTuple):
    packed: bytes
    inflated: bytes | None  # None: it can't be inflated here, so the library must deal with it


_bodies: collections.OrderedDict[bytes, _Body] = collections.OrderedDict()  # keyed by gzip trailer, to avoid hashing
between_tests.resets.append(_bodies.clear)


def for_caller(reply: Reply, node: Node) -> Reply | None:
    """Return a stored gzip response with its body inflated and its headers to match, or None if that can't be done."""
    status, reason, version, given, packed = reply
    body = _inflated(packed, node)
    if body is None:
        return None
    headers = [header for header in given if header[0].lower() not in OF_ENCODED_BODY]
    headers.append((b"Content-Length", b"%d" % len(body)))
    return status, reason, version, headers, body


def _inflated(packed: bytes, node: Node) -> bytes | None:
    trailer = packed[-_TRAILER_BYTES:]
    known = _bodies.get(trailer)
    if known is not None and known.packed == packed:
        with ignoring(KeyError):
            _bodies.move_to_end(trailer)
        return known.inflated
    bytes_max = int(node.native.stats()["cache_bytes_max"] * SHARE_OF_CACHE)
    if len(packed) >= bytes_max:
        return None
    inflated = _inflate(packed, bytes_max - len(packed))
    _bodies[trailer] = _Body(packed, inflated)
    _trim(bytes_max)
    return inflated


def _inflate(packed: bytes, bytes_max: int) -> bytes | None:
    """Return an inflated body, or None unless `packed` is one whole gzip member that inflates to at most this size."""
    inflater = zlib.decompressobj(_GZIP_BITS)
    try:
        body = inflater.decompress(packed, bytes_max)
    except expected(zlib.error):
        return None
    return body if inflater.eof and not inflater.unused_data else None


def _trim(bytes_max: int) -> None:
    sizes = [(trailer, len(body.packed) + len(body.inflated or b"")) for trailer, body in _bodies.copy().items()]
    total = sum(size for _, size in sizes)
    for oldest, size in sizes:
        if total <= bytes_max and len(_bodies) <= BODIES_MAX:
            break
        _bodies.pop(oldest, None)
        total -= size

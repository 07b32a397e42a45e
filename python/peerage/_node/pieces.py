"""The pieces of a large value: the manifest that names them, and their upkeep. Each function blocks its thread.

`_cache/large_values.py` explains why a reader always gets one whole version.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from typing import Any, NamedTuple, Protocol

from .._base import greenlets
from .._base.durations import FOREVER_MS, to_ttl_ms
from .._errors import errors
from .._keys.keys import TAGS_MAX
from .._native import MANIFEST_TAG, MISS, NO_WAIT, SKIP_LOADS, STALE, Error, Manifest, Node, decode, encode
from .writes import Item, Place

PIECE_BYTES = 1 << 20  # it arrives well within PEER_TIMEOUT, and the pieces spread evenly over the workers
GRACE_MS = 10_000  # for the time between the first piece and the manifest
FORMAT = 1
BYTES = encode(b"", False)[0]
PLAIN = errors.PLAIN


class Reading(Protocol):
    """The options of a cache that matter for reading its values."""

    timeout_ms: int
    pickle: bool


class Pieces(NamedTuple):
    """The contents of a manifest, which name the pieces of one value. docs/dev/PROTOCOL.md has its format."""

    stem: bytes  # the beginning of the pieces' keys
    value_type: int
    value_bytes: int
    piece_bytes: int
    channel: bytes | None  # of the manifest. None: it is a function's result

    @classmethod
    def new(cls, cache: bytes, item: Item, channel: bytes | None) -> Pieces:
        stem = b"(%s:=%s:" % (cache.removeprefix(b"("), os.urandom(16).hex().encode())
        return cls(stem, item.value_type, len(item.content), PIECE_BYTES, channel)

    @classmethod
    def of(cls, manifest: Manifest) -> Pieces:
        """Decode a manifest. It raises ValueError if a later release has written it."""
        version, *fields = decode(PLAIN, manifest.packed[1:], False)
        if version != FORMAT:
            raise ValueError(f"its pieces have the unknown format {version}; upgrade peerage in this process")
        return cls(*fields)

    def numbers(self) -> range:
        return range(-(-self.value_bytes // self.piece_bytes))

    def keys(self) -> list[bytes]:
        return [b"%s%d" % (self.stem, number) for number in self.numbers()]

    def cut(self, cache: bytes, item: Item) -> Iterator[tuple[bytes, Item]]:
        _, _, content, ttl_ms, stale_ms, tags = item
        names = tags.split(b",") if tags else []
        if not cache.startswith(b"(") and len(names) < TAGS_MAX:
            names.append(cache)  # for `clear`: a key without copies does not begin with this cache's name
        lasts_ms = lifetime_ms(ttl_ms, stale_ms)
        for key, at in zip(self.keys(), range(0, len(content), self.piece_bytes), strict=True):
            yield key, Item(b"", BYTES, content[at : at + self.piece_bytes], lasts_ms, 0, b",".join(names))

    def manifest(self, item: Item) -> Item:
        return item._replace(value_type=PLAIN, content=bytes([MANIFEST_TAG]) + encode((FORMAT, *self), False)[1])


def lifetime_ms(ttl_ms: int, stale_ms: int) -> int:
    if FOREVER_MS in (ttl_ms, stale_ms):
        return FOREVER_MS
    return to_ttl_ms((ttl_ms + stale_ms + GRACE_MS) / 1000)


def request(
    key: bytes,
    channel: bytes,
    flags: int,
    terms: Reading | None = None,
    label: bytes = b"",
) -> tuple[Any, ...]:
    """Return the arguments of the engine's `ask` for a manifest or a piece."""
    if greenlets.is_hub_held():
        flags |= NO_WAIT
    return key, channel, label, 0, 0, 0, terms.timeout_ms if terms else 0, flags, bool(terms and terms.pickle), b""


def pieces_at(node: Node, place: Place) -> Pieces | None:
    """Return the pieces that a key's manifest names, or None if the key has no value or a whole one."""
    found = node.ask_manifest(*request(*place, STALE | SKIP_LOADS))
    if type(found) is Manifest:
        with contextlib.suppress(ValueError):
            return Pieces.of(found)
    return None


def delete_pieces(node: Node, pieces: Pieces) -> None:
    """Delete the pieces of a value. Errors are ignored, because what is left expires or is evicted."""
    with contextlib.suppress(Error):
        node.change_many([(key, b"") for key in pieces.keys()], [])


def free_dropped(node: Node, dropped: list[tuple[bytes, Manifest]]) -> None:
    """Delete the pieces of manifests that this node's store has dropped."""
    for key, manifest in dropped:
        with contextlib.suppress(Error, ValueError):
            pieces = Pieces.of(manifest)
            # A former replica also drops a manifest that is touched. A result can be loaded again.
            if pieces.channel is None or pieces_at(node, (key, pieces.channel)) != pieces:
                delete_pieces(node, pieces)


def read_again(node: Node, manifests: list[Manifest]) -> None:
    """Read the pieces of values whose copies were hit. Otherwise their replicas would evict them as unused."""
    for manifest in manifests:
        with contextlib.suppress(Error):
            for key in Pieces.of(manifest).keys():
                if node.ask_manifest(*request(key, b"", 0)) is MISS:  # it does not decode the piece
                    break

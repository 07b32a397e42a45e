"""Handles *variants*: the keys of calls that differ only in a default that is passed explicitly, in what a record
keeps besides its fields, or in the source of an ignored argument (sources.py). The *plain* key has none of these.
An invalidation of one variant deletes them all.

A few variants can be listed one by one. All others form a *group*, which has a channel (keys that share an owner) of
its own. If the application has named a channel, which may hold other values, the group has a tag instead.
"""

from __future__ import annotations

import itertools
import re
import secrets
import zlib
from collections.abc import Iterable, Iterator
from typing import NamedTuple

VARIANT = b"=~"  # follows an explicitly passed default in a key, and precedes the digest of a record
UNKNOWN = b"0" * 16  # begins the digest of an argument that can't be read
SOURCE = VARIANT + b"c" * 8  # begins the digest of a source
SPELT_MAX = 8  # the most defaults in a call whose variants are still listed one by one
TAGS = 4096  # a cache's groups share this many tags, because nodes and Redis remember only so many invalidations
ROW_TAGS = 1 << 15  # the number of a cache's hidden tags for rows that are records: half of what a node remembers
GROUP_TAG = "=~"  # begins the tag of each group

_DIGEST = re.compile(rb"=~[0-9a-f]{32}")
_RECORD_DIGEST = re.compile(rb"=~(?!c{8})[0-9a-f]{32}")
_RECORD = re.compile(rb"=\(?m\(")
_reasons: dict[bytes, str] = {}  # why arguments have no key, by the six digits that follow UNKNOWN


class UncachedError(TypeError):
    """Signals that an argument has no key, so the call runs uncached. The message has the reason and the fix."""


def plain(text: bytes) -> bytes:
    if VARIANT in text:
        return _DIGEST.sub(b"", text).replace(VARIANT, b"")
    return text


def unknown(reason: str) -> bytes:
    """Return a unique digest for an argument without a key. `why_unknown` finds the reason in it later."""
    which = b"%06x" % (zlib.crc32(ascii(reason).encode()) >> 8)
    _reasons[which] = reason
    return UNKNOWN + which + secrets.token_hex(5).encode()


def why_unknown(text: bytes) -> str:
    """Return why the result of the call with this key is not stored, or "" if it is stored."""
    _, found, rest = text.partition(VARIANT + UNKNOWN)
    if not found:
        return ""
    return _reasons.get(rest[:6], "an argument has no key")


class Variant(NamedTuple):
    """Says how the key of a call differs from its plain key."""

    differs: bool = False
    has_digest: bool = False  # the key has a digest of a record's extra attributes
    has_record: bool = False  # the key has a source, or a record whose equals may have extra attributes


PLAIN = Variant()


def read(text: bytes, end: bytes) -> tuple[Variant, str]:
    """Return the Variant of a key's text, and the result of `why_unknown`. `end` is the part that `vary` adds."""
    has_digest = bool(_RECORD_DIGEST.search(text))
    has_record = has_digest or SOURCE in text or bool(_RECORD.search(text))
    return Variant(VARIANT in text, has_digest, has_record), why_unknown(text + end)


def tag_of(text: bytes) -> str:
    return f"{GROUP_TAG}{zlib.crc32(plain(text)) % TAGS}"


def tag_of_rows(text: bytes) -> str:
    """Return the hidden tag of all versions of a call, given its key text with only the primary key of each row."""
    return f"{GROUP_TAG}r{zlib.crc32(plain(text)) % ROW_TAGS}"


def spellings(arguments: Iterable[tuple[bytes, bool]]) -> Iterator[bytes]:
    """Return the texts of all variants of a call, given each argument's text and whether it equals its default."""
    choices = [(text, text + VARIANT) if is_default else (text,) for text, is_default in arguments]
    return map(b"/".join, itertools.product(*choices))

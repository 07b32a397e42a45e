"""Variants: the keys of calls that differ only in a default that is spelt out, or in what a record keeps beside its
fields. The *plain* key has neither. An invalidation of one deletes them all.

A few spellings can be listed. All others form a *group*: a channel of their own, or a tag if the application has named
a channel, since that may hold other values.
"""

from __future__ import annotations

import itertools
import re
import secrets
import zlib
from collections.abc import Iterable, Iterator
from typing import NamedTuple

VARIANT = b"=~"     # behind a default that is spelt out, and with a digest behind a record
UNKNOWN = b"0" * 16     # begins the digest of an argument that can't be read
SPELT_MAX = 8       # defaults of a call whose spellings are listed
TAGS = 4096         # a cache's groups share them, because nodes and Redis remember only so many invalidated tags
GROUP_TAG = "=~"    # begins each of them
RUNS_MAX = 20       # variants of one plain key that may run before it is reported
WATCHED_MAX = 1024

_DIGEST = re.compile(rb"=~[0-9a-f]{32}")
_RECORD = re.compile(rb"=\(?m\(")
_reasons: dict[bytes, str] = {}     # by the six digits behind UNKNOWN


class UncachedError(TypeError):
    """An argument has no key, but its call must not fail for that. The text is the reason and the cure."""


def plain(text: bytes) -> bytes:
    return _DIGEST.sub(b"", text).replace(VARIANT, b"")


def unknown(reason: str) -> bytes:
    """A digest that no other call has, and that `why_unknown` can explain."""
    which = b"%06x" % (zlib.crc32(ascii(reason).encode()) >> 8)
    _reasons[which] = reason
    return UNKNOWN + which + secrets.token_hex(5).encode()


def why_unknown(text: bytes) -> str:
    """Why the result of the call with this key is not stored. Empty if it is."""
    _, found, rest = text.partition(VARIANT + UNKNOWN)
    return _reasons.get(rest[:6], "an argument has no key") if found else ""


class Variant(NamedTuple):
    """How a call's key stands to the plain one."""

    differs: bool = False
    has_digest: bool = False    # of a record's further attributes
    has_record: bool = False    # one without them counts too, since an equal record may have some


PLAIN = Variant()


def read(text: bytes, end: bytes) -> tuple[Variant, str]:
    """What the writer of a key has noted in it: the variant, and `why_unknown`. `end` has the part that varies."""
    has_digest = bool(_DIGEST.search(text))
    return Variant(VARIANT in text, has_digest, has_digest or bool(_RECORD.search(text))), why_unknown(text + end)


def tag_of(text: bytes) -> str:
    return f"{GROUP_TAG}{zlib.crc32(plain(text)) % TAGS}"


def spellings(arguments: Iterable[tuple[bytes, bool]]) -> Iterator[bytes]:
    """For the text of each argument, and whether it is a default."""
    choices = [(text, text + VARIANT) if is_default else (text,) for text, is_default in arguments]
    return map(b"/".join, itertools.product(*choices))


class Churn:
    """Notices if a function's records never repeat, as with a timestamp."""

    def __init__(self) -> None:
        self._runs: dict[int, tuple[int, int]] = {}     # by plain key: how many variants ran, and the last one

    def is_too_many(self, text: bytes) -> bool:
        """Count a run."""
        if len(self._runs) >= WATCHED_MAX:
            self._runs.clear()
        which = hash(plain(text))
        runs, last = self._runs.get(which, (0, 0))
        self._runs[which] = runs + (last != hash(text)), hash(text)
        return runs >= RUNS_MAX

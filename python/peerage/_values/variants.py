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

from .._config.environment import warn_once

VARIANT = b"=~"     # behind a default that is spelt out, and with a digest behind a record
UNKNOWN = b"0" * 16     # begins the digest of a record that can't be read
SPELT_MAX = 8       # defaults of a call whose spellings are listed
TAGS = 4096         # a cache's groups share them, because nodes and Redis remember only so many invalidated tags
RUNS_MAX = 20       # variants of one plain key that may run before the warning
WATCHED_MAX = 1024

_DIGEST = re.compile(rb"=~[0-9a-f]{32}")
_RECORD = re.compile(rb"=\(?m\(")


def plain(text: bytes) -> bytes:
    return _DIGEST.sub(b"", text).replace(VARIANT, b"")


def unknown() -> bytes:
    return UNKNOWN + secrets.token_hex(8).encode()


def is_unknown(text: bytes) -> bool:
    """Does the key have a random digest? No other call has such a key, so its result is not stored."""
    return VARIANT + UNKNOWN in text


def has_record(text: bytes) -> bool:
    """A record without further attributes counts too, since an equal record may have some."""
    return bool(_RECORD.search(text) or _DIGEST.search(text))


def tag_of(text: bytes) -> str:
    return f"=~{zlib.crc32(plain(text)) % TAGS}"


def spellings(arguments: Iterable[tuple[bytes, bool]]) -> Iterator[bytes]:
    """For the text of each argument, and whether it is a default."""
    choices = [(text, text + VARIANT) if is_default else (text,) for text, is_default in arguments]
    return map(b"/".join, itertools.product(*choices))


class Churn:
    """Warns if a function's records never repeat, as with a timestamp."""

    def __init__(self, function_name: str) -> None:
        self._function_name = function_name
        self._runs: dict[int, tuple[int, int]] = {}     # by plain key: how many variants ran, and the last one

    def note_run(self, text: bytes, has_few_hits: bool) -> None:
        if not (has_few_hits and _DIGEST.search(text)) or is_unknown(text):
            return
        if len(self._runs) >= WATCHED_MAX:
            self._runs.clear()
        which = hash(plain(text))
        runs, last = self._runs.get(which, (0, 0))
        self._runs[which] = runs + (last != hash(text)), hash(text)
        if runs >= RUNS_MAX:
            warn_once(f"{self._function_name}() keeps running for records with equal fields, because their other "
                      "attributes differ. If that is a timestamp, a random id, a counter or a client's cookie, give "
                      "their class a __cache_key__()")

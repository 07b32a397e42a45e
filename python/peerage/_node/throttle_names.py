"""Builds and parses the names of the throttles that shielded HTTP clients derive from a declared throttle.

    https://api.example                         the declared throttle
    https://api.example#path /files/*           a pattern of paths
    https://api.example#model big               a model, also after a pattern of paths
    https://api.example#others                  the upstream's pause of the requests that go to no model
    https://api.example#credentials-0123456789ab    the pause of one set of credentials, also after a path or a model
    ...#credentials-0123456789ab#route-ba9876543210     their pause for one route, which counts towards widening
    ...#credentials-0123456789ab#bucket-ba9876543210    their pause in a bucket that the upstream has named

The name carries these facts, because only the name reaches every worker and outlasts them. The engine reads the marks
of models and credentials too (native/core/throttle/gates.h).
"""

from __future__ import annotations

import hashlib
import re
from typing import NamedTuple

NAME_BYTES_MAX = 255
DIGEST_CHARS = 12
PATH_BYTES_MAX = 50
MODEL_BYTES_MAX = 100

PATH_MARK = "#path "
MODEL_MARK = "#model "
OTHERS_MARK = "#others"
CREDENTIALS_MARK = "#credentials-"
ROUTE_MARK = "#route-"
BUCKET_MARK = "#bucket-"
CORE_BUCKET = "core"  # takes the place of a route's digest

_PART_BYTES_MAX = NAME_BYTES_MAX - len(CREDENTIALS_MARK) - DIGEST_CHARS
_PLAIN_MODEL = re.compile(r"[\w.:/@+=\[\]-]+", re.ASCII)
_NAME = re.compile(
    f"(.+?)(?:{PATH_MARK}(/[^#]*))?(?:{MODEL_MARK}([^#]+))?"
    f"(?:{CREDENTIALS_MARK}([0-9a-f]{{{DIGEST_CHARS}}})((?:{ROUTE_MARK}|{BUCKET_MARK})[0-9a-z]+)?)?",
    re.DOTALL,
)


class Facts(NamedTuple):
    """Holds the parts of a parsed name. A declared throttle has only the first field."""

    declared: str
    path_pattern: str | None = None
    model: str | None = None
    credentials: str | None = None  # the digest of the credentials
    scope: str | None = None  # the marker and digest of a route or bucket; None if the pause covers all requests


def facts_of(name: str) -> Facts:
    found = _NAME.fullmatch(name)
    return Facts(*found.groups()) if found else Facts(name)


def parent_of(name: str) -> str | None:
    """Return the parent throttle if this is the name of one set of credentials, or else None."""
    return name.rpartition(CREDENTIALS_MARK)[0] if facts_of(name).credentials else None


def is_of_visitor(name: str) -> bool:
    """Return whether the name is that of a model or of credentials. Visitors can cause any number of those."""
    return MODEL_MARK in name or CREDENTIALS_MARK in name


def of_part(declared: str, path_pattern: str | None, model: str | None) -> str:
    """Return the name for a pattern of paths, a model, or a model under that pattern."""
    end = "" if path_pattern is None else PATH_MARK + _abridged(path_pattern, PATH_BYTES_MAX)
    if model is not None:
        end += MODEL_MARK + shown_model(model)
    return _abridged(declared, _PART_BYTES_MAX - len(end.encode())) + end


def shown_model(model: str) -> str:
    """Return the name under which a model is shown. A visitor may have chosen it, so an unusual name is hashed."""
    return _abridged(model, MODEL_BYTES_MAX) if _PLAIN_MODEL.fullmatch(model) else _digest(model)


def of_others(name: str) -> str:
    return _abridged(name, NAME_BYTES_MAX - len(OTHERS_MARK)) + OTHERS_MARK


def of_credentials(name: str, digest: bytes) -> str:
    return shortened(name, _PART_BYTES_MAX) + CREDENTIALS_MARK + digest[:DIGEST_CHARS].decode()


def of_scope(credentials_name: str, mark: str, digest: str) -> str:
    """Return the name for one route or bucket of these credentials, or the credentials' name if that is too long."""
    name = credentials_name + mark + digest[:DIGEST_CHARS]
    return name if shortened(name) == name else credentials_name


def prefixes_below(name: str) -> list[str]:
    """Return the prefixes of all names that shielded clients derive from this one."""
    marked = [name + mark for mark in (PATH_MARK, MODEL_MARK, ROUTE_MARK, BUCKET_MARK)]
    return [*marked, of_others(name), of_credentials(name, b"")]


def shortened(name: str, bytes_max: int = NAME_BYTES_MAX) -> str:
    return name.encode("utf-8", "replace")[:bytes_max].decode("utf-8", "ignore")


def _abridged(text: str, bytes_max: int) -> str:
    """Shorten a text so that it still differs from others with the same beginning."""
    if shortened(text, bytes_max) == text:
        return text
    digest = _digest(text)
    return shortened(text, bytes_max - len(digest)) + digest


def _digest(text: str) -> str:
    return "~" + hashlib.blake2b(text.encode("utf-8", "surrogatepass"), digest_size=DIGEST_CHARS // 2).hexdigest()

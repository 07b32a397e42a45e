"""Asks the workers about a cache or function that an operator has named (STATS in docs/dev/PROTOCOL.md)."""

from __future__ import annotations

import difflib
import json
from typing import Any, NamedTuple
from urllib.parse import unquote

from .._adapters.django import caches as _django_caches
from .._base import checks
from .._keys.keys import Names
from .._node.node import Node
from .explain import QUESTION_BYTES_MAX
from .figures import figures_of

NEAR = 3  # this many names are suggested for a misspelt one
TRIES = 8  # each try waits for PEER_TIMEOUT, and a worker's Python may be busy


class Known(NamedTuple):
    """Holds the merged answers of the workers about one name."""

    is_complete: bool  # true if every worker has answered
    versions: dict[str, bool]  # for each version of the cache ("" for none): whether it has `vary`
    near: list[str]  # other caches, with similar names
    renamed: list[str]  # the real name of the cache, if the name is an alias of Django's CACHES
    keys: list[str]  # the result of Django's key functions for the text as a key
    patterns: list[str]  # the result of Django's key functions for the text as a pattern
    functions: list[str]  # the prefixes of the functions of this name, in hex
    names: list[str]  # the names of all caches and functions
    is_without_pages: bool  # the cache is one of Django's CACHES, but its `clear` leaves results and pages

    def why_not(self, name: str) -> str:
        """Return the error message for a cache, or a version of it, that no worker has."""
        if self.versions:
            having = " or ".join(
                f"--cache-version {version}" if version else "no --cache-version" for version in self.versions
            )
            return f"the workers have another version of the cache {checks.shown(name)}: give {having}"
        if self.renamed:
            return f"no cache {checks.shown(name)}; that one of Django's CACHES is named {self.renamed[0]}"
        return f"no cache {checks.shown(name)}" + (f"; there is {', '.join(self.near)}" if self.near else "")


def ask(node: Node, name: str, text: str) -> Known:
    """Ask all workers about `name`, and merge their answers.

    `text` is a key or a pattern as the operator typed it.
    """
    question = f"cache {json.dumps([name, text])}"
    if len(question) > QUESTION_BYTES_MAX:
        question = f"cache {json.dumps([name, None])}"
    owners = {member.address for member in node.native.members() if member.owns and not member.self}
    said: dict[str, bytes] = {}
    for _ in range(TRIES if len(question) <= QUESTION_BYTES_MAX else 0):
        said |= {address: reply for address, reply in node.native.inquire(question, b"", True)[1:] if reply}
        if owners <= said.keys():
            break
    answers = [json.loads(reply) for reply in said.values()]

    def union(field: str) -> list[str]:
        return sorted({item for found in answers for item in found.get(field, ())})

    versions = {version: varies for found in answers for version, varies in found["versions"].items()}
    return Known(
        bool(owners) and owners <= said.keys(),
        versions,
        union("near")[:NEAR],
        union("renamed"),
        union("keys"),
        union("patterns"),
        union("functions"),
        union("names"),
        any(found.get("is_without_pages") for found in answers),
    )


def answer(node: Node, question: str) -> bytes:
    name, text = json.loads(question)
    backends = {alias: backend for alias, backend in _django_caches.backends().items() if backend._cache._node is node}
    named = [backend for backend in backends.values() if backend._cache.name == name]
    spelling = named if text else []
    caches = [(*_name_and_version(names), names.vary is not None) for names in figures_of(node).all_names()]
    found: dict[str, Any] = {
        "versions": {version: varies for cache, version, varies in caches if cache == name},
        "near": difflib.get_close_matches(name, {cache for cache, _, _ in caches}, NEAR, 0.5),
        "renamed": [backends[name]._cache.name] if name in backends else [],
        "keys": [str(backend.make_key(text)) for backend in spelling],
        "patterns": [backend._pattern(text, None) for backend in spelling],
        "functions": [
            prefix.hex()
            for prefix, function in node.registry.by_prefix().items()
            if name in (function.name, ".".join(function.origin))
        ],
        "names": [*{cache for cache, _, _ in caches}, *node.registry.names()],
        "is_without_pages": bool(named) and not any(backend._has_pages for backend in named),
    }
    return json.dumps(found).encode()


def _name_and_version(names: Names) -> tuple[str, str]:
    name, _, version = names.prefix.removeprefix(b"(").partition(b"(")
    return unquote(name), unquote(version.removesuffix(b")"))

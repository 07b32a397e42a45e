"""Turns a typed `CACHE=KEY` into stored keys while no worker runs.

No worker can say how the cache is declared. So the stored keys are searched for the cache's versions, for whether it
has copies, and for whether it varies.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain
from urllib.parse import unquote

from .._cache.listing import pages
from .._keys.keys import READABLE_BYTES, Key, Names
from .._monitoring.typed_keys import Unknown
from .._node.node import Node


def keys_of(node: Node, words: Sequence[str]) -> Iterator[Key]:
    """Yield each stored key that the typed words may stand for."""
    cache, _, raw = words[0].partition("=")
    if not cache or not raw:
        raise Unknown("only a running worker can make the key of a call: delete it from a script, or give CACHE=KEY")
    raw = " ".join([raw, *words[1:]])
    for copies in True, False:
        start = Names(cache, copies=copies).prefix + b"("
        versions = {unquote(key[len(start) :].partition(b")")[0]) for key in _starting_with(node, start)}
        for version in None, *sorted(versions):
            yield Names(cache, version, copies=copies).key(raw)
            variant = Names(cache, version, lambda: None, copies).key(raw)
            if any(_starting_with(node, variant.removesuffix(b"n)")[:READABLE_BYTES])):
                yield variant


def _starting_with(node: Node, prefix: bytes) -> Iterator[bytes]:
    """Yield the keys in this process's store that start with the prefix."""
    return chain.from_iterable(pages.read(node, pages.HERE, pages.ListRequest(prefix, None, owned_only=False)))

"""The keys and tags by which the stored responses of a path or an origin are invalidated.

Each cache has a *generation* for each path: a random text that is part of the keys of that path's responses. Deleting
it disowns them, and also the fetches that are running. All generations of an origin have one tag, in whichever cache.
Paths have no tags, because 65,536 invalidated tags cost other caches their values.

One generation for all caches, or for both spellings of a path, would need no directory. But the stored responses of
earlier releases hang on these keys, and the writes of the last release must reach ours during an upgrade.
"""

from __future__ import annotations

import functools
import itertools
from collections.abc import Collection, Set
from typing import NamedTuple

from ..._adapters.http.urls import Target, split_url, target_of
from ..._base import checks
from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected
from ..._cache import asking
from ..._keys.keys import FullTag, Names, without_versions
from ..._native import ClosedError, Error, LoadTimeout, path_spellings
from ..._node.node import Node
from ..._node.writes import DELETE, Change, HastyChange, new_tuple
from . import directory
from .callers import TimedCaller

DEFAULT_CACHE = "upstreams"
NAME = b"peerage.http"  # it stands where a function's name stands in its keys


class Paths(NamedTuple):
    """The paths that one request invalidates. Each also stands for its spelling with or without a final slash."""

    named: Set[Target]  # the paths that the request or its response names
    implied: Set[Target] = frozenset()  # the other addresses of those paths
    child: Target | None = None  # the paths above this named one are implied too

    def spellings(self) -> set[tuple[str, str]]:
        """Return the origin and the path of each target, with and without a final slash."""
        return {
            (target.origin, path)
            for target in (*self.named, *self.implied)
            for path in path_spellings(target.path, directory.ALL_SHAPES, target == self.child)
        }

    def implying_origins(self) -> set[str]:
        """Return the origins that have an implied path."""
        origins = {target.origin for target in self.implied}
        return origins if self.child is None or self.child.path == "/" else origins | {self.child.origin}


def cache_of(names: Names) -> bytes:
    """Return one name for all versions of a cache, so that a write during a deploy reaches both."""
    return without_versions(names.prefix)


def key_of(cache: bytes, target: Target) -> bytes:
    return b"%s:%s:g%s" % (cache, NAME, target.digest())


@functools.lru_cache(directory.ORIGINS_REMEMBERED)
def tag_of(origin: str) -> FullTag:
    return FullTag(directory.NAMES.tag(Target(origin, "").digest().decode()), "latin-1")


async def delete(caller: TimedCaller, caches: Collection[bytes], paths: Paths) -> None:
    """Invalidate paths in all caches. `caches` are those of the caller's own client.

    The first write that implies paths of an origin records that in the origin's list. Until then, a reader may have
    adopted a response of 0.13.0, so that write deletes once more. After a LoadTimeout, call this function again.
    """
    deletion, unnoted = await _deletion_of(caller, caches, paths)
    await caller.change(deletion)
    if not unnoted or not (origins := unnoted & paths.implying_origins()):
        return
    try:
        for origin in origins:
            await _note_change(caller, origin)
        await caller.change((await _deletion_of(caller, caches, paths))[0])
    except expected(LoadTimeout):
        raise
    except expected(Error):
        return


async def _deletion_of(caller: TimedCaller, caches: Collection[bytes], paths: Paths) -> tuple[Change, set[str]]:
    """Return the change that invalidates these paths, and their origins for which `_note_change` is still due.

    In `caches`, the named paths are deleted even if they are not listed, because the generations that 0.13.0 has
    stored are in no list.
    """
    named, implied, child = paths
    found = set(itertools.product(caches, named))
    lists: dict[str, directory.Shapes] = {}
    unnoted = set()
    for target in *named, *implied:
        origin = target.origin
        if origin not in lists:
            listed, lists[origin] = await _shapes_of(caller, origin, caches)
            if not listed.get(directory.CHANGED, 0) & directory.bit_of(origin):
                unnoted.add(origin)
        for cache, shapes in lists[origin].items():
            if cache != directory.CHANGED:
                for path in path_spellings(target.path, shapes, target == child):
                    found.add((cache, new_tuple(Target, (origin, path))))
    places = [(key_of(cache, target), b"") for cache, target in found]
    return new_tuple(HastyChange, (DELETE, places, [], 0)), unnoted


async def _shapes_of(
    caller: TimedCaller, origin: str, caches: Collection[bytes]
) -> tuple[directory.Shapes, directory.Shapes]:
    """Return an origin's list, and the shapes to delete in each cache.

    All shapes are deleted if the list can't be read, or may be outdated, as one from Redis may.
    """
    try:
        listed, seen = await directory.read(caller, origin)
    except expected(ClosedError):
        raise
    except expected(Error):
        listed, seen = {}, directory.seen(caller.node, origin)
    else:
        if caller.node.enabled:
            return listed, seen
    return listed, dict.fromkeys([*seen, *caches], directory.ALL_SHAPES)


async def _note_change(caller: TimedCaller, origin: str) -> None:
    """Record that an origin has had a write, so that its responses of 0.13.0 are no longer adopted."""
    await directory.enlist(caller, origin, directory.CHANGED, directory.bit_of(origin))


def dropped_by(url: object) -> Target:
    """Return the origin and the path that `drop` removes for a URL. For a whole origin, the path is empty."""
    if not isinstance(url, str):
        raise TypeError(f'url: a str such as "https://api.example.com/items", not {checks.kind(url)}')
    scheme, host, _, rest = split_url(url.strip())
    if scheme not in ("http", "https") or not host:  # the text is not shown, because it may have a key
        raise ValueError(
            'url: an origin such as "https://api.example.com", or a URL such as "https://example.com/items"'
        )
    origin, path = target_of(url.strip())
    if "*" in host or url.partition("?")[0].rstrip().endswith("/*"):
        raise ValueError("url: it can't have a wildcard; pass one path, or an origin without a path for all of them")
    return Target(origin, "" if rest in ("", "/") else path)


def drop(node: Node, target: Target) -> asking.Report:
    """Invalidate a target from `dropped_by` in all caches, and return a report of who has confirmed that."""
    run_to_end(_note_change(TimedCaller(node), target.origin))
    if not target.path:
        return asking.change(node, Change.mark(directory.NAMES.tag(tag_of(target.origin)))).report
    caches = {cache_of(Names(DEFAULT_CACHE)), *directory.seen(node, target.origin)} - {directory.CHANGED}
    deletion, _ = run_to_end(_deletion_of(TimedCaller(node), caches, Paths({target})))
    return asking.change(node, deletion).report

"""The keys and tags by which the stored responses of a path or an origin are invalidated.

Each path has a *generation*: a random text in the keys of that path's responses, in all caches. Deleting it invalidates
those responses, and also the running fetches. Its key is in the default cache, so any writer can compute that key.

A generation has a tag for the root, and one for each of the first folders of its path. Folders share tags by a hash,
because 65,536 invalidated tags would make other caches lose their values. A generation of 0.14.0 has only the *former
tag* of its origin, so dropping any folder invalidates all such generations of that origin.
"""

from __future__ import annotations

import functools
from collections.abc import Collection, Set
from typing import NamedTuple

from ..._adapters.http.urls import Target, split_url, target_of
from ..._base import checks
from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected, ignoring
from ..._cache import asking
from ..._cache.integration_api import is_ready
from ..._native import ClosedError, Error, generation_tags, has_former_release, path_spellings, target_key
from ..._node.node import Node
from ..._node.writes import DELETE, Change, HastyChange, new_tuple
from . import directory
from .callers import TimedCaller
from .directory import start_of_keys

DEFAULT_CACHE = directory.DEFAULT.decode()


class Paths(NamedTuple):
    """The paths that one request invalidates. Each also stands for its spelling with or without a final slash."""

    named: Set[Target]  # the paths that the request or its response names
    implied: Set[Target] = frozenset()  # the other addresses of those paths
    child: Target | None = None  # one of the named paths, whose parent paths are implied too

    def spellings(self) -> set[tuple[str, str]]:
        """Return the origin and the path of each target, with and without a final slash."""
        return {
            (target.origin, path)
            for target in (*self.named, *self.implied)
            for path in path_spellings(target.path, target == self.child)
        }


def is_mixed(node: Node) -> bool:
    """Return whether the fleet may have a worker of 0.14.0. New generations then need the former tag too."""
    try:
        return not is_ready(node) or has_former_release(node.native)
    except expected(ClosedError):
        return False


@functools.lru_cache(directory.ORIGINS_REMEMBERED)
def former_tag(origin: str) -> bytes:
    return directory.NAMES.tag(target_key(b"", (origin, "")).decode())


async def delete(caller: TimedCaller, caches: Collection[bytes], paths: Paths) -> None:
    """Invalidate paths in all caches. `caches` are those of the caller's own client."""
    for change in await _changes_for(caller, caches, paths, is_changed=bool(paths.implied or paths.child)):
        await caller.change(change)


async def _changes_for(
    caller: TimedCaller, caches: Collection[bytes], paths: Paths, *, is_changed: bool
) -> list[Change]:
    """Return the changes that invalidate paths, also in the generations of earlier releases (directory.py).

    `is_changed` stops the migration of 0.13.0's responses, because their generations in other caches can't be found.
    """
    node = caller.node
    targets = paths.spellings()
    keys = {target_key(start_of_keys(cache), target) for cache in caches for target in paths.named}
    marks = []
    for origin in {origin for origin, _ in targets}:
        listed = {}
        with ignoring(Error):
            listed = await directory.read(caller, origin, is_changed=is_changed)
        seen = directory.seen(node, origin)
        if not seen:  # any cache may have generations of 0.14.0
            marks.append(Change.mark(former_tag(origin)))
        is_sure = listed and node.enabled and not is_mixed(node)  # a list from Redis may be outdated
        for cache in {directory.DEFAULT, *seen, *(() if is_sure else caches)} - {directory.CHANGED}:
            start = start_of_keys(cache)
            keys.update([target_key(start, target) for target in targets if target[0] == origin])
    return [new_tuple(HastyChange, (DELETE, [(key, b"") for key in keys], [], 0)), *marks]


def dropped_by(url: object) -> Target:
    """Return what `drop` removes for a URL. The path of a folder ends in "/*", and that of an origin is empty."""
    if not isinstance(url, str):
        raise TypeError(f'url: a str such as "https://api.example.com/items", not {checks.kind(url)}')
    scheme, host, _, rest = split_url(url.strip())
    if scheme not in ("http", "https") or not host:  # the text is not shown, because it may have a key
        raise ValueError(
            'url: an origin such as "https://api.example.com", or a URL such as "https://example.com/items"'
        )
    origin, path = target_of(url.strip())
    if "*" in host:
        raise ValueError('url: only its path can have a wildcard, as in "https://example.com/items/*"')
    if "*" in path:  # the folder above the star covers both of its meanings: wildcard and literal character
        path = path.partition("*")[0].rpartition("/")[0].rstrip("/") + "/*"
    return Target(origin, "" if rest in ("", "/") else path)


def drop(node: Node, target: Target) -> asking.Report:
    """Invalidate a target from `dropped_by` in all caches, and return a report of who has confirmed that."""
    caller = TimedCaller(node)
    if target.path and not target.path.endswith("/*"):
        changes = run_to_end(_changes_for(caller, (), Paths({target}), is_changed=True))
    else:
        run_to_end(directory.read(caller, target.origin, is_changed=True))
        former = former_tag(target.origin)
        tags = generation_tags(former, target.path.removesuffix("/*"), False).split(b",")
        changes = [Change.mark(former), Change.mark(tags[-1])]
    return asking.change(node, *changes).report

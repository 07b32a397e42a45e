"""`peerage clear NAME`: drops all results of a function, everything in a cache, or the HTTP responses of a URL."""

from __future__ import annotations

import argparse
import re
from typing import NamedTuple
from urllib.parse import unquote

from .._base import checks
from .._cache.asking import Report, change
from .._cache.functions.invalidation import drop_all
from .._cache.functions.version_lists import LISTS, Versions
from .._cache.listing import pages
from .._keys.keys import MANY_END, Names, without_versions
from .._monitoring import known
from .._monitoring.diagnosis import internal
from .._monitoring.diagnosis.rows import OTHER_ORIGINS, is_origin
from .._monitoring.typed_keys import Unknown
from .._node.node import Node
from .._node.writes import Change
from .patterns import is_of_django

NAMES_MAX = 100  # an error message lists at most this many known names
DELETED = {  # describes what was deleted, for each kind that `clear` returns
    "function": "all results",
    "cache": "all results, sessions and other set values",
    "origin": "all responses",
    "folder": "all responses",
    "path": "the responses of this path",
}
DJANGO_RESULTS = Names("django.results").prefix

# Matches the start of a stored key: the cache, and the function if the key belongs to a result.
_START = re.compile(rb"([^:=/\0]+)(?::([^:=/]+):|[=/])")


class Meanings(NamedTuple):
    """The key prefixes of the functions and caches that have a given name, and all known names for an error message."""

    functions: set[bytes]
    caches: set[bytes]
    names: set[str]


def add_arguments(command: argparse.ArgumentParser) -> None:
    """Add the arguments of `peerage clear` to its parser."""
    command.add_argument("name", metavar="NAME", help="a function, such as shop.price, a cache, or a URL")
    command.add_argument(
        "--all",
        action="store_true",
        help="required for a cache, because its sessions and other set values are deleted too",
    )


def clear(node: Node, name: str, *, with_set_values: bool) -> tuple[str, Report]:
    """Delete all results of the function `name`, everything in the cache `name`, or the responses of that URL.

    Return a key of DELETED, and the report of the deletion. Raise Unknown, before anything is deleted, if the name is
    unknown or if it is a cache and `with_set_values` is false.
    """
    if is_origin(name.strip()) and name != OTHER_ORIGINS:
        from ..http._paths import generations

        target = generations.dropped_by(name)
        kind = "folder" if target.path.endswith("/*") else "path" if target.path else "origin"
        return kind, generations.drop(node, target)
    found = known.ask(node, name, "")
    meant = _meanings(node, name, found)
    if meant.caches and with_set_values:
        # Django's own `clear()` also drops cached pages. In doubt, drop them: they can be rendered again.
        if is_of_django(name) and not found.is_without_pages:
            meant.caches.add(DJANGO_RESULTS)
        return "cache", change(node, *map(Change.mark, sorted(meant.caches))).report
    if meant.functions:
        return "function", Report.merged(drop_all(node, Versions(node, prefix)) for prefix in sorted(meant.functions))
    if meant.caches:
        raise Unknown(
            f"{checks.shown(name)} is a cache, so its sessions and other set values would go too. Add --all to clear it"
        )
    names = sorted(meant.names - {LISTS, internal.PATHS})
    listed = ", ".join(names[:NAMES_MAX]) + (f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else "")
    raise Unknown(f"no function or cache {checks.shown(name)}; known: {listed or 'none'}")


def _meanings(node: Node, name: str, found: known.Known) -> Meanings:
    """Return the key prefixes for `name` that the workers have reported in `found`, or else those in stored keys.

    Stored keys show names that no worker can report: all workers are stopped, or only guests import the function.
    """
    caches = {
        Names(name, version or None, copies=copies).prefix for version in found.versions for copies in (True, False)
    }
    meant = Meanings(set(map(bytes.fromhex, found.functions)), caches, set(found.names))
    if meant.functions or meant.caches:
        return meant
    request = pages.ListRequest(b"", None, owned_only=False)
    starts = {
        start.groups()
        for source in pages.members(node)
        for page in pages.read(node, source, request)
        for start in map(_START.match, page)
        if start
    }
    for cache, function in starts:
        cache_name = _name_of(cache)
        function_name = _name_of(function or b"").removesuffix(MANY_END)
        meant.names.update(filter(None, (cache_name, function_name)))
        if cache_name == name:
            meant.caches.add(cache)
        if function and function_name == name:
            meant.functions.add(cache + b":" + function)
    return meant


def _name_of(part: bytes) -> str:
    """Return the name of a cache or function, given its part of a key."""
    return unquote(without_versions(part).removeprefix(b"("))

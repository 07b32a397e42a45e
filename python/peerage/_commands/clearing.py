"""`peerage clear NAME`: drops all results of a function, or everything in a cache."""

from __future__ import annotations

import argparse
import re
from typing import NamedTuple
from urllib.parse import unquote

from .. import checks
from .._changes import Change
from .._functions.invalidation import drop_all
from .._functions.versions import LISTS, Versions
from .._listing import known, pages
from ..asking import Report, change
from ..keys import MANY_END, Names, without_versions
from ..node import Node
from ..typed_keys import Unknown
from .patterns import is_of_django

NAMES_MAX = 100     # in an error
DJANGO_RESULTS = Names("django.results").prefix

_START = re.compile(rb"([^:=/\0]+)(?::([^:=/]+):|[=/])")


class Meanings(NamedTuple):
    """The prefixes that a name stands for, and all names that there are."""

    functions: set[bytes]
    caches: set[bytes]
    names: set[str]


def add_arguments(command: argparse.ArgumentParser) -> None:
    command.add_argument("name", metavar="NAME", help="a function, such as shop.price, or a cache")
    command.add_argument("--all", action="store_true",
                         help="needed for a cache: its sessions and other set values go too")  # fmt: skip


def clear(node: Node, name: str, *, with_set_values: bool) -> tuple[str, Report]:
    """Returns "function" or "cache", and the report. Raises Unknown before it changes anything."""
    found = known.ask(node, name, "")
    meant = _meanings(name, found)
    if not meant.functions and not meant.caches:
        _add_stored(node, name, meant)
    if meant.caches and with_set_values:
        if is_of_django(name) and not found.is_without_pages:       # as its `clear()` does. In doubt they run again
            meant.caches.add(DJANGO_RESULTS)
        return "cache", change(node, *map(Change.mark, sorted(meant.caches))).report
    if meant.functions:
        return "function", Report.merged(drop_all(node, Versions(node, prefix)) for prefix in sorted(meant.functions))
    if meant.caches:
        raise Unknown(
            f"{checks.shown(name)} is a cache, so its sessions and other set values would go too. Add --all to clear it"
        )
    names = sorted(meant.names - {LISTS})
    listed = ", ".join(names[:NAMES_MAX]) + (f" and {len(names) - NAMES_MAX} more" if len(names) > NAMES_MAX else "")
    raise Unknown(f"no function or cache {checks.shown(name)}; known: {listed or 'none'}")


def _meanings(name: str, found: known.Known) -> Meanings:
    caches = {
        Names(name, version or None, copies=copies).prefix for version in found.versions for copies in (True, False)
    }
    return Meanings(set(map(bytes.fromhex, found.functions)), caches, set(found.names))


def _add_stored(node: Node, name: str, meant: Meanings) -> None:
    """The keys tell what no worker can: all are stopped or of an older release, or only guests import the function."""
    request = pages.ListRequest(b"", None, owned_only=False)
    starts = {start.groups() for source in pages.members(node) for page in pages.read(node, source, request)
              for start in map(_START.match, page) if start}
    for cache, function in starts:
        cache_name, function_name = _name_of(cache), _name_of(function or b"").removesuffix(MANY_END)
        meant.names.update(filter(None, (cache_name, function_name)))
        if cache_name == name:
            meant.caches.add(cache)
        if function and function_name == name:
            meant.functions.add(cache + b":" + function)


def _name_of(part: bytes) -> str:
    return unquote(without_versions(part).removeprefix(b"("))

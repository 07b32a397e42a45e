"""Resolves the keys and patterns that an operator types, and lists or deletes the keys that they match."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from urllib.parse import unquote

from .._base import checks
from .._base.log_lines import printable
from .._cache import deletions as deletions
from .._cache.asking import change
from .._cache.cache import Cache
from .._cache.listing import pages
from .._cache.listing.glob import checked, escape
from .._cache.listing.search import KeySearch
from .._keys.keys import READABLE_BYTES, Key, Names
from .._monitoring import explain, known
from .._monitoring.typed_keys import Unknown
from .._node.node import Node
from .._peers.peers import Peers
from ..integrations._flask_keys import MARKERS, SEPARATOR
from . import usage_report
from .output import print_json, say

CACHELIB = "cachelib"  # the cache of Flask-Caching, whose keys are stored with a prefix


class _OfPlainKeys(bytes):
    """A pattern that matches only cachelib keys without a prefix. In a prefixed key it could match the prefix."""


def add_arguments(command: argparse.ArgumentParser, *, needs_pattern: bool) -> None:
    """Add the arguments of `peerage keys` or `peerage delete-pattern` to its parser."""
    command.add_argument("cache", metavar="CACHE", help="the name of the cache, as `peerage top` shows it")
    command.add_argument(
        "pattern",
        metavar="PATTERN",
        type=os.fsencode,
        nargs=None if needs_pattern else "?",
        default="*",
        help="such as 'user:*'",
    )
    command.add_argument("--cache-version", metavar="VERSION", help="the version, if the cache has one")
    command.add_argument("--channel", help="the channel, if the cache's methods were given one")


def _search(cache: Cache, pattern: str | bytes, channel: str | None) -> KeySearch:
    """Return a search for the pattern in all variants of the cache."""
    without = b""
    if isinstance(pattern, _OfPlainKeys):
        without = SEPARATOR.encode()
    return KeySearch(cache._node, cache._terms, pattern, channel, of_all_variants=True, without=without)


def _matches(caches: list[Cache], pattern: str | bytes, channel: str | None) -> Iterator[str]:
    """Yield the keys of the caches that match the pattern, as text."""
    found = (page for cache in caches for page in _search(cache, pattern, channel).find())
    return (key if isinstance(key, str) else key.decode("utf-8", "backslashreplace") for page in found for key in page)


def _resolve(peers: Peers, options: argparse.Namespace) -> tuple[list[Cache], list[str | bytes]]:
    """Return the caches and the stored patterns that the typed cache name and pattern stand for.

    Raise Unknown for an unknown cache, so that a misspelt name does not look like an empty cache.
    """
    version = options.cache_version or ""
    typed = checked(options.pattern).decode(errors="surrogateescape")
    found = known.ask(peers._node, options.cache, typed)
    vary = (lambda: None) if found.versions.get(version) else ()  # any function will do: a search covers all variants
    # An operator need not know whether the cache has copies, so both kinds are searched.
    caches = [peers.cache(options.cache, version=options.cache_version, vary=vary, copies=on) for on in (True, False)]

    def has(pattern: str | bytes) -> bool:
        return next(_matches(caches, pattern, options.channel), None) is not None

    if version not in found.versions and not has("*"):
        if found.is_complete:
            raise Unknown(found.why_not(options.cache))
        print(
            f"peerage: nothing is stored in a cache {checks.shown(options.cache)}, and the workers can't be asked "
            "whether there is one",
            file=sys.stderr,
        )
    if _has_prefixes(peers, options.cache, found):
        return caches, [_OfPlainKeys(options.pattern), _behind_prefixes(typed).encode(errors="surrogateescape")]
    if not is_of_django(options.cache) or has(options.pattern):
        return caches, [options.pattern]
    if not found.patterns:
        _refuse_untranslated(caches, typed, options.channel)
    return caches, [_only([pattern for pattern in found.patterns if has(pattern)]) or options.pattern]


def _has_prefixes(peers: Peers, cache: str, found: known.Known | None) -> bool:
    """Return whether the cache holds the prefixed keys of Flask-Caching, which may use a cache of any name."""
    if cache == CACHELIB:
        return True
    if is_of_django(cache) or not (found and found.versions and known.ask(peers._node, MARKERS, "").versions):
        return False
    return any(_matches([peers.cache(cache, copies=False)], f"*{SEPARATOR}*", None))


def _behind_prefixes(pattern: str) -> str:
    """Extend the pattern to match after any prefix, unless it already has a prefix as `peerage keys` prints it."""
    pattern = pattern.replace(printable(SEPARATOR), SEPARATOR)
    if SEPARATOR in pattern:
        return pattern
    return f"*{SEPARATOR}{pattern}"


def _prefixed_keys(peers: Peers, options: argparse.Namespace, found: known.Known | None = None) -> list[str]:
    """Return the stored Flask-Caching keys that the typed CACHE=KEY stands for, each as CACHE=KEY with its prefix."""
    cache, _, raw = " ".join([options.key, *options.arguments]).partition("=")
    if not raw or not _has_prefixes(peers, cache, found):
        return []
    printed = printable(SEPARATOR)
    pattern = _behind_prefixes(printed.join(map(escape, raw.split(printed))))
    return [f"{cache}={key}" for key in _matches([peers.cache(cache, copies=False)], pattern, options.channel)]


def is_of_django(cache: str) -> bool:
    """Return whether this is the name of a cache that belongs to the Django backend."""
    return cache.partition(".")[0] == "django"


def _refuse_untranslated(caches: list[Cache], pattern: str, channel: str | None) -> None:
    """Raise Unknown if the pattern matches only after Django's default key prefix and version.

    This check applies when no worker can run the application's key function on the pattern.
    """
    if key := next(_matches(caches, f"*:*:{pattern}", channel), None):
        raise Unknown(f"no key has that name, but there is {checks.shown(key)}: give keys with their prefix")


def _only(meanings: Sequence[str]) -> str | None:
    """Return the only item, or None if there is none. Raise Unknown if the typed key is ambiguous."""
    if len(meanings) > 1:
        raise Unknown(f"several of Django's CACHES have such a key: give {' or '.join(meanings)}")
    return meanings[0] if meanings else None


def find(peers: Peers, options: argparse.Namespace) -> list[explain.Place]:
    """Locate each stored key that the typed words may stand for, the most likely one first.

    A Django key may be typed as the application writes it, or as it is stored. If no worker has a value under either
    name, both are returned, because Redis may have one.
    """
    words = [options.key, *options.arguments]
    cache, _, raw = " ".join(words).partition("=")
    found = None
    if "=" in options.key:
        found = known.ask(peers._node, cache, raw)
    if found and found.renamed and not found.versions:
        raise Unknown(found.why_not(cache))
    typed = explain.find(peers._node, words, options.channel)
    if prefixed := [explain.find(peers._node, [key], options.channel) for key in _prefixed_keys(peers, options, found)]:
        return [*prefixed, typed]
    if not found or _has_value(typed):
        return [typed]
    spelt = {key: explain.find(peers._node, [f"{cache}={key}"], options.channel) for key in found.keys if key != raw}
    meant = _only([key for key, place in spelt.items() if _has_value(place)])
    if meant:
        return [spelt[meant]]
    return [typed, *spelt.values()][: 2 if len(spelt) == 1 else 1]


def _has_value(place: explain.Place) -> bool:
    return any(worker.has for worker in place.workers)


def list_keys(peers: Peers, options: argparse.Namespace) -> None:
    """Print the matching keys. Unless a pattern has selected some, also say where the cache's results are shown."""
    caches, patterns = _resolve(peers, options)
    keys: Iterable[str] = (key for pattern in patterns for key in _matches(caches, pattern, options.channel))
    if len(patterns) > 1:
        keys = dict.fromkeys(keys)
    has_listed_keys = _print_keys(keys, as_json=options.json)
    if options.pattern == b"*" or not has_listed_keys:
        usage_report.point_to_results(peers._node, options.cache, has_listed_keys=has_listed_keys)


def _print_keys(keys: Iterable[str], *, as_json: bool) -> bool:
    """Print the keys on standard output, and return whether there were any."""
    if as_json:
        print_json({"keys": (listed := sorted(set(keys)))})
        return bool(listed)
    has_keys = False
    with contextlib.suppress(BrokenPipeError):  # the reader may stop early, as `head` does
        for key in keys:
            has_keys = True
            say(key)
    return has_keys


def delete_keys(peers: Peers, options: argparse.Namespace) -> None:
    """Delete the keys that match and print their number, for `peerage delete-pattern`."""
    caches, patterns = _resolve(peers, options)
    count = sum(sum(_search(cache, pattern, options.channel).delete()) for pattern in patterns for cache in caches)
    print(json.dumps({"deleted": count}) if options.json else f"{count} {'key' if count == 1 else 'keys'} deleted")


def delete_stored(peers: Peers, options: argparse.Namespace) -> None:
    """Delete a key from the files of stopped workers, for `peerage delete`."""
    words = [options.key, *options.arguments]
    spellings = [words, *([key] for key in _prefixed_keys(peers, options))]
    keys = [key for spelling in spellings for key in _stored_keys(peers._node, spelling)]
    report = change(peers._node, *deletions.of_keys(keys, options.channel)).report
    cache, _, raw = " ".join(words).partition("=")
    if not report.existed and is_of_django(cache):
        _refuse_untranslated([peers.cache(cache, copies=False)], escape(raw), options.channel)
    if options.json:
        print_json({"key": " ".join(words), **report._asdict()})
    elif report.existed or any(key.varies for key in keys):
        say(f"{' '.join(words)}: deleted from this host's files")
    else:
        say(f"{' '.join(words)}: there was no value in this host's files")


def _stored_keys(node: Node, words: Sequence[str]) -> Iterator[Key]:
    """Yield each stored key that the typed `CACHE=KEY` may stand for, while no worker runs.

    No worker can say how the cache is declared. So the stored keys are searched for the cache's versions, for whether
    it has copies, and for whether it varies.
    """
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

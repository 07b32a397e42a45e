"""`peerage keys` and `peerage delete-pattern`, and `peerage delete` while no worker runs."""

from __future__ import annotations

import argparse
import contextlib
import json
import os

from ..asking import Report, change
from ..cache import Cache
from ..keys import deletion
from ..peers import Peers
from . import stored


def add_arguments(command: argparse.ArgumentParser, *, needs_pattern: bool) -> None:
    command.add_argument("cache", metavar="CACHE", help="its name, as `peerage top` shows it")
    command.add_argument("pattern", metavar="PATTERN", type=os.fsencode, nargs=None if needs_pattern else "?",
                         default="*", help="such as 'user:*'")  # fmt: skip
    command.add_argument("--cache-version", metavar="VERSION", help="the version, if the cache has one")
    command.add_argument("--channel", help="the channel, if the cache's methods were given one")


def _caches(peers: Peers, options: argparse.Namespace) -> list[Cache]:
    """An operator need not know whether the cache has copies."""
    return [peers.cache(options.cache, version=options.cache_version, copies=copies) for copies in (True, False)]


def list_keys(peers: Peers, options: argparse.Namespace) -> None:
    keys = (key.decode("utf-8", "backslashreplace") for cache in _caches(peers, options)
            for key in cache.iter_keys(options.pattern, channel=options.channel))  # fmt: skip
    if options.json:
        print(json.dumps({"keys": sorted(set(keys))}, indent=2))
        return
    with contextlib.suppress(BrokenPipeError):      # as with `| head`
        for key in keys:
            print(key if key.isprintable() else repr(key)[1:-1])        # visitors may choose keys


def delete_keys(peers: Peers, options: argparse.Namespace) -> None:
    count = sum(cache.delete_pattern(options.pattern, channel=options.channel) for cache in _caches(peers, options))
    print(json.dumps({"deleted": count}) if options.json else f"{count} {'key' if count == 1 else 'keys'} deleted")


def delete_stored(peers: Peers, options: argparse.Namespace) -> None:
    words = [options.key, *options.arguments]
    keys = list(stored.keys_of(peers._node, words))
    report = Report.merged(change(peers._node, *deletion(key, options.channel)) for key in keys)
    if options.json:
        print(json.dumps({"key": " ".join(words), **report._asdict()}, indent=2))
    elif report.existed or any(key.varies for key in keys):
        print(f"{' '.join(words)}: deleted from this host's snapshots")
    else:
        print(f"{' '.join(words)}: there was no value in this host's snapshots")

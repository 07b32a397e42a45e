"""Translates between the paths of our classes in stored data and their paths in this package.

Pickles, encoded exceptions, packed objects and keys name a class by its module, and those modules have moved after
0.12.0. Readers look each old path up in one table. Our own formats and keys still write the old path, so results stay
hits, and an invalidation reaches what any release has stored.

A pickle needs a path that can be imported. So an exported class has the module `peerage`, and a private one has its
present module. If that module moves, the class needs a row here, and `portable` lets the previous release read the new
pickles.
"""

from __future__ import annotations

import copyreg
import functools
from collections.abc import Callable
from typing import Any, TypeVar, cast

Named = TypeVar("Named", bound=Callable[..., Any])

PACKAGE = "peerage"
# Each row has the module that stored data names, the module that defines the names today, and those names. A `*` stands
# for a file that has kept its name. If a name has several rows, we write the path of the last one.
MOVES = (
    ("peerage.asking", PACKAGE, "Report"),
    ("peerage.bus", PACKAGE, "Bus LostError Subscription"),
    ("peerage.cache", PACKAGE, "Cache"),
    ("peerage.counters", PACKAGE, "Counter Taken"),
    ("peerage.default", PACKAGE, "bus cache configure counter cron every get_peers invalidate_tables lease once"),
    ("peerage.default", PACKAGE, "owned presence throttle"),
    ("peerage.errors", PACKAGE, "RemoteLoadError RemoteTraceback"),
    ("peerage.explain", PACKAGE, "Place"),
    ("peerage.functions", PACKAGE, "CacheInfo"),
    ("peerage.keys", PACKAGE, "Key"),
    ("peerage.leases.lease", PACKAGE, "Held Lease LeaseLost LeaseTimeout"),
    ("peerage.leases.once", PACKAGE, "Once"),
    ("peerage.options", PACKAGE, "Options"),
    ("peerage.owned._upstream.target", PACKAGE, "Tls"),
    ("peerage.owned._upstream.upstreams", PACKAGE, "Upstream"),
    ("peerage.owned.owned", PACKAGE, "Owned"),
    ("peerage.peers", PACKAGE, "Member Peers"),
    ("peerage.presence", PACKAGE, "Here Holder Presence"),
    ("peerage.terms", PACKAGE, "Loaded"),
    ("peerage.throttles._throttle", PACKAGE, "Throttle"),
    ("peerage.throttles._turn", PACKAGE, "Turn"),
    ("peerage._functions.bypass", PACKAGE, "bypass"),
    ("peerage._errors.*", "peerage._adapters.http.*", "_blank _parts_of"),
    ("peerage._exceptions.*", "peerage._adapters.http.*", "_blank _parts_of"),
    ("peerage._values.columns", "peerage._databases.rows.columns", "CachedMapping CachedRow"),
    ("peerage._returned.columns", "peerage._databases.rows.columns", "CachedMapping CachedRow"),
    ("peerage._returned.completion", "peerage._databases.rows.completion", "load_stored"),
    ("peerage._cache.rows.completion", "peerage._databases.rows.completion", "load_stored"),  # 0.14.0 finds no other
    ("peerage._cache.explain", "peerage._monitoring.explain", "Worker"),
    ("peerage.explain", "peerage._monitoring.explain", "Worker"),
    ("peerage._node.diagnosis.upstreams", "peerage._monitoring.diagnosis.upstreams", "NamedUpstream"),
    ("peerage.http._failures", "peerage.http._caching.shared_failures", "FetchError"),
    ("peerage.keys", "peerage._keys.keys", "Names"),
    ("peerage.leases.arbiter", "peerage._coordination.leases.arbiter", "RefusedError"),
    ("peerage.leases.leases", "peerage._coordination.leases.leases", "Leases"),
    ("peerage.node", "peerage._node.node", "Node"),
)
_PRESENT = {(old, name): new for old, new, names in MOVES for name in names.split()}
_STORED = {(new, name): old for (old, name), new in _PRESENT.items()}
_NAMES = {name for _, name in _PRESENT}


def exported(named: Named) -> Named:
    """Give a class or function the module `peerage`, so that its pickles don't depend on the file that defines it."""
    named.__module__ = PACKAGE
    return named


def present_module(module: str, name: str) -> str:
    """Return the module that has a name now, given the module that stored data names."""
    return _look_up(_PRESENT, module, name) if name in _NAMES else module


def stored_module(named: Any) -> str:
    """Return the module by which keys and our own formats name a class or function."""
    module: str = named.__module__
    outermost = getattr(named, "__qualname__", "").partition(".")[0]
    return _look_up(_STORED, module, outermost) if outermost in _NAMES else module


def _look_up(table: dict[tuple[str, str], str], module: str, name: str) -> str:
    folder, _, file = str(module).rpartition(".")
    found = table.get((module, name)) or table.get((f"{folder}.*", name))
    return found.replace("*", file) if found else module


def present_path(path: str) -> str:
    """Return where a class or function is now, given its old path as `module:name`."""
    module, _, name = path.partition(":")
    return f"{present_module(module, name)}:{name}"


present_path.__module__ = "peerage.shapes"  # each release since 0.13.0 has it there


def portable(named: Named) -> Named:
    """Make the pickles of a moved function or named tuple look its path up in the `MOVES` of the reading release."""
    stand_in: Any = _Portable(named)
    if not isinstance(named, type):
        return cast("Named", stand_in)
    copyreg.pickle(named, lambda record: (stand_in, tuple(record)))
    return cast("Named", named)


class _Portable:
    """Calls a class or function, and is pickled as `pkgutil.resolve_name(present_path(its stored path))`."""

    def __init__(self, named: Callable[..., Any]) -> None:
        functools.update_wrapper(self, named, updated=())
        self._named = named

    def __call__(self, *args: object) -> Any:
        return self._named(*args)

    def __reduce__(self) -> tuple[Any, ...]:
        import pkgutil

        return pkgutil.resolve_name, (_StoredPath(f"{stored_module(self._named)}:{self._named.__name__}"),)


class _StoredPath(str):
    def __reduce__(self) -> tuple[Any, ...]:
        return present_path, (str(self),)

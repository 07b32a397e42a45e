"""Attaches the names of 12028b4 to today's modules and classes, so that these need not mention them."""

from __future__ import annotations

import functools
import importlib
import os
from collections.abc import Callable, Iterator, Mapping
from operator import attrgetter
from typing import Any, NamedTuple

from .. import default, health, keys, metrics, node
from .._native import MISS
from ..cache import Cache
from ..counters import Counter
from ..errors import RemoteLoadError, RemoteTraceback
from ..explain import Place
from ..functions import CacheInfo, Definition
from ..integrations.asgi import Lifespan
from ..peers import Member, Peers
from . import arguments, warn
from .renamed import STATISTICS

Function = Callable[..., Any]


def install() -> None:
    importlib.import_module("peerage").__path__.append(os.path.join(os.path.dirname(__file__), "modules"))
    _forward_module_names()
    _forward_attributes()
    _wrap(Cache, "cached", arguments.cached)
    _wrap(Definition, "_dress", _dress)
    _wrap(Definition, "cache_info", _cache_info)
    _wrap(Lifespan, "__init__", _init_lifespan)
    _wrap(Peers, "cache", _cache)
    _wrap(Peers, "explain", _explain)
    _wrap(Peers, "stats", _stats)
    _wrap(RemoteLoadError, "__init__", _init_remote_load_error)
    _wrap(health, "health", _health)
    _wrap(metrics, "families", _families)
    Peers.enabled = vars(Peers)["enabled"].setter(_set_enabled)  # type: ignore[method-assign]


def _forward_module_names() -> None:
    limits = {name: (getattr(keys, name), f"peerage.keys.{name}") for name in ("KEY_BYTES_MAX", "CHANNEL_BYTES_MAX")}
    loop_error = arguments.LoopError, "TypeError"
    explanation, tally = (Place, "peerage.Place"), (Counter, "peerage.Counter")
    _forward_names("peerage", Explanation=explanation, LoopError=loop_error, Tally=tally,
                   tallies=(importlib.import_module("peerage.counters"), "peerage.counters"))
    _forward_names("peerage.cache", **limits)
    _forward_names("peerage.counters", Tally=tally)
    _forward_names("peerage.errors", LoopError=loop_error)
    _forward_names("peerage.metrics", Sample=(Sample, "Family"), samples=(_samples, "families"))
    _forward_names("peerage.peers", Explanation=explanation, close_all=(node.close_all, "peerage.node.close_all"))
    # The function peerage.cache hides the module of that name.
    vars(default.cache).update({name: value for name, (value, _) in limits.items()}, Cache=Cache,
                               Report=importlib.import_module("peerage").Report)


def _forward_attributes() -> None:
    attributes: list[tuple[type, str, str, Function]] = [
        (Cache, "peers", "the Peers that made it", attrgetter("_peers")),
        (CacheInfo, "heir", "backup", attrgetter("backup")),
        (CacheInfo, "registered", "at_owner= of the decorator", attrgetter("_at_owner")),
        (Counter, "peers", "the Peers that made it", attrgetter("_peers")),
        (Member, "live", "members(), which lists only live ones", lambda member: True),
        (Member, "warming", "joining", attrgetter("joining")),
        (Peers, "tally", "counter", lambda peers: functools.partial(_tally, peers)),
        (Place, "heir", "workers", lambda place: _address_of(place, "backup")),
        (Place, "local", "workers", _local_hit),
        (Place, "owned_here", "Peers.owner", lambda place: _address_of(place, "owner") in (None, place._peers.address)),
        (Place, "owner", "workers", lambda place: _address_of(place, "owner")),
        (Place, "ranks", "the command `peerage owner`", _ranks),
        (Place, "registered", "at_owner= of the decorator",
         lambda place: getattr(_definition(place), "at_owner", False)),
        (RemoteLoadError, "remote_traceback", "__cause__", lambda error: str(error.__cause__ or "").removeprefix("\n")),
    ]
    for cls, name, successor, read in attributes:
        setattr(cls, name, _Attribute(f"{cls.__name__}.{name}", successor, read))


# -- ways to attach a name ----------------------------------------------------------------------------


class _Attribute:
    """Warns when it is read. Unlike a property, it yields to an attribute that a subclass sets."""

    def __init__(self, name: str, successor: str, read: Function) -> None:
        self._name, self._successor, self._read = name, successor, read

    def __get__(self, instance: Any, owner: type | None = None) -> Any:
        if instance is None:
            return self
        warn(self._name, f"use {self._successor}")
        return self._read(instance)


def _forward_names(module: str, **names: tuple[Any, str]) -> None:
    """Each name has its value, and what to use instead."""

    def find(name: str) -> Any:
        if name not in names:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        value, successor = names[name]
        warn(f"{module}.{name}", f"use {successor}")
        return value

    vars(importlib.import_module(module))["__getattr__"] = find


def _wrap(owner: Any, name: str, wrapper: Function) -> None:
    """Route a function's calls through `wrapper`, which gets the function as its first argument."""
    present = getattr(owner, name)
    setattr(owner, name, functools.wraps(present)(lambda *args, **kwargs: wrapper(present, *args, **kwargs)))


@functools.cache
def _with_attributes(record: Any) -> Any:
    """A subclass of a named tuple that takes attributes. It prints, compares and pickles as the tuple does."""
    return type(record.__name__, (record,), {"__reduce_ex__": lambda self, protocol: (record, tuple(self))})


# -- Peers and what it makes --------------------------------------------------------------------------


def _cache(present: Function, peers: Peers, /, *args: Any, **kwargs: Any) -> Any:
    cache = present(peers, *args, **kwargs)
    cache._peers = peers
    return cache


def _tally(peers: Peers, name: str, *, window: float = 60.0) -> Counter:
    counter = peers.counter(name, window=window)
    vars(counter)["_peers"] = peers
    return counter


def _set_enabled(peers: Peers, enabled: bool) -> None:
    warn("assigning Peers.enabled", "use configure")
    if bool(enabled) != peers.enabled:
        peers.configure(**peers._node.settings | {"enable_peers": bool(enabled)})


def _dress(present: Function, definition: Any) -> None:
    present(definition)
    definition.cached.counts = _Counts(definition)


class _Counts(Mapping[str, int]):
    """`function.counts`: a view of `cache_info()`."""

    NAMES = ("local", "owner", "heir", "redis", "load", "error")

    def __init__(self, definition: Definition) -> None:
        self._definition = definition

    def __getitem__(self, name: str) -> int:
        warn("function.counts", "use cache_info()")
        return int(dict(zip(self.NAMES, self._definition.cache_info()[:6], strict=True))[name])

    def __iter__(self) -> Iterator[str]:
        return iter(self.NAMES)

    def __len__(self) -> int:
        return len(self.NAMES)


def _cache_info(present: Function, definition: Definition) -> Any:
    counts = _with_attributes(CacheInfo)._make(present(definition))
    counts._at_owner = definition.at_owner
    return counts


def _init_lifespan(present: Function, lifespan: Any, app: Any, peers: Peers | None = None) -> None:
    present(lifespan, app)
    if peers is not None:
        warn("Lifespan(app, peers)", "Lifespan(app) starts every Peers")
        lifespan.peers = peers


def _init_remote_load_error(
    present: Function, error: RemoteLoadError, text: str, type_name: str = "", remote_traceback: str = ""
) -> None:
    present(error, text, type_name)
    if remote_traceback:
        warn("remote_traceback=", "use raise ... from")
        error.__cause__ = RemoteTraceback(remote_traceback)


# -- Explanation --------------------------------------------------------------------------------------


def _explain(present: Function, peers: Peers, /, *args: Any, **kwargs: Any) -> Any:
    place = _with_attributes(Place)._make(present(peers, *args, **kwargs))
    place._peers = peers
    return place


def _address_of(place: Place, role: str) -> str | None:
    return next((worker.address for worker in place.workers if worker.role == role), None)


def _definition(place: Any) -> Any:
    return place._peers._node.registry.find(place.key)


def _local_hit(place: Any) -> Any:
    definition = _definition(place)
    hit = place._peers._node.native.peek(bytes(place.key), definition is not None and definition.terms.pickle)
    return None if hit is MISS else hit


def _ranks(place: Any) -> tuple[tuple[str, int], ...]:
    ranks = place._peers._node.native.owner(place.channel or bytes(place.key))
    return tuple((member.address, score) for member, score in ranks)


# -- statistics ---------------------------------------------------------------------------------------


def _stats(present: Function, peers: Peers) -> dict[str, Any]:
    stats: dict[str, Any] = present(peers)
    return stats | {old: stats[new] if new else 0 for old, new in STATISTICS.items()}


def _health(present: Function, peers: Peers) -> dict[str, Any]:
    answer: dict[str, Any] = present(peers)
    return answer | {"warming": answer["joining"]}


def _families(present: Function, peers: Peers) -> list[metrics.Family]:
    found = {family.metric: family for family in present(peers)}
    zeros = [(labels, 0.0) for labels, is_up in found["peerage_up"].samples if is_up]
    return [*found.values(), *(
        found[f"peerage_{new}"]._replace(metric=f"peerage_{old}", help=f"Deprecated name of peerage_{new}") if new
        else metrics.Family(f"peerage_{old}", "counter", "Deprecated, and always 0", zeros)
        for old, new in STATISTICS.items())]


class Sample(NamedTuple):
    name: str
    metric: str
    kind: str
    value: float

    @property
    def help(self) -> str:
        return self.name.replace("_", " ")


def _samples(peers: Peers) -> list[Sample]:
    numbers = peers.stats() | {"state": peers._node.native.state()}
    gauges = metrics.GAUGES | {"tally_keys"}
    return [
        Sample(name, f"peerage_{name}", "gauge" if name in gauges else "counter", float(value))
        for name, value in sorted(numbers.items())]

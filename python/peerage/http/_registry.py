"""Tells a hook what covers a request: the shield of the client that sends it, and the upstream that it goes to."""

from __future__ import annotations

import contextvars
import functools
import itertools
import threading
from collections.abc import Callable, Iterator
from typing import NamedTuple

from .._adapters.http.urls import origin_of, path_of
from .._base import between_tests
from .._base.interruptions import ignoring
from .._base.warn_once import warn_once
from .._cache.integration_api import is_ready
from .._monitoring.diagnosis import upstreams
from .._monitoring.diagnosis.upstreams import NamedUpstream
from .._native import Error
from .._node.node import Node
from ._dispatch import Cover
from ._shield_settings import Shield

HOSTS_REMEMBERED = 1024
UNNAMED_MIN = 20  # a worker logs a warning if it has not joined after this many lookups of other origins


class Scope:
    """One request of a shielded client, on its way through that client's transport to a hook.

    The transport may also send its own requests, as for a token. Only a request for the same path is the client's."""

    __slots__ = ("cover", "has_others", "is_reached", "target")

    cover: Cover
    target: str
    is_reached: bool  # a hook has seen the client's request
    has_others: bool  # a hook has seen a request for another path


class _Named(NamedTuple):
    cover: Cover
    record: NamedUpstream


scope: contextvars.ContextVar[Scope | None] = contextvars.ContextVar("peerage.http.scope", default=None)

before_naming: list[Callable[[str], None]] = []  # each gets an origin that is about to be named, and may refuse it

_named: dict[str, _Named] = {}  # by origin, which may have a wildcard
_nodes: set[Node] = set()  # the nodes of the named origins
_lock = threading.Lock()


def _find(scheme: str, host: str, port: int | None) -> _Named | None:
    """Return the upstream of a host: the one that names it, or else the one with the nearest wildcard."""
    labels = host.removesuffix(".").split(".")
    names = [".".join(labels), *(".".join(["*", *labels[start:]]) for start in range(1, len(labels)))]
    return next(filter(None, (_named.get(origin_of(scheme, name, port)) for name in names)), None)


_remembered: Callable[[str, str, int | None], _Named | None] = _find


def _forget_hosts() -> None:
    global _remembered, _nodes  # a new cache, so that no running lookup can put an outdated result into it
    _nodes = {named.cover.shields[0].stores[True].node for named in _named.values()}
    _remembered = functools.lru_cache(HOSTS_REMEMBERED)(_find)
    if any(node.settings.get("role") == "worker" and node.is_unstarted for node in _nodes):
        _remembered = functools.partial(_find_before_start, itertools.count(1))


def _find_before_start(lookups: Iterator[int], scheme: str, host: str, port: int | None) -> _Named | None:
    """Call `_find` in an unstarted worker, and warn if no covered request comes to start it. No monitor shows that."""
    global _remembered
    named = _find(scheme, host, port)
    if named is not None or next(lookups) == UNNAMED_MIN:
        _remembered = functools.lru_cache(HOSTS_REMEMBERED)(_find)
        if named is None and any(node.is_unstarted for node in _nodes):
            warn_once(
                "This worker has not joined the others, because it has called only other origins than those named to "
                f"peerage ({', '.join(list(_named))}). Check their scheme, host and port"
            )
    return named


def add(record: NamedUpstream, shield: Shield, quotas: dict[str, str]) -> None:
    for check in before_naming:
        check(record.origin)
    with _lock:
        if record.origin in _named:
            raise ValueError(
                f"{record.origin} is named already; pass all options to one call of upstream(), or close that first"
            )
        _named[record.origin] = _Named(Cover.of(shield), record)
        upstreams.named[record.origin] = record
        upstreams.quotas[record.origin] = quotas
        _forget_hosts()


def remove(record: NamedUpstream) -> None:
    with _lock:
        if upstreams.named.get(record.origin) is record:
            del _named[record.origin], upstreams.named[record.origin], upstreams.quotas[record.origin]
            _forget_hosts()


def is_idle() -> bool:
    """Return whether no request of this caller can be covered, wherever it goes."""
    return not _named and scope.get() is None


def may_cover(scheme: str, host: str, port: int | None) -> bool:
    """Return whether some request of this caller to a host is covered."""
    return scope.get() is not None or _remembered(scheme, host, port) is not None


def is_started() -> bool:
    """Return whether no request to a named origin would have to wait for the start of its node."""
    return all(map(is_ready, _nodes))


async def start_for(scheme: str, host: str, port: int | None) -> None:
    """Start the node of a host's upstream, if it has one."""
    if (named := _remembered(scheme, host, port)) is not None:
        with ignoring(Error, OSError):  # the request itself hits that error again
            await named.cover.shields[0].stores[True].start()


def cover_of(scheme: str, host: str, port: int | None, target: str) -> Cover | None:
    """Return what covers a request that is about to be sent, or None. `target` is its path and query."""
    named = _remembered(scheme, host, port)
    if named is not None:
        named.record.is_called = True
    current = scope.get()
    if current is None:
        return None if named is None else named.cover
    if current.target != target and path_of(current.target) != path_of(target):
        current.has_others = True
        return None if named is None else Cover.of(*named.cover.shields, held=current.cover.held)
    current.is_reached = True
    if named is None:
        return current.cover
    return Cover.of(*current.cover.shields, *named.cover.shields, held=current.cover.held)


def _forget_calls() -> None:
    for record in upstreams.named.copy().values():
        record.is_called = False


_forget_hosts()
between_tests.resets.append(_forget_calls)

"""Tests how far a connection to another node gets, and so finds out why that node refuses this process."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ... import _native
from ..._config import settings

UNREACHED, SHUT, MUTE, FOREIGN, OTHER_LABEL, OTHER_MODE, REFUSED, PROVEN, OTHER_RELEASE = range(9)
PROBE_MS = 4000  # enough for four round trips


class Seen(NamedTuple):
    """A member, as another one sees it."""

    address: str
    node_id: int
    started_ms: int
    state: int  # 0 alive, 1 suspect, 2 dead, 3 left
    joining: bool
    draining: bool
    observer: bool
    speaks_min: int
    speaks_max: int


class Probed(NamedTuple):
    stage: int
    error: int
    allowed: bool
    node_id: int
    ahead_ms: int
    seen: list[Seen] | None


def probe(given: Mapping[str, Any], address: str, *, timeout_ms: int = PROBE_MS, clock_ms: int = 0) -> Probed:
    """Connect to the node at `address`, and return how far that has got. `given` are checked settings."""
    stage, error, allowed, node_id, ahead_ms, seen = _native.probe(
        settings.show(given["secret"]), given.get("label", "default"), settings.NATIVE_ENCRYPTION[given["encryption"]],
        given.get("allow_cidr"), address, timeout_ms, clock_ms,
    )  # fmt: skip
    return Probed(stage, error, allowed, node_id, ahead_ms, None if seen is None else [Seen(*one) for one in seen])


def split_address(entry: str) -> tuple[str, int | None]:
    """Return the host and the port of an entry of PEERS. The port is None if the entry has none."""
    if entry.startswith("["):
        host, _, rest = entry[1:].partition("]")
        return host, int(rest[1:]) if rest else None
    if entry.count(":") > 1:
        return entry, None
    host, colon, port = entry.partition(":")
    return host, int(port) if colon else None


def join_address(host: str, port: int) -> str:
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

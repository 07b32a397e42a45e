"""Preserves the causes of pauses and open breakers across a reload, for the monitors.

The engine keeps a throttle's state (saved_throttles.py). But only the process that has called `pause` knows the place
of that call, and only one whose block has failed knows the exception's class. So each worker stores these as it leaves.

All workers of a reload write at once, and a write replaces its key's value. So each kind of cause has a key for each
shard of the names. If two workers write one key, a cause may be lost, but none is given to another name.
Visitors can block any number of models and credentials, so those never share a key with a blocked declared throttle.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from typing import Any

from .... import _native
from ...._base import greenlets
from ...._base.interruptions import ignoring
from ...throttle_names import is_of_visitor
from ...writes import SET, Item
from .._role import Role

Report = Mapping[str, Any]  # the report on one throttle in one process (_throttles/_reports.py)

PAUSE = b"pause"
FAILURE = b"failure"
FAILURE_KEPT_MS = 86_400_000  # a failure is kept for a day, because nobody knows when its breaker will close


def _key(kind: bytes, shard: int) -> bytes:
    return b"(peerage.throttles)=causes.1.%s.%02x" % (kind, shard)


KEYS = tuple(_key(kind, shard) for kind in (PAUSE, FAILURE) for shard in range(256))


def key_of(kind: bytes, name: str) -> bytes:
    """Return the key that stores this kind of cause for a throttle."""
    return _key(kind, _native.pause_shard_of(name.encode()))


def save(native: _native.Node, role: Role, read_reports: Callable[[], Iterable[Report]]) -> None:
    """Store what this worker knows of the blocked throttles. A guest skips this, so that its exit is not delayed."""
    if role.is_guest:
        return
    now_ms = _native.wall_ms()
    causes: dict[bytes, dict[str, tuple[str, int]]] = {}
    reports = [report for report in read_reports() if report["paused_seconds"] or report["breaker_open"]]
    reserved = {key_of(PAUSE, report["name"]) for report in reports if not is_of_visitor(report["name"])}
    for report in sorted(reports, key=lambda report: is_of_visitor(report["name"])):
        name = report["name"]
        if is_of_visitor(name) and key_of(PAUSE, name) in reserved:
            continue
        if report["paused_seconds"] and "pause_place" in report:
            until_ms = now_ms + round(1000 * report["pause_left_seconds"])
            causes.setdefault(key_of(PAUSE, name), {})[name] = report["pause_place"], until_ms
        if report["breaker_open"] and "failure" in report:
            failed_ms = now_ms - round(1000 * report["failure_ago_seconds"])
            causes.setdefault(key_of(FAILURE, name), {})[name] = report["failure"], failed_ms
    with ignoring(_native.Error):
        for key, by_name in causes.items():
            ttl_ms = max(FAILURE_KEPT_MS, *(at_ms - now_ms for _, at_ms in by_name.values()))
            item = Item(b"", *_native.encode(json.dumps(by_name).encode(), False), ttl_ms)
            greenlets.run_blocking(native.change, key, b"", SET, 0, item, True, True)


def read(values: Mapping[bytes, bytes], name: str) -> dict[str, Any]:
    """Return the saved causes of one throttle as the fields of a report. `values` has the keys that exist."""
    now_ms = _native.wall_ms()
    fields: dict[str, Any] = {}
    if pause := json.loads(values.get(key_of(PAUSE, name), b"{}")).get(name):
        fields |= {"pause_place": pause[0], "pause_left_seconds": (pause[1] - now_ms) / 1000}
    if failure := json.loads(values.get(key_of(FAILURE, name), b"{}")).get(name):
        fields |= {"failure": failure[0], "failure_ago_seconds": max(now_ms - failure[1], 0) / 1000}
    return fields

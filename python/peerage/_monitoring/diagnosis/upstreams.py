"""Records the origins that `peerage.http.upstream` has named in this process, for the monitors.

An origin that was named and never called is often misspelt, or is called by a library that has no hook.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Container


@dataclasses.dataclass
class NamedUpstream:
    """Describes one active call of `upstream`. `origin` may have a wildcard, as in "https://*.example.com".

    A function's argument may hold this record, so a new field would change that function's keys."""

    origin: str
    cache: str
    # The throttle's name, if the caller has passed one; others are named after their origin.
    throttle: str | None = None
    is_called: bool = False  # this process has made a request to the origin, or served one from the cache


named: dict[str, NamedUpstream] = {}  # by origin
quotas: dict[str, dict[str, str]] = {}  # by origin and pattern; "" is the origin's own quota


def naming(origin: str, names: Container[str]) -> str | None:
    """Return the name that covers an origin: the exact name, or else the longest matching wildcard name."""
    scheme, _, rest = origin.partition("://")
    labels = rest.split(".")
    wildcards = (f"{scheme}://*.{'.'.join(labels[at:])}" for at in range(1, len(labels)))
    return next((name for name in (origin, *wildcards) if name in names), None)


def rows() -> list[dict[str, object]]:
    """Return the record as plain values, in the order of the origins."""
    records = sorted(named.copy().items())
    return [dataclasses.asdict(record) | {"quotas": quotas.get(origin, {})} for origin, record in records]

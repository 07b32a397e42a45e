"""Parses the statistics that another node sends about itself."""

from __future__ import annotations

import struct


def read(said: bytes) -> tuple[str, dict[str, float]]:
    """Return the release and the statistics in a worker's STATS message (docs/dev/PROTOCOL.md)."""
    at = 1 + said[0]
    release = said[1:at].decode()
    numbers = {}
    while at < len(said):
        end = at + 1 + said[at]
        (numbers[said[at + 1 : end].decode()],) = struct.unpack_from(">d", said, end)
        at = end + 8
    return release, numbers


def numbers(said: bytes | None) -> dict[str, float]:
    """Return only the statistics. A worker that has not answered gives none."""
    return read(said)[1] if said else {}

"""Provides `metrics.samples` as release 12028b4 had it."""

from __future__ import annotations

from typing import NamedTuple

from ..help_texts import GAUGES
from ..peers import Peers


class Sample(NamedTuple):
    name: str
    metric: str
    kind: str
    value: float

    @property
    def help(self) -> str:
        return self.name.replace("_", " ")


def samples(peers: Peers) -> list[Sample]:
    numbers = peers.stats() | {"state": peers._node.native.state()}
    gauges = GAUGES | {"tally_keys"}
    return [
        Sample(name, f"peerage_{name}", "gauge" if name in gauges else "counter", float(value))
        for name, value in sorted(numbers.items())
    ]

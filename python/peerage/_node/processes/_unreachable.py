"""Describes the live members that a node's requests don't reach (native/shell/loop/reachability.h)."""

from __future__ import annotations

from typing import NamedTuple

from ... import _native
from ..told_stats import numbers

QUESTION = "unreachable"
METRIC = "peerage_unreachable"


class Cause(NamedTuple):
    """The likely reason why a member is unreachable. `label` is its name in the metrics."""

    label: str
    text: str
    fix: str


OPEN_TCP = "Open the range of PEER_PORT for TCP as well as UDP"
UNKNOWN = Cause("unknown", "the cause is unknown", "Search the logs of both workers")
CAUSES = {  # by `enum reach_fault`
    1: Cause("tcp_dropped", "a firewall probably drops TCP", OPEN_TCP),
    2: Cause("tcp_rejected", "a firewall probably rejects TCP, or that member has no room for connections", OPEN_TCP),
    3: Cause(
        "no_answer",
        "it accepts connections without answering, so it probably lacks file descriptors",
        "Check its limit of open files, and any proxy or firewall in between",
    ),
    4: Cause(
        "mtu",
        "only small packets arrive, so the MTU is probably wrong",
        "Lower the MTU of both hosts to that of the path between them, or let ICMP pass",
    ),
    5: Cause(
        "no_socket",
        "no connection can be opened, so the sender probably lacks file descriptors or a route",
        "Check the sender's limit of open files, its routes and its firewall",
    ),
}


class Unreachable(NamedTuple):
    """One member that requests don't reach."""

    address: str
    cause: Cause

    @property
    def finding(self) -> str:
        return (
            f"Requests to {self.address} keep failing although it answers gossip, so the fleet is split: "
            f"{self.cause.text}"
        )

    @property
    def line(self) -> str:
        return f"{self.finding}. {self.cause.fix}"


def decode(said: bytes | None) -> list[Unreachable]:
    """Return the members in a node's answer to QUESTION."""
    return [Unreachable(address, CAUSES.get(int(fault), UNKNOWN)) for address, fault in numbers(said).items()]


def of_node(native: _native.Node) -> list[Unreachable]:
    """Return the members that this process does not reach."""
    return decode(native.own_stats(QUESTION, b""))

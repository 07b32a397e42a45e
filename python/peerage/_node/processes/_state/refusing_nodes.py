"""Warns a guest (client-only member) that has found no worker, if a node on the fleet's ports refuses it.

Such a guest could not tell otherwise, because a node does not answer the gossip of a process that it refuses.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from typing import Any

from .... import _native
from .. import _probes
from .stalled_nodes import GREETING_S, ports_of, udp_sockets, unix_sockets

log = logging.getLogger("peerage")

CAUSES = {
    _probes.REFUSED: "has another PEER_SECRET",
    _probes.OTHER_LABEL: "has another PEER_LABEL",
    _probes.OTHER_MODE: "has another PEER_ENCRYPTION",
    _probes.OTHER_RELEASE: "runs a release of peerage that is too old",
}
REFUSED = (
    "The process at %s %s, so this command's reads and writes do not reach its workers. Give the command their "
    "settings. If they belong to another application, give each its own PEER_PORT"
)


def probe_local_nodes(settings: Mapping[str, Any], own_port: int = 0) -> Iterator[tuple[str, _probes.Probed]]:
    """Probe this host's other nodes on the fleet's ports, and yield each address and answer."""
    host = settings.get("listen", "").strip("[]")
    if host in ("", "0.0.0.0", "::"):
        host = "127.0.0.1"
    used = set(unix_sockets()) if settings.get("unix_sockets", True) else {port for port, _ in udp_sockets()}
    for port in sorted(used.intersection(ports_of(settings)) - {own_port}):
        address = _probes.join_address(host, port)
        yield address, _probes.probe(settings, address, timeout_ms=int(GREETING_S * 1000))


def warn_if_refused(native: _native.Node, settings: Mapping[str, Any]) -> None:
    """Probe the nodes on the fleet's ports, and log the first refusal. It may block for GREETING_S."""
    for address, (stage, *_) in probe_local_nodes(settings, int(native.address().rpartition(":")[2] or 0)):
        if stage in CAUSES:
            log.warning(REFUSED, address, CAUSES[stage])
        if stage in CAUSES or stage == _probes.MUTE:  # stalled_nodes.py reports a silent node
            return

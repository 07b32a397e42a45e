"""Decides which workers use a default directory together. They all have the same secret, so their *place* decides: a
digest of their network, their address and their PEER_PORT. Their claims are those of `sites.py`, with other parts:

    FLEET.sites/port-PORT.PLACE.in      release 0.13.0 has PLACE in the first part too

A worker also joins those whose place differs only by a port that its PEERS names, as in a blue/green deploy.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .._probes import split_address
from .default_directory import address_of
from .journal_folder import network_id
from .sites import ApplicationSite, SiteClaim, port_of
from .snapshot_files import digest

PORT_PREFIX = "port-"


def fleet_ports(settings: Mapping[str, Any]) -> set[int]:
    """Return PEER_PORT, and the ports that the entries of PEERS name."""
    named = (split_address(entry)[1] for entry in settings.get("peers", "").split(","))
    return {port_of(settings), *filter(None, named)}


class DefaultSite(ApplicationSite):
    """Holds one node's claim on a default directory, which is the `state_dir` of its settings."""

    def __init__(self, settings: Mapping[str, Any], is_guest: bool) -> None:
        super().__init__(settings, is_guest)
        self._port = f"{PORT_PREFIX}{port_of(settings)}"
        self._secrets = {_place_of(settings, port_of(settings))}
        self._fleet_places = {_place_of(settings, port) for port in fleet_ports(settings)}

    @property
    def ports_of_users(self) -> set[int]:
        """The ports of the workers that used the directory at `enter`, as far as their claims tell."""
        return {int(user.port.removeprefix(PORT_PREFIX)) for user in self.users if user.port.startswith(PORT_PREFIX)}

    def _may_join(self, users: list[SiteClaim]) -> bool:
        return any(user.secret in self._fleet_places for user in users)


def _place_of(settings: Mapping[str, Any], port: int) -> str:
    return digest(f"{network_id()} {address_of(settings)} {port}")

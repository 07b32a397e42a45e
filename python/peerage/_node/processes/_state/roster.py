"""Manages the folder in which the processes of one PEER_STATE_DIR find each other. The engine keeps a file there, a
*card*, for each living node (native/shell/roster/cards.h)."""

from __future__ import annotations

import contextlib
import fcntl
import os
from collections.abc import Mapping
from typing import Any, NamedTuple

from .... import _native
from ... import told_stats
from .snapshot_files import SnapshotFiles

# Values of the statistic `state_dir`.
GRANTED = 1
APART = 3
NAMED_MAX = 8


def is_apart(native: _native.Node) -> bool:
    """Return whether this node can't join the workers that use its PEER_STATE_DIR."""
    return bool(native.stats()["state_dir"] == APART)


def find_mixed_workers(native: _native.Node) -> str | None:
    """Return a text that names the workers without PEER_STATE_DIR, if others have it. It blocks to ask them."""
    workers = {member.address for member in native.members() if not (member.guest or member.observer)}
    told: dict[str, Mapping[str, Any]] = {native.address(): native.stats()}
    told |= {address: told_stats.read(said)[1] for address, said in native.inquire("counters", b"", True) if said}
    has = {
        address: stats["state_dir"] for address, stats in told.items() if address in workers and "state_dir" in stats
    }
    lacking = sorted(address for address in has if not has[address])
    if len(lacking) in (0, len(has)):
        return None
    more = ""
    if len(lacking) > NAMED_MAX:
        more = f" and {len(lacking) - NAMED_MAX} more"
    return f"it is unset at {', '.join(lacking[:NAMED_MAX])}{more}, so a stop or a crash may lose the set values"


class Card(NamedTuple):
    """Describes one living node that uses the directory."""

    node_id: int
    boot: str
    address: str  # empty until the node has started
    is_guest: bool
    is_apart: bool  # the node can't join the others that use the directory


class Roster:
    """Makes and reads the folder of cards, which is empty without PEER_STATE_DIR.

    It ignores a directory that can't be used, because the journal reports that."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self._files = None
        self._path = None
        if "state_dir" in settings and settings["enable_peers"]:
            self._files = SnapshotFiles(settings, 0)
            self._path = (self._files.folder / f"{self._files.fleet}.roster").absolute()

    def make(self) -> None:
        if self._files and self._path and not os.path.exists(self._path):
            with contextlib.suppress(OSError):
                self._files.make_folder()
                self._files.make_inside(self._path)

    def open(self, native: _native.Node) -> None:
        if self._path:
            native.open_roster(os.fsencode(self._path))

    def cards(self) -> list[Card]:
        """Return the cards of the living nodes."""
        found = []
        with contextlib.suppress(OSError):
            if self._path:
                for path in sorted(self._path.iterdir()):
                    with contextlib.suppress(OSError, ValueError):
                        node_id, boot = path.name.split(".")
                        _, state, guest, _, _, _, address, *_ = _read_if_locked(path).partition("\n")[0].split(" ")
                        found.append(Card(int(node_id, 16), boot, address, guest != "0", state == "3"))
        return found

    def host_of(self, node_id: int) -> set[int]:
        """Return the ids of the nodes that share the directory and a boot of the host with the given node."""
        cards = self.cards()
        boot = next((card.boot for card in cards if card.node_id == node_id), None)
        return {card.node_id for card in cards if card.boot == boot}


def _read_if_locked(path: os.PathLike[str]) -> str:
    """Return the text of a card, or "" if no living node holds its lock."""
    fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        fcntl.flock(fd, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except BlockingIOError:
        return os.read(fd, 1024).decode()
    finally:
        os.close(fd)
    return ""

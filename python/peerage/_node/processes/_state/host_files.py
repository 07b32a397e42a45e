"""Saves and restores the files that a worker leaves to its successors if the fleet has several hosts.

These are the list of the hosts to await, and the *spares* (spilled values): set values for which the other hosts may
have had no room. native/core/replication/restarts.h explains both. Neither file can bring a deleted value back, so
damage to one affects no other file. A guest only reads the list, which tells it whether spares exist.

A third file has what the workers know of the hosts that PEERS lists (native/core/membership/listed_hosts.h).
"""

from __future__ import annotations

import contextlib
import logging
import os
import time
from collections.abc import Callable

from .... import _native
from ...._base.interruptions import expected
from .snapshot_files import HOSTS, LISTED, SPARES, SnapshotFiles

log = logging.getLogger("peerage")

START_WAIT_S = 20.0  # how long a fleet waits for its hosts, as in the engine


class HostFiles:
    """Reads and writes these files for one node. The methods block, and log disk errors."""

    def __init__(self, native: _native.Node, files: SnapshotFiles, seeks_hosts: bool) -> None:
        self._native = native
        self._files = files
        self._seeks_hosts = seeks_hosts
        self._list_ends: float | None = None  # when the list that this worker has read expires
        self._listed = native.listed_hosts()  # the listed hosts as last read or saved

    def read_hosts(self) -> None:
        """Read the list of hosts. Call it before the node reads snapshots or starts."""
        with contextlib.suppress(OSError):  # the code that opens the snapshots reports the error
            for path in self._files.find(HOSTS):
                self._list_ends = time.monotonic() + START_WAIT_S
                if self._seeks_hosts:
                    with path.open("rb") as file:
                        self._native.restore(file.fileno(), False, False)  # if this fails, no host is awaited

    def read_listed(self) -> None:
        """Read what earlier workers knew of the hosts that PEERS lists. Call it before the node starts.

        Without a readable file, each missing host counts as lost, which is safe."""
        with contextlib.suppress(OSError):
            if paths := self._files.find(LISTED):
                self._native.restore_listed_hosts(max(paths, key=os.path.getmtime).read_bytes())
                self._listed = self._native.listed_hosts()

    def save_listed(self) -> None:
        """Save what this worker knows of the hosts that PEERS lists, if that has changed."""
        listed = self._native.listed_hosts()
        if listed == self._listed:
            return
        self._listed = listed
        if not self._save(LISTED, lambda fd: os.write(fd, listed), "the next start takes stopped hosts for lost"):
            with contextlib.suppress(OSError):  # the old file may list a host as gone that has since returned
                self._files.remove(self._files.find(LISTED))

    def claim_spares(self) -> None:
        """Read the spares of this host's former workers, and remove their files. Call it before the node starts."""
        with contextlib.suppress(OSError):
            for path, fd in self._files.claim_spares():
                if problem := self._native.restore(fd, False, False):
                    log.warning("Starting without the spares in %s, which %s", path, problem)

    def expire(self) -> None:
        """Remove the list once the wait is over. Otherwise a start after a crash would await outdated hosts."""
        if self._list_ends and time.monotonic() > self._list_ends:
            self._list_ends = None
            self.remove_list()

    def remove_list(self) -> None:
        with contextlib.suppress(OSError):
            self._files.remove(self._files.find(HOSTS))

    def save_hosts(self) -> None:
        """Replace the list of hosts. Call it before the handoff, because a successor may start during that."""
        self._list_ends = None
        has_hosts, _, _ = self._native.host_files()
        if self._seeks_hosts and has_hosts:
            self._save(HOSTS, self._native.save_hosts, "the next start may miss sessions until all hosts have joined")
        else:
            self.remove_list()

    def save_spares(self) -> None:
        """Save the spares, if there are any. Call it after the handoff."""
        _, has_spares, _ = self._native.host_files()
        if has_spares:
            self._save(SPARES, self._native.save_spares, "set values that find no room elsewhere are lost")

    def _save(self, suffix: str, write: Callable[[int], object], consequence: str) -> bool:
        try:
            with self._files.created(suffix) as partial:
                write(partial.fd)
                partial.complete()
        except expected(OSError, MemoryError) as error:
            log.warning("A file in %s can't be written (%s), so %s", self._files.folder, str(error), consequence)
            return False
        return True

"""Decides whether a node is a worker or a guest."""

from __future__ import annotations

import os

from ._recognition import OTHER, ServerProcess, recognise


class Role:
    """Holds the role of one node. It stays with the node across forks, and so knows what the parent was."""

    def __init__(self) -> None:
        self.process: ServerProcess = OTHER
        self.is_guest = True
        self._requested_pid = 0
        self._worker_pid = 0

    def request_worker(self) -> None:
        """Ask for the role of a worker, because `start()` or a server's hook was called in this process."""
        self._requested_pid = os.getpid()

    def decide(self, setting: str | None) -> None:
        """Decide between worker and guest, from what this process is and from PEER_ROLE, which is `setting`."""
        self.process = recognise()
        self.is_guest = not self._is_worker(setting)
        if not self.is_guest:
            self._worker_pid = os.getpid()

    @property
    def is_served(self) -> bool:
        """Whether this is a worker that a server shuts down."""
        return not self.is_guest and (self.process.kind == "worker" or bool(self.process.master_pid))

    def would_be_script(self, setting: str | None) -> bool:
        """Return whether no server runs this process, and nobody has asked for the role of a worker."""
        return setting != "worker" and self._requested_pid != os.getpid() and recognise().kind == "other"

    def has_changed(self) -> bool:
        """Return whether a script has started its server since `decide`."""
        return self.process.kind != "worker" and recognise().kind not in ("other", self.process.kind)

    def _is_worker(self, setting: str | None) -> bool:
        if setting == "guest" or self.process.kind in ("master", "reloader"):
            return False
        if self.process.kind == "worker" or self._requested_pid == os.getpid():
            return True
        return setting == "worker" and self._worker_pid in (0, os.getpid())

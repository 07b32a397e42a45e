"""A guest that has found none of the workers in PEERS runs its writes itself, and they would end with it.

A job's network may begin to work seconds after its start, so such a guest waits at its end. One that was forked may end
by `os._exit`, as RQ's jobs do, so it warns as soon as it has written.
"""

from __future__ import annotations

import contextlib
import logging
import time
from collections.abc import Callable
from pathlib import Path

from .. import _native
from ._custody import Custody
from ._gunicorn import PF_FORKNOEXEC

log = logging.getLogger("peerage")

PATIENCE_S = 6.0        # from its start. At 5 s the end would coincide with one of its tries to join
HANDOFF_S = 5.0         # once a worker has answered
POLL_S = 0.02


class StrandedWrites:
    """Make it when the guest starts. `stands_in`: the guest has the files of stopped workers, which keep its writes."""

    def __init__(self, native: _native.Node, stands_in: Callable[[], bool]) -> None:
        self._native, self._stands_in = native, stands_in
        self._started = time.monotonic()
        self.warns_early = _is_forked()

    def _has_any(self) -> bool:
        return bool(Custody.of(self._native).writes_stranded) and not self._stands_in()

    def _has_worker(self) -> bool:
        return any(not (member.guest or member.observer) for member in self._native.members())

    def _misses_hosts(self) -> bool:
        """Or PEERS names only this host, whose workers are known to be down."""
        stats = self._native.stats()
        return bool(stats["host_alone"] or stats["hosts_missing"])

    def note_write(self) -> None:
        """Call it after each write, while `warns_early`."""
        if self._has_any() and not self._has_worker() and self._misses_hosts():
            self.warns_early = False
            log.warning("No worker that PEERS names has answered yet. If this process ends before one does, its writes "
                        "and deletes are lost")

    def await_workers(self) -> None:
        """Call it before the guest leaves."""
        while self._has_any() and not self._has_worker() and self._misses_hosts():
            if time.monotonic() > self._started + PATIENCE_S:
                log.warning("No worker that PEERS names has answered, so this process's writes and deletes are lost")
                return
            time.sleep(POLL_S)
        until = time.monotonic() + HANDOFF_S
        while self._has_any() and self._has_worker() and time.monotonic() < until:
            time.sleep(POLL_S)


def _is_forked() -> bool:
    with contextlib.suppress(OSError):
        return bool(int(Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()[6]) & PF_FORKNOEXEC)
    return False

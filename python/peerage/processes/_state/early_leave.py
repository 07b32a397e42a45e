"""Hands off the entries of a stopping worker whose requests don't end.

A server closes a worker's node after the last request. With an open download or event stream, the worker is killed
before that. So when half of the graceful timeout has passed, the worker drains as at a close, but keeps its node open:
its requests then ask the other workers. If there are none, it stays an owner, and keeps a snapshot. That last owner
also outwaits the workers that have drained, because their requests would otherwise read outdated values.
"""

from __future__ import annotations

import logging
import time

from ... import _native
from .._shutdown import shutdown
from .custody import JOURNAL_WHOLE, Custody
from .host_files import HostFiles
from .last_worker import warn_if_last
from .snapshot_files import SnapshotFiles
from .step_back import StepBack

log = logging.getLogger("peerage")

HEAD_START_S_MAX = 1.5  # workers that were told to stop together notice that within a second
POLL_S = 0.05


def serve_drained_workers(native: _native.Node, until: float) -> None:
    """Wait while workers that have drained depend on this one as the last owner, at most `until` a monotonic time."""
    while time.monotonic() < until and not shutdown.is_forced():
        workers = [member for member in native.members() if not (member.guest or member.observer)]
        is_last_owner = [member.self for member in workers if member.owns] == [True]
        if not is_last_owner or not any(member.draining for member in workers):
            return
        time.sleep(POLL_S)


class EarlyLeave:
    """Protects a worker's entries during the `left_s` before its server may kill it. The methods block."""

    def __init__(
        self, native: _native.Node, host_files: HostFiles | None, volatile: SnapshotFiles | None, left_s: float
    ) -> None:
        """Save the list of hosts. `volatile` is the place for snapshots, if only that would keep the set values, and
        it does not outlast the server."""
        self._native = native
        self._host_files = host_files
        self._volatile = volatile
        self._drain_ms = max(int(left_s * 1000 / 3), 1)
        self._head_start_ends = time.monotonic() + min(left_s / 3, HEAD_START_S_MAX)
        self._has_begun = False
        self._has_drained = False
        self._has_handed_off = False
        if host_files:
            host_files.save_hosts()

    def is_needed(self) -> bool:
        """Return whether there is anything to do. While the journal has the set values, a kill loses none."""
        return self._has_begun or Custody.of(self._native).journal != JOURNAL_WHOLE

    def go_on(self, step_back: StepBack) -> None:
        """Hand off if another worker can take the keys, and else save a snapshot.

        Call it often, because the others may be leaving too."""
        if not self._has_begun:
            self._has_begun = True
            log.info("This worker is still busy after half of its graceful timeout: it hands its entries off")
        heirs = [each.address for each in self._native.members() if each.owns and not (each.guest or each.self)]
        if heirs and not self._has_drained:
            if self._lets_others_go_first(heirs):
                return
            self._drain()
        if heirs and self._has_handed_off:  # once they have left too, the open requests write to this node again
            return
        step_back.keep_snapshot(Custody.of(self._native).pushes_taken)
        if self._volatile:
            warn_if_last(self._native, self._volatile)
            self._volatile = None

    def _lets_others_go_first(self, heirs: list[str]) -> bool:
        """Return whether this is the one worker that waits a little. If all drained at the same moment, no owner would
        be left for the open requests."""
        return self._native.address() < min(heirs) and time.monotonic() < self._head_start_ends

    def _drain(self) -> None:
        self._has_drained = True
        self._has_handed_off = self._native.drain(self._drain_ms)
        if self._host_files:
            self._host_files.save_spares()

"""Warns when a graceful stop loses set values: the last worker has no PEER_STATE_DIR to leave them in."""

from __future__ import annotations

import logging

from .. import _native
from . import _gunicorn
from ._custody import Custody
from ._snapshot_files import SnapshotFiles

log = logging.getLogger("peerage")

LOST = "No worker stays, and PEER_STATE_DIR is unset: this worker's set values (%d) are lost%s"


def warn_if_last(native: _native.Node, files: SnapshotFiles) -> None:
    """Call it after the handoff. `files` count only while their master lives. Without a master, guests take over."""
    sets = Custody.of(native).sets
    has_heir = any(not (m.self or m.draining or m.observer or (m.guest and files.master)) for m in native.members())
    if not sets or has_heir:
        return
    if not files.master:
        log.warning(LOST, sets, "")
    elif not _gunicorn.goes_on() and files.next_master() == files.master:
        log.warning(LOST, sets, ", unless the server only reloads")

"""Finds and prepares the folder of a fleet's journal on this host. native/core/journal keeps the files in it.

    TAG.journals/                   the folder, beside the snapshots
    FLEET.MASTER.TAG.journal        a sentinel: the folder's files count only while it has one

A sentinel is empty, and named like a file of release 0.2.0, which therefore removes it after a rollback.
"""

from __future__ import annotations

import glob
import os
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .... import _native
from ...._keys.keys import Names
from .snapshot_files import SnapshotFiles, digest

CODES = Names("peerage once", copies=False).prefix + b"=left "  # the prefix of one-time codes' keys


def network_id() -> int:
    """Return the id of this process's network namespace, or 0 if the system has none."""
    if os.path.exists("/proc/self/ns/net"):
        return os.stat("/proc/self/ns/net").st_ino
    return 0


def why_unwritable(folder: str) -> str | None:
    """Return why a folder can't be written, or None. The test writes a nameless file where it is or would be made."""
    nearest = next(path for path in (Path(folder).absolute(), *Path(folder).absolute().parents) if os.path.exists(path))
    try:
        with tempfile.TemporaryFile(dir=nearest, buffering=0) as file:
            file.write(bytes(4096))
    except OSError as error:
        return error.strerror
    return None


class JournalFolder:
    """Manages the journal's folder and its sentinels. The methods raise OSError."""

    def __init__(self, files: SnapshotFiles, settings: Mapping[str, Any]) -> None:
        self._files = files
        self._is_wanted = settings.get("journal", True)
        if files.is_durable:
            self._tag = files.fleet
        else:
            self._tag = self._find_tag(settings)
        self.path = files.folder / f"{self._tag}.journals"

    def _find_tag(self, settings: Mapping[str, Any]) -> str:
        """Return the tag that names this fleet's journal in /tmp.

        Fleets that share /tmp differ by their secret, their port or their network. The secret may be rotated, so an
        existing tag of this port and network stays."""
        place = digest(f"{settings.get('port', 0)} {network_id()}")[:8]
        tags = (path.name.split(".")[2] for path in self._files.sentinels())
        return next((tag for tag in tags if tag.startswith(place)), place + self._files.fleet[:8])

    @property
    def has_files(self) -> bool:
        return os.path.exists(self.path / "live")

    @property
    def has_entries(self) -> bool:
        """Whether a start would recover the files. It would not if their nodes have handed everything off."""
        return self.has_files and any(self.path.glob("*.holder"))

    @property
    def is_posted(self) -> bool:
        """Whether the folder has a sentinel that still counts."""
        return any(path.name.split(".")[2] == self._tag for path in self._files.sentinels())

    def files_of(self, *kinds: str) -> list[Path]:
        """Return the files of these kinds (native/core/journal/names.h)."""
        return [self.path / name for kind in kinds for name in glob.glob(f"live/*/*/*.{kind}", root_dir=self.path)]

    def sentinel(self, master: str) -> Path:
        return self._files.folder / f"{self._files.fleet}.{master}.{self._tag}.journal"

    def prepare(self, master: str, stands_in: bool) -> bool:
        """Make the folder if this process should, and return whether the journal can be opened.

        Only a process that knows a master makes the folder. A guest that stands in for stopped workers needs it also
        with PEER_JOURNAL=false, since it may end without a snapshot."""
        if not self._is_wanted and not stands_in:
            return self.has_files
        if not master:
            return self._files.is_private() and self.path.is_dir()
        try:
            self._files.make_folder()
            if not self.path.is_dir():
                self._files.touch(self.sentinel(master))
                self._files.make_inside(self.path)
        except OSError:
            if not self._files.is_durable:  # else the engine reports it, and begins once there is a folder
                raise
        return True

    def open(self, native: _native.Node, master: str) -> None:
        sentinel = None
        if master:
            sentinel = os.fsencode(self.sentinel(master).absolute())
        native.open_journal(
            os.fsencode(self.path.absolute()),
            sentinel,
            f"*.*.{self._tag}.journal".encode(),
            self._files.is_durable,
            self._is_wanted,
            CODES,
        )

"""Notes that a server has been ready: an empty file, named after its master. It outlives the workers, so the
successor of a server's only worker knows that its host is not new."""

from __future__ import annotations

import contextlib
import functools
import os
import stat
from pathlib import Path

from ._snapshot_files import _identity


def _folder() -> Path:
    """Return the folder of the notes, which is made if need be. Raise OSError if another user owns its parent."""
    parent = Path(f"/tmp/peerage-{os.geteuid()}")
    parent.mkdir(0o700, exist_ok=True)
    found = parent.lstat()
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o077:
        raise PermissionError(f"{parent} is not private")
    (folder := parent / "joined").mkdir(exist_ok=True)
    return folder


@functools.cache
def note(master_pid: int) -> None:
    """Note that this master's server has been ready, and remove the notes of masters that have ended."""
    with contextlib.suppress(OSError):
        folder = _folder()
        if master := _identity(master_pid):
            (folder / master).touch()
        for path in folder.iterdir():
            pid = path.name.partition("-")[0]
            if not pid.isdecimal() or _identity(int(pid)) != path.name:
                path.unlink(missing_ok=True)


def is_noted(master_pid: int) -> bool:
    with contextlib.suppress(OSError):
        return bool(master := _identity(master_pid)) and (_folder() / master).exists()
    return False

"""Records that a server has been ready, in an empty file named after its master process. The file outlives the workers,
so the replacement of a server's only worker knows that its host is not new."""

from __future__ import annotations

import contextlib
import functools

from .._node.processes._masters import has_ended, identity, private_folder


@functools.cache
def note(master_pid: int) -> None:
    """Note that this master's server has been ready, and remove the notes of masters that have ended."""
    with contextlib.suppress(OSError):
        folder = private_folder("joined")
        if master := identity(master_pid):
            (folder / master).touch()
        for path in folder.iterdir():
            if has_ended(path.name):
                path.unlink(missing_ok=True)


def is_noted(master_pid: int) -> bool:
    with contextlib.suppress(OSError):
        master = identity(master_pid)
        return bool(master) and (private_folder("joined") / master).exists()
    return False

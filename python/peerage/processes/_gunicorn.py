"""What a worker of gunicorn can tell about its master."""

from __future__ import annotations

import contextlib
import os
import sys
from pathlib import Path
from typing import Any

PF_FORKNOEXEC = 0x40        # in the flags of /proc/PID/stat

_listeners: set[str] = set()       # the sockets that this worker shares with its master, as /proc names them


def note_listeners(worker: Any) -> None:
    with contextlib.suppress(OSError):
        _listeners.update(os.readlink(f"/proc/self/fd/{listener.fileno()}") for listener in worker.sockets)


def goes_on() -> bool:
    """Is it sure that the master stays? One that stops closes its listeners before it tells the workers."""
    with contextlib.suppress(OSError):
        for fd in Path(f"/proc/{os.getppid()}/fd").iterdir() if _listeners else ():
            with contextlib.suppress(FileNotFoundError):
                if os.readlink(fd) in _listeners:
                    return True
    return False


def new_master(master_pid: int) -> int:
    """On SIGUSR2, the master starts its successor. Only this reloads the code of a preloaded application.

    That is the child that has executed gunicorn anew, or 0. The workers have only been forked."""
    if "gunicorn.arbiter" not in sys.modules:
        return 0
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            fields = (process / "stat").read_bytes().rpartition(b")")[2].split()
            is_new_program = int(fields[1]) == master_pid and not int(fields[6]) & PF_FORKNOEXEC
            if is_new_program and b"gunicorn" in (process / "cmdline").read_bytes():
                return int(process.name)
    return 0

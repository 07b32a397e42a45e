"""On SIGUSR2, gunicorn's master starts its successor. Only this reloads the code of a preloaded application."""

from __future__ import annotations

import contextlib
import sys
from pathlib import Path

PF_FORKNOEXEC = 0x40        # in the flags of /proc/PID/stat


def new_master(master_pid: int) -> int:
    """The master's child that has executed gunicorn anew, or 0. Its workers have only been forked."""
    if "gunicorn.arbiter" not in sys.modules:
        return 0
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            fields = (process / "stat").read_bytes().rpartition(b")")[2].split()
            is_new_program = int(fields[1]) == master_pid and not int(fields[6]) & PF_FORKNOEXEC
            if is_new_program and b"gunicorn" in (process / "cmdline").read_bytes():
                return int(process.name)
    return 0

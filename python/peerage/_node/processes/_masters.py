"""Names a web server's master process, finds its children, and tells whether it has ended. Files in /tmp last as long
as their master.

A process can't see a master in another PID or time namespace, as when two containers share /tmp. So each worker
vouches for its master by a lock on a file, which the system releases when the worker ends:

    masters/MASTER.NAMESPACES

An unlocked file does not prove that the master has ended, since the master may be replacing all of its workers. So
the first process that finds the file unlocked extends it by a byte, and the wait for a new worker counts from that
modification time. A new worker empties the file again.

Each worker locks the byte whose offset is its own pid. So the locks also show which children of the master are workers.
"""

from __future__ import annotations

import contextlib
import fcntl
import functools
import os
import stat
import time
from pathlib import Path

from ._shortage import is_shortage

UNVOUCHED_S = 600.0  # how long a master in another namespace may be without workers, and still count as running

_last_identities: dict[int, str] = {}  # by pid, for moments in which no file can be opened


def status_of(pid: int) -> list[bytes]:
    """Return the fields of /proc/PID/stat that follow the program's name."""
    return Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()


def identity(pid: int) -> str:
    """Return a process's pid with its start time, since pids are reused, or an empty text if it has ended.

    Raise OSError if descriptors are short, and the start time was never read."""
    if not pid:
        return ""
    try:
        with contextlib.suppress(PermissionError):
            os.kill(pid, 0)
        fields = status_of(pid)
    except ProcessLookupError:
        return ""
    except OSError as error:
        if not is_shortage(error):  # no /proc, or it hides the processes of other users
            return str(pid)
        if pid not in _last_identities:
            raise
    else:
        if fields[0] == b"Z":
            _last_identities[pid] = ""
        else:
            _last_identities[pid] = f"{pid}-{int(fields[19])}"
    return _last_identities[pid]


def start_time(pid: int) -> float | None:
    """Return the Unix time at which the process was forked, to a hundredth of a second, or None if that is unknown."""
    ticks = identity(pid).partition("-")[2]
    if not ticks:
        return None
    age_s = time.clock_gettime(time.CLOCK_BOOTTIME) - int(ticks) / os.sysconf("SC_CLK_TCK")
    return time.time() - age_s


def children_of(parent: int) -> dict[int, int]:
    """Map the pid of each living child to its start, in clock ticks since the boot. Without /proc there are none."""
    children = {}
    with contextlib.suppress(OSError):
        for pid in map(int, filter(str.isdecimal, os.listdir("/proc"))):
            with contextlib.suppress(OSError, IndexError):  # it has just ended
                fields = status_of(pid)
                if int(fields[1]) == parent and fields[0] != b"Z":
                    children[pid] = int(fields[19])
    return children


def has_ended(master: str, patience_s: float = UNVOUCHED_S) -> bool:
    """Return whether the master has ended: this process can't see it, and for `patience_s` no worker in another
    namespace has vouched for it."""
    pid = master.partition("-")[0]
    if not pid.isdecimal():
        return True
    if identity(int(pid)) == master:
        return False
    try:
        own = f"{master}.{namespaces()}"
        files = [path for path in private_folder("masters").iterdir() if path.stem == master and path.name != own]
        return not any(_is_vouched_for(path, patience_s) for path in files)
    except OSError as error:
        return not is_shortage(error)


def vouch_for(master: str) -> None:
    """Tell other namespaces that the master runs, until this process ends. Remove the files of ended masters."""
    with contextlib.suppress(OSError):
        folder = private_folder("masters")
        _lock_for_life(folder / f"{master}.{namespaces()}", os.getpid())
        for path in folder.iterdir():
            if has_ended(path.stem):
                path.unlink(missing_ok=True)


def is_worker_of(master: str, pid: int) -> bool:
    """Return whether the process `pid` holds its lock in the master's file, which shows that it is a worker."""
    with contextlib.suppress(OSError):
        # Use the descriptor that stays open, because closing any descriptor of the file would release this process's
        # lock.
        fd = _lock_for_life(private_folder("masters") / f"{master}.{namespaces()}", os.getpid())
        os.lseek(fd, pid, os.SEEK_SET)
        return _is_locked(fd, 1)
    return False


def private_folder(name: str) -> Path:
    """Return a folder of this user in /tmp, which is made if need be. Raise OSError if others can reach it."""
    parent = Path(f"/tmp/peerage-{os.geteuid()}")
    parent.mkdir(0o700, exist_ok=True)
    if not is_private_folder(parent):
        raise PermissionError(f"{parent} is not private")
    folder = parent / name
    folder.mkdir(exist_ok=True)
    return folder


def is_private_folder(path: Path) -> bool:
    """Return whether the path is a folder, and not a link, that only this user can enter."""
    found = path.lstat()
    return stat.S_ISDIR(found.st_mode) and found.st_uid == os.geteuid() and not found.st_mode & 0o077


def namespaces() -> str:
    """Return the ids of the namespaces on which a process's pid and start time depend."""
    links = Path("/proc/self/ns/pid"), Path("/proc/self/ns/time")
    return "-".join(str(link.stat().st_ino if link.exists() else 0) for link in links)


@functools.cache
def _lock_for_life(path: Path, pid: int) -> int:
    """Lock this process's own byte of the file, and return the descriptor.

    This uses `lockf`, because with `flock` a forked child would keep the lock alive.
    """
    while True:
        fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        try:
            fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, pid)
        except OSError:
            os.close(fd)
            raise
        if os.fstat(fd).st_nlink:  # else another namespace has removed the file before it was locked
            os.ftruncate(fd, 0)
            return fd
        os.close(fd)


def _is_vouched_for(path: Path, patience_s: float) -> bool:
    """Return whether another process locks the file, or it was first found unlocked less than `patience_s` ago."""
    try:
        fd = os.open(path, os.O_RDWR | os.O_NOFOLLOW)
    except FileNotFoundError:
        return False
    try:
        if _is_locked(fd):
            os.ftruncate(fd, 0)
            return True
        if not os.fstat(fd).st_size:
            os.ftruncate(fd, 1)
        return abs(time.time() - os.fstat(fd).st_mtime) < patience_s
    finally:
        os.close(fd)


def _is_locked(fd: int, length: int = 0) -> bool:
    """Return whether another process holds a lock on the file, or on its next `length` bytes.

    This takes no lock itself, because that could keep a new worker from taking its own.
    """
    try:
        os.lockf(fd, os.F_TEST, length)
    except (BlockingIOError, PermissionError):  # POSIX allows either for a lock that is held
        return True
    return False

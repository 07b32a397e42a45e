"""Where a fleet's snapshots lie on this host, and how processes take turns with them.

    FLEET.MASTER.RANDOM.partial     being written
    FLEET.MASTER.RANDOM.snapshot    complete
    FLEET.MASTER.guests.journal     what guests have written since
    FLEET.MASTER.RANDOM.rejected    of no use to the last worker that tried; kept until the next snapshot

A file counts while the process MASTER lives; in PEER_STATE_DIR that is "any". Writers and claimers hold `flock`
on the files themselves, so a crash leaves no lock behind.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import secrets
import stat
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from ..settings import show
from ._gunicorn import new_master

ANY_MASTER = "any"
WAIT_S = 20.0           # for another process's turn; below the 30 s after which gunicorn kills a worker
POLL_S = 0.005
ABANDONED_S = 600.0     # of a partial file

Opened = dict[Path, int]


class SnapshotFiles:
    """Its methods raise OSError."""

    def __init__(self, settings: Mapping[str, Any], master_pid: int) -> None:
        label = settings.get("label", "default")
        self._master_pid = master_pid
        self.is_durable = "state_dir" in settings
        if self.is_durable:
            self.folder, self._master, self._fleets = Path(settings["state_dir"]), ANY_MASTER, [_digest(label)]
        else:
            # All of a user's applications share this folder, and may have the same label.
            self.folder, self._master = Path(f"/tmp/peerage-{os.geteuid()}/snapshots"), _identity(master_pid)
            self._fleets = [_digest(f"{label}\0{secret.lower()}") for secret in show(settings["secret"]).split(",")]

    @property
    def can_save(self) -> bool:
        return bool(self._master)

    def pending(self) -> list[Path]:
        return self._find(".partial", ".snapshot", ".journal")

    def _find(self, *suffixes: str) -> list[Path]:
        """Also removes what nobody will claim, of any fleet."""
        if not self.folder.exists() or not self._is_private():
            return []
        found = []
        for path in sorted(self.folder.iterdir()):
            if path.name.count(".") != 3 or path.suffix not in (".partial", ".snapshot", ".journal", ".rejected"):
                continue
            if self._is_abandoned(path):
                path.unlink(missing_ok=True)
            elif path.name.partition(".")[0] in self._fleets and path.suffix in suffixes:
                found.append(path)
        return found

    def _is_abandoned(self, path: Path) -> bool:
        master = path.name.split(".")[1]
        if not self.is_durable:
            pid = master.partition("-")[0]
            return not pid.isdecimal() or _identity(int(pid)) != master
        with contextlib.suppress(FileNotFoundError):
            if master == ANY_MASTER and path.suffix == ".partial":
                return time.time() - path.stat().st_mtime > ABANDONED_S
        return False

    def _is_private(self) -> bool:
        """Another user may have made the folder in /tmp first."""
        if self.is_durable:
            return True
        found = self.folder.parent.lstat()
        return stat.S_ISDIR(found.st_mode) and found.st_uid == os.geteuid() and not found.st_mode & 0o077

    @contextlib.contextmanager
    def opened(self, exclusively: bool) -> Iterator[Opened]:
        """All snapshots and journals, once nobody writes or claims one. A guest may be suspended at any time, so it
        keeps no lock."""
        until = time.monotonic() + WAIT_S
        while time.monotonic() < until:
            with contextlib.ExitStack() as stack:
                paths = self.pending()
                try:
                    files = {path: stack.enter_context(_locked(path, exclusively)) for path in paths}
                except (BlockingIOError, FileNotFoundError):
                    pass
                else:
                    if not paths or paths == self.pending():
                        yield {path: fd for path, fd in files.items() if path.suffix != ".partial"}
                        return
            time.sleep(POLL_S)
        raise TimeoutError(f"another process has held them for {WAIT_S:.0f} s")

    @contextlib.contextmanager
    def created(self) -> Iterator[int]:
        """A new snapshot. Readers wait for it from now on, and see it if the block writes it without an error."""
        self.folder.parent.mkdir(0o755 if self.is_durable else 0o700, parents=True, exist_ok=True)
        if not self._is_private():
            raise PermissionError(f"{self.folder.parent} is open to other users")
        self.folder.mkdir(0o700, exist_ok=True)
        self.remove(self._find(".rejected"))
        master = ANY_MASTER if self.is_durable else _identity(new_master(self._master_pid)) or self._master
        path = self.folder / f"{self._fleets[0]}.{master}.{secrets.token_hex(8)}.partial"
        fd = self._create(path, os.O_EXCL)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            yield fd
            if os.fstat(fd).st_size:
                self.sync(fd)
                path.rename(path.with_suffix(".snapshot"))
        finally:
            path.unlink(missing_ok=True)
            _release(fd)

    def open_journal(self, snapshot: Path) -> int:
        """It counts as long as this snapshot does."""
        return self._create(snapshot.with_suffix("").with_suffix(".guests.journal"), os.O_APPEND)

    def _create(self, path: Path, flags: int) -> int:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | flags, 0o600)
        if os.geteuid() == 0 and os.fstat(fd).st_nlink == 1:    # root's command beside another user's service
            with contextlib.suppress(OSError):
                os.fchown(fd, self.folder.stat().st_uid, -1)
        return fd

    def sync(self, fd: int) -> None:
        if self.is_durable:
            os.fsync(fd)

    def remove(self, paths: list[Path]) -> None:
        """Journals go last, and for good: a snapshot without them, or after a power failure, undoes deletes."""
        if not paths:
            return
        for path in sorted(paths, key=is_journal):
            path.unlink(missing_ok=True)
        fd = os.open(self.folder, os.O_RDONLY)
        try:
            self.sync(fd)
        finally:
            os.close(fd)

    def reject(self) -> None:
        for path in sorted(self._find(".snapshot", ".journal"), key=is_journal):
            path.replace(path.with_suffix(".rejected"))


def is_journal(path: Path) -> bool:
    return path.suffix == ".journal"


@contextlib.contextmanager
def _locked(path: Path, exclusively: bool) -> Iterator[int]:
    fd = os.open(path, os.O_RDWR | os.O_NOFOLLOW)       # a file that can't be changed can't be used up
    try:
        fcntl.flock(fd, (fcntl.LOCK_EX if exclusively else fcntl.LOCK_SH) | fcntl.LOCK_NB)
        if not exclusively:
            fcntl.flock(fd, fcntl.LOCK_UN)
        yield fd
    finally:
        _release(fd)


def _release(fd: int) -> None:
    """A forked child may share the lock, so closing is not enough."""
    fcntl.flock(fd, fcntl.LOCK_UN)
    os.close(fd)


def _digest(text: str) -> str:
    return hashlib.blake2b(text.encode(), digest_size=8, person=b"peerage snapshot").hexdigest()


def _identity(pid: int) -> str:
    """Its pid and start time, since pids are reused. Empty if there is no such process."""
    if not pid:
        return ""
    try:
        with contextlib.suppress(PermissionError):
            os.kill(pid, 0)
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except ProcessLookupError:
        return ""
    except OSError:     # no /proc, or it hides the processes of other users
        return str(pid)
    return "" if fields[0] == b"Z" else f"{pid}-{int(fields[19])}"

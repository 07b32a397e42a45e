"""The kernel as the arbiter, for workers of one host. It frees the locks of a process that ends, however it ends, and
a process that stands still keeps them. So nothing has to be renewed, and no clock matters.

All workers of a user share one file. Each lease is a lock on one byte of it, whose offset is a hash of the name. The
file itself has the time when it was made, and the last epoch.

These are record locks (POSIX). They belong to the process, so a forked child does not inherit them. But the process
loses all of them when it closes any descriptor of the file, so it opens the file only here, once.

If somebody deletes the file, others lock a new one. So holders look twice a second whether it is still there, and a
new file grants nothing for its first 1.5 seconds.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import math
import os
import struct
from collections.abc import Callable, Iterator
from pathlib import Path

from ..greenlets import real_lock
from ._host_notes import HostNotes
from .arbiter import AwayError, RefusedError
from .clock import boot_time
from .rules import Pace, Reply, Round

FOLDER: Path | None = None      # in place of the user's, for tests that delete it
SETTLES_S = 1.5
REMOTE_S = 5.0              # a member that has just ended may still be listed for a moment
HEAD = struct.Struct("<dQ")     # when the file was made, by boot_time(), and the last epoch
OFFSETS = 1 << 62


def lock_folder() -> Path:
    """That of the Unix sockets, which only its user can enter. A server may become another user after the import."""
    return FOLDER or Path(f"/tmp/peerage-{os.geteuid()}")


class HostArbiter:
    """`fleets` name the application. If several do, as while its secret changes, a lease needs the lock of each.
    `find_remote` returns the address of a member that does not see these locks, if there is one."""

    pace = Pace(renew=0.5, work=math.inf, silent=math.inf, poll=0.1)

    def __init__(self, fleets: list[str], find_remote: Callable[[], str | None], state_dir: str | None = None) -> None:
        self._fleets, self._find_remote = sorted(fleets), find_remote
        self._folder, self._notes = lock_folder(), HostNotes(state_dir)
        self._file: _LockFile | None = None
        self._claims: dict[str, int] = {}
        self._remote: str | None = None
        self._remote_since = 0.0

    def ask(self, round: Round) -> Reply:
        self._refuse_remote_members()
        self._folder = lock_folder()
        try:
            with _lock:
                return self._answer(round, _file_in(self._folder))
        except OSError as error:
            if round.whole and self._claims and self._file is not _files.get(self._folder):
                self._claims = {}       # the locks have gone with the old file, and there is no new one
                return Reply({}, {}, {}, {}, 0, "")
            raise AwayError(str(error)) from error

    def _refuse_remote_members(self) -> None:
        address = self._find_remote()
        if address != self._remote:
            self._remote, self._remote_since = address, boot_time()
        if address is not None and boot_time() - self._remote_since >= REMOTE_S:
            raise RefusedError(
                f"PEER_ARBITER=host: the member {address} does not share this host's /tmp and user, so it can't see "
                "its locks: use redis:// or postgresql://")

    def _answer(self, round: Round, file: _LockFile) -> Reply:
        if file is not self._file:
            self._file, self._claims = file, {}
        for name, (epoch, text) in round.notes.items():
            if self._claims.get(name) == epoch:
                self._notes.write(self._folder, self._offsets(name), text)
        for name, text in round.records.items():
            self._notes.write(self._folder, self._offsets(name), text)
        for name, epoch in round.released.items():
            if self._claims.get(name) == epoch:
                file.free(self._offsets(name))
                del self._claims[name]
        granted = {}
        for name in round.wanted if self._remote is None and file.is_settled() else ():
            if name in self._claims or file.take(self._offsets(name)):
                granted[name] = self._claims[name] = file.next_epoch(round.wall_ms)
        notes = {name: self._notes.read(self._folder, self._offsets(name)) for name in round.about()}
        return Reply(granted, dict(self._claims), {}, {n: t for n, t in notes.items() if t is not None}, 0, "")

    def interrupt(self) -> None:
        """Nothing here waits for anybody."""

    def close(self) -> None:
        with _lock:
            if self._file is not None and self._file is _files.get(self._folder):
                for name in self._claims:
                    self._file.free(self._offsets(name))
            self._file, self._claims = None, {}

    def _offsets(self, name: str) -> list[int]:
        return [HEAD.size + _hash(fleet, name) % OFFSETS for fleet in self._fleets]


def _hash(fleet: str, name: str) -> int:
    return int.from_bytes(hashlib.sha256(f"{fleet}\0{name}".encode()).digest()[:8], "little")


class _LockFile:
    def __init__(self, path: Path) -> None:
        self._path = path
        self.fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
        self._taken: set[int] = set()       # the kernel lets a process lock twice
        try:
            with self._head():
                if not os.fstat(self.fd).st_size:
                    os.pwrite(self.fd, HEAD.pack(boot_time(), 0), 0)
        except OSError:
            os.close(self.fd)
            raise

    def is_there(self) -> bool:
        """Do other processes find the same file?"""
        with contextlib.suppress(FileNotFoundError):
            return os.path.samestat(os.stat(self._path), os.fstat(self.fd))
        return False

    def take(self, offsets: list[int]) -> bool:
        """Lock all of these bytes, or none."""
        for i, offset in enumerate(offsets):
            if offset in self._taken or not self._lock(offset):
                self.free(offsets[:i])
                return False
            self._taken.add(offset)
        return True

    def free(self, offsets: list[int]) -> None:
        for offset in offsets:
            self._taken.remove(offset)
            fcntl.lockf(self.fd, fcntl.LOCK_UN, 1, offset)

    def _lock(self, offset: int) -> bool:
        try:
            fcntl.lockf(self.fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, offset)
        except (BlockingIOError, PermissionError):      # both mean that another process has it
            return False
        return True

    @contextlib.contextmanager
    def _head(self) -> Iterator[None]:
        fcntl.lockf(self.fd, fcntl.LOCK_EX, HEAD.size, 0)
        try:
            yield
        finally:
            fcntl.lockf(self.fd, fcntl.LOCK_UN, HEAD.size, 0)

    def is_settled(self) -> bool:
        """Is it old enough to grant leases? A time in the future is from before the last start of the machine."""
        made_at, _ = HEAD.unpack(os.pread(self.fd, HEAD.size, 0))
        return not 0 <= boot_time() - made_at < SETTLES_S

    def next_epoch(self, least: int) -> int:
        with self._head():
            made_at, last = HEAD.unpack(os.pread(self.fd, HEAD.size, 0))
            epoch = max(last + 1, least)
            os.pwrite(self.fd, HEAD.pack(made_at, epoch), 0)
        return epoch


_lock = real_lock()
_files: dict[Path, _LockFile] = {}


def _file_in(folder: Path) -> _LockFile:
    file = _files.get(folder)
    if file is None or not file.is_there():
        if file is not None:
            os.close(_files.pop(folder).fd)     # forgotten first, because making a new one may fail
        folder.mkdir(mode=0o700, exist_ok=True)
        found = folder.lstat()
        if found.st_uid != os.geteuid() or found.st_mode & 0o077:
            raise RefusedError(f"PEER_ARBITER=host: {folder} must belong to this user, with the mode 700")
        file = _files[folder] = _LockFile(folder / "leases")
    return file


def _forget() -> None:
    """In a forked child, which has none of its parent's locks."""
    global _lock
    _lock = real_lock()
    for file in _files.values():
        os.close(file.fd)
    _files.clear()


os.register_at_fork(after_in_child=_forget)

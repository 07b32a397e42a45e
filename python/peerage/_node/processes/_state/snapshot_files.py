"""Names, locks and removes the files of a fleet's snapshots on this host.

    FLEET.MASTER.RANDOM.partial     being written
    FLEET.MASTER.RANDOM.snapshot    complete
    FLEET.MASTER.guests.journal     the later writes of a worker that steps back, or of a guest of release 0.2.0
    FLEET.MASTER.TAG.journal        a sentinel of the journal (journal_folder.py)
    FLEET.MASTER.RANDOM.rejected    the last worker that tried could not restore it; kept until the next snapshot
    FLEET.MASTER.last.hosts         the other hosts at the last stop (host_files.py)
    FLEET.MASTER.last.listed        which hosts of PEERS have had a worker, and how they have left
    FLEET.MASTER.RANDOM.throttles   the throttles of the fleet, as a worker knew them when it left (saved_throttles.py)
    FLEET.MASTER.RANDOM.spares      set values that a worker has also handed off
    witness.any.RANDOM.partial      empty; releases up to 0.8.0 remove it as abandoned, which voids those spares

A file is valid while the process MASTER lives; in a state directory, MASTER is "any". Writers and claimers hold `flock`
on the files themselves, so a crash leaves no lock behind.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import os
import secrets
import shutil
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from .... import _native
from ...._config.settings import show
from .._masters import has_ended, identity, is_private_folder
from .._servers import SERVERS

ANY_MASTER = "any"
SNAPSHOT = ".snapshot"
HOSTS = ".hosts"
LISTED = ".listed"
SPARES = ".spares"
THROTTLES = ".throttles"
WITNESS = "witness."
SUFFIXES = SNAPSHOT, HOSTS, LISTED, SPARES, THROTTLES, ".partial", ".journal", ".rejected"
WAIT_S = 20.0  # the longest wait for another process's lock; servers commonly kill a worker after 30 s
POLL_S = 0.005
ABANDONED_S = 600.0  # the age at which a partial file counts as abandoned
REVOKED_S = 2  # this modification time marks a file that could not be renamed to .rejected

Opened = dict[Path, int]  # the descriptor of each open file


class PartialSnapshot:
    """A snapshot that is being written."""

    def __init__(self, path: Path, final: Path, fd: int, is_durable: bool) -> None:
        self._path = path
        self._final = final
        self.fd = fd
        self._is_durable = is_durable

    def complete(self) -> Path:
        """Give the file its final name, by which readers find it, and return that path."""
        if self._is_durable:
            os.fsync(self.fd)
        if self._final.suffix == SPARES:
            witness = _witness_of(self._final)
            witness.touch(0o600)
            os.utime(witness, (time.time(), time.time() - 2 * ABANDONED_S))
        snapshot = self._path.rename(self._final)
        if self._is_durable:
            sync_folder(self._path.parent)
        return snapshot


class SnapshotFiles:
    """Manages one fleet's snapshots in one directory. The methods raise OSError.

    A snapshot from before the Unix time `results_since` gives only its set values."""

    def __init__(self, settings: Mapping[str, Any], master_pid: int, results_since: float = 0.0) -> None:
        self._results_since = results_since
        label = settings.get("label", "default")
        self._master_pid = master_pid
        self.is_durable = "state_dir" in settings
        if self.is_durable:
            self.folder = Path(settings["state_dir"])
            self.master = ANY_MASTER
            self._fleets = [digest(label)]
        else:
            # All of a user's applications share this folder, and may have the same label.
            self.folder = Path(f"/tmp/peerage-{os.geteuid()}/snapshots")
            self.master = identity(master_pid)
            self._fleets = [digest(f"{label}\0{secret.lower()}") for secret in show(settings["secret"]).split(",")]
        self.fleet = self._fleets[0]

    def next_master(self) -> str:
        """Return the master for which new files are named: the present one, or its successor if it has one."""
        if self.is_durable:
            return ANY_MASTER
        return identity(max(server.next_master(self._master_pid) for server in SERVERS)) or self.master

    @staticmethod
    def master_of(opened: Opened) -> str:
        return next(iter(opened)).name.split(".")[1]

    def pending(self) -> list[Path]:
        """Return the snapshots and logs of writes that wait to be restored, or are being written."""
        return [path for path in self.find(".partial", ".snapshot", ".journal") if not _is_sentinel(path)]

    def has_snapshots(self) -> bool:
        with contextlib.suppress(OSError):  # the code that opens the snapshots reports the error
            return any(path.suffix == ".snapshot" for path in self.pending())
        return False

    def sentinels(self) -> list[Path]:
        return [path for path in self.find(".journal") if _is_sentinel(path)]

    def find(self, *suffixes: str) -> list[Path]:
        """Return this fleet's files with these suffixes, and remove the abandoned files of any fleet."""
        if not self.is_private():
            return []
        found = []
        for path in sorted(self.folder.iterdir()):
            if path.name.count(".") != 3 or path.suffix not in SUFFIXES or path.name.startswith(WITNESS):
                continue
            if self._is_abandoned(path):
                self._abandon(path)
            elif path.name.partition(".")[0] in self._fleets and path.suffix in suffixes:
                found.append(path)
        return found

    def _is_abandoned(self, path: Path) -> bool:
        fleet, master = path.name.split(".")[:2]
        if not self.is_durable:  # don't wait for this fleet's files, or a restarted container would restore them
            if fleet in self._fleets:
                return has_ended(master, patience_s=0)
            return has_ended(master)
        with contextlib.suppress(FileNotFoundError):
            if master == ANY_MASTER and path.suffix == ".partial":
                return time.time() - path.stat().st_mtime > ABANDONED_S
        return False

    def _abandon(self, path: Path) -> None:
        """Remove an abandoned file. If it is a sentinel, and no other master has one, remove its journal too."""
        path.unlink(missing_ok=True)
        _witness_of(path).unlink(missing_ok=True)
        master, tag = path.name.split(".")[1:3]
        if not _is_sentinel(path) or not tag.isalnum():
            return
        sentinels = list(self.folder.glob(f"*.*.{tag}.journal"))
        # After a secret rotation, one master has a sentinel for each secret.
        same_master = [other for other in sentinels if other.name.split(".")[1] == master]
        self.remove(same_master)
        if sentinels == same_master:
            shutil.rmtree(self.folder / f"{tag}.journals", ignore_errors=True)

    def is_private(self) -> bool:
        """Return whether the folder exists and can be trusted. Another user may have made the one in /tmp first."""
        return self.folder.is_dir() and (self.is_durable or is_private_folder(self.folder.parent))

    @contextlib.contextmanager
    def opened(self, exclusively: bool) -> Iterator[Opened]:
        """Open all snapshots and journals for the block, once nobody writes or claims one.

        They stay locked only if opened `exclusively`. A guest may be suspended at any time, so it keeps no lock."""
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

    def claim_spares(self) -> Iterator[tuple[Path, int]]:
        """Open each file of spares that no other process claims, and remove it after its use.

        A file is removed unread if an earlier release has run here since, whose pattern deletes don't revoke spares."""
        for path in self.find(SPARES):
            with contextlib.suppress(BlockingIOError, FileNotFoundError), _locked(path, exclusively=True) as fd:
                if _witness_of(path).exists():
                    yield path, fd
                self._abandon(path)

    def restore(self, native: _native.Node, opened: Opened) -> None:
        """Merge all of the files into the node, or none: one may hold the tombstones for the values in another.

        The oldest is merged first, because a tombstone older than the horizon (tombstone retention) deletes the present
        value, but is not kept."""
        if opened and not os.access(self.folder, os.W_OK, effective_ids=True):
            raise PermissionError("the directory is not writable")
        if any(os.fstat(fd).st_mtime == REVOKED_S for fd in opened.values()):
            raise OSError("they may lack the deletes of a time without write access")
        in_order = sorted(opened, key=lambda path: (is_journal(path), os.fstat(opened[path]).st_mtime_ns))
        for verify_only in True, False:
            for path in in_order:
                skips_results = os.fstat(opened[path]).st_mtime < self._results_since
                if problem := native.restore(opened[path], is_journal(path), verify_only, skips_results):
                    raise OSError(f"{path.name} {problem}")

    def make_folder(self) -> None:
        if self.is_durable:
            make_durably(self.folder, parents_mode=0o755)
            return
        self.folder.parent.mkdir(0o700, parents=True, exist_ok=True)
        if not is_private_folder(self.folder.parent):
            raise PermissionError(f"{self.folder.parent} is open to other users")
        self.folder.mkdir(0o700, exist_ok=True)

    @contextlib.contextmanager
    def created(self, suffix: str = SNAPSHOT) -> Iterator[PartialSnapshot]:
        """Create a snapshot. Readers wait for it until the block ends, and see it if the block completes it."""
        self.make_folder()
        if suffix == SNAPSHOT:
            self.remove(self.find(".rejected"))
        path = self.folder / f"{self.fleet}.{self.next_master()}.{secrets.token_hex(8)}.partial"
        if suffix in (HOSTS, LISTED):
            final = path.with_suffix("").with_suffix(f".last{suffix}")
        else:
            final = path.with_suffix(suffix)
        fd = self._create(path, os.O_EXCL)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX)
            yield PartialSnapshot(path, final, fd, self.is_durable)
        finally:
            path.unlink(missing_ok=True)
            release(fd)

    def open_log(self) -> int:
        """Open the file for the writes that follow a snapshot. The host's processes share that file."""
        return self._create(self.folder / f"{self.fleet}.{self.next_master()}.guests.journal", os.O_APPEND)

    def touch(self, path: Path) -> None:
        os.close(self._create(path, os.O_NONBLOCK))

    def _create(self, path: Path, flags: int) -> int:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_NOFOLLOW | flags, 0o600)
        if os.geteuid() == 0 and os.fstat(fd).st_nlink == 1:
            with contextlib.suppress(OSError):
                os.fchown(fd, self.folder.stat().st_uid, -1)
        return fd

    def make_inside(self, folder: Path) -> None:
        """Make a subfolder. If root runs a command beside another user's service, that user gets the subfolder."""
        folder.mkdir(0o700, exist_ok=True)
        if os.geteuid() == 0:
            fd = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            with contextlib.suppress(OSError):
                os.fchown(fd, self.folder.stat().st_uid, self.folder.stat().st_gid)
            os.close(fd)

    def remove(self, paths: list[Path]) -> None:
        """Remove files durably, journals last. A snapshot that stays without its journals would undo deletes."""
        for path in sorted(paths, key=is_journal):
            path.unlink(missing_ok=True)
        if paths and self.is_durable:
            sync_folder(self.folder)

    def reject(self) -> None:
        """Set the snapshots and their logs aside, so that no later start restores them."""
        for path in sorted(self.find(".snapshot", ".journal"), key=is_journal):
            if not _is_sentinel(path):
                try:
                    path.replace(path.with_suffix(".rejected"))
                except PermissionError:  # the file's owner may still set its timestamp
                    os.utime(path, (REVOKED_S, REVOKED_S), follow_symlinks=False)
                    raise
        if self.is_durable:
            sync_folder(self.folder)


def with_folder(settings: Mapping[str, Any], folder: str | Path | None) -> dict[str, Any]:
    """Return the settings with another state directory, or with none."""
    others = {name: value for name, value in settings.items() if name != "state_dir"}
    return {**others, "state_dir": str(folder)} if folder else others


def is_writable(folder: str | Path) -> bool:
    return os.access(folder, os.W_OK | os.X_OK, effective_ids=True)


def make_durably(folder: Path, parents_mode: int) -> None:
    """Make a private folder with its parents, so that they outlive a power loss."""
    missing = [path for path in (folder, *folder.parents) if not os.path.exists(path)]
    folder.parent.mkdir(parents_mode, parents=True, exist_ok=True)
    folder.mkdir(0o700, exist_ok=True)
    for made in missing:
        with contextlib.suppress(PermissionError):  # a parent may be writable, but not readable
            sync_folder(made.parent)


def sync_folder(folder: Path) -> None:
    """Write a folder's entries to disk, so that they outlive a power loss, if its file system can do that."""
    fd = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(fd)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
    finally:
        os.close(fd)


def is_journal(path: Path) -> bool:
    return path.suffix == ".journal"


def _witness_of(path: Path) -> Path:
    return path.with_name(f"{WITNESS}{ANY_MASTER}.{path.name.split('.')[2]}.partial")


def _is_sentinel(path: Path) -> bool:
    return is_journal(path) and not path.name.endswith(".guests.journal")


@contextlib.contextmanager
def _locked(path: Path, exclusively: bool) -> Iterator[int]:
    fd = os.open(path, os.O_RDWR | os.O_NOFOLLOW)  # a file that can't be changed can't be consumed
    try:
        fcntl.flock(fd, (fcntl.LOCK_EX if exclusively else fcntl.LOCK_SH) | fcntl.LOCK_NB)
        if not exclusively:
            fcntl.flock(fd, fcntl.LOCK_UN)
        yield fd
    finally:
        release(fd)


def release(fd: int) -> None:
    """Unlock and close a file. Closing is not enough, because a forked child may share the lock."""
    with contextlib.suppress(OSError):
        fcntl.flock(fd, fcntl.LOCK_UN)
    os.close(fd)


def digest(text: str) -> str:
    return hashlib.blake2b(text.encode(), digest_size=8, person=b"peerage snapshot").hexdigest()

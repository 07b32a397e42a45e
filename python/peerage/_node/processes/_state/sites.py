"""Decides which application uses a PEER_STATE_DIR that two of them have inherited.

A process does as living workers with one of its secrets do. Without any, it leaves the directory to workers with
another secret and another PEER_PORT. The secret alone can't decide: a worker with a mistyped one must be refused.

Each worker holds a shared `flock` on a file for each of its secrets:

    FLEET.sites/PORT.SECRET.in      it uses the directory
    FLEET.sites/PORT.SECRET.out     it leaves the directory to another application
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
import weakref
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ...._config.settings import show
from .._shortage import is_shortage
from .snapshot_files import POLL_S, SnapshotFiles, digest, release

DEFAULT_PORT = 7946
LOCK_WAIT_S = 2.0  # the longest wait for a lock, because the process that holds it may be suspended

_of_process: weakref.WeakSet[ApplicationSite] = weakref.WeakSet()


class SiteClaim(NamedTuple):
    """Holds the three parts of a claim's file name."""

    port: str
    secret: str  # a digest
    use: str  # "in" or "out"


class ApplicationSite:
    """Holds one node's claim on PEER_STATE_DIR for its application.

    It ignores a directory that can't be used, because the journal reports that."""

    def __init__(self, settings: Mapping[str, Any], is_guest: bool) -> None:
        self._files = SnapshotFiles(settings, 0)
        self._is_guest = is_guest
        self._folder = (self._files.folder / f"{self._files.fleet}.sites").absolute()
        self._port = str(port_of(settings))
        self._secrets = {digest(secret.strip().lower()) for secret in show(settings["secret"]).split(",")}
        self._is_in = True
        self.users: list[SiteClaim] = []  # the claims of the living workers that used the directory at `enter`
        self.is_of_other_secret = False  # at `enter`, only workers with another secret used the directory
        self._held: list[int] = []
        _of_process.add(self)

    def enter(self) -> bool:
        """Decide whether this process may use the directory, record that in a claim, and return it.

        Raise OSError if descriptors are short."""
        try:
            if not self._is_guest:
                self._files.make_folder()
                self._files.make_inside(self._folder)
            with self._folder_locked():
                living = self._living()
                self._is_in = self._may_use(living)
                self.users = [claim for claim in living if claim.use == "in"]
                secrets = {claim.secret for claim in self.users}
                self.is_of_other_secret = bool(secrets) and secrets.isdisjoint(self._secrets)
                self._claim()
        except OSError as error:
            if is_shortage(error):
                self.close_files()
                raise
        return self._is_in

    def take_over(self, vacate: Callable[[], bool]) -> bool:
        """Enter the directory that this worker has left to others, and return whether it could. Raise OSError.

        It follows a worker of its own application. Otherwise the others must have gone, and `vacate` must succeed."""
        with self._folder_locked():
            users = {claim.secret for claim in self._living() if claim.use == "in"}
            may_use = not users.isdisjoint(self._secrets) if users else vacate()
            if may_use:
                self.close_files()
                self._is_in = True
                self._claim()
        return may_use

    def _living(self) -> list[SiteClaim]:
        return [SiteClaim(*path.name.split(".")) for path in self._paths() if _is_held(path)]

    def _may_use(self, living: list[SiteClaim]) -> bool:
        if own := {claim.use for claim in living if claim.secret in self._secrets}:
            return "in" in own
        users = [claim for claim in living if claim.use == "in"]
        return not users or self._may_join(users)

    def _may_join(self, users: list[SiteClaim]) -> bool:
        """Return whether this process belongs with workers that have none of its secrets."""
        return any(user.port == self._port for user in users)

    def _paths(self) -> list[Path]:
        return [path for path in self._folder.iterdir() if path.name.count(".") == 2]

    def _claim(self) -> None:
        if self._is_guest:
            return
        for secret in self._secrets:
            path = self._folder / ".".join(SiteClaim(self._port, secret, "in" if self._is_in else "out"))
            self._files.touch(path)
            self._held.append(_open(path))
            _lock_or_time_out(self._held[-1], fcntl.LOCK_SH)

    def set_claimed(self, is_claimed: bool) -> None:
        """Renew or withdraw this worker's claim.

        A worker that can't join must withdraw, or it would keep out the successors of those who use the directory."""
        if not is_claimed:
            self.leave()
        elif not self._held and not self._is_guest:
            with contextlib.suppress(OSError), self._folder_locked():
                self._claim()

    def leave(self) -> None:
        """Withdraw this worker's claim, and remove the files that nobody holds any more."""
        if not self._held:
            return
        self.close_files()
        with contextlib.suppress(OSError), self._folder_locked():
            for path in self._paths():
                if not _is_held(path):
                    path.unlink()

    def close_files(self) -> None:
        while self._held:
            os.close(self._held.pop())

    @contextlib.contextmanager
    def _folder_locked(self) -> Iterator[None]:
        fd = _open(self._folder)
        try:
            _lock_or_time_out(fd, fcntl.LOCK_EX)
            yield
        finally:
            release(fd)


def port_of(settings: Mapping[str, Any]) -> int:
    return int(settings.get("port", DEFAULT_PORT))


def _open(path: Path) -> int:
    return os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)


def _try_lock(fd: int, how: int) -> bool:
    try:
        fcntl.flock(fd, how | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _lock_or_time_out(fd: int, how: int) -> None:
    until = time.monotonic() + LOCK_WAIT_S
    while not _try_lock(fd, how) and time.monotonic() < until:
        time.sleep(POLL_S)


def _is_held(path: Path) -> bool:
    fd = _open(path)
    try:
        return not _try_lock(fd, fcntl.LOCK_EX)
    finally:
        release(fd)


def _close_inherited() -> None:
    """Close the claims that a forked child has inherited, so that it does not keep them alive."""
    for site in list(_of_process):
        site.close_files()


os.register_at_fork(after_in_child=_close_inherited)

"""Starts and closes a native node so that its cache outlives it (docs/RESTARTS.md).

A node that has nobody to hand off to writes a snapshot. A worker claims snapshots: it merges and removes them.
A guest may be killed at any time, so it only borrows them: it leaves them there, and appends its writes to a journal.
"""

from __future__ import annotations

import contextlib
import logging
import os
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from .. import _native, greenlets
from ._exits import signals_deferred
from ._role import Role
from ._snapshot_files import POLL_S, Opened, SnapshotFiles, is_journal

log = logging.getLogger("peerage")

DRAIN_S_MAX = 5.0               # as in the engine
TAKEOVER_S = 3.0                # until a worker that has claimed the snapshots owns their keys
TRAIL_S = 5.0                   # guests append to a claimed journal until they hear of the worker
JOURNAL_BYTES_MAX = 64 << 20    # guests that write so much are the fleet now, and claim the snapshots


class WarmRestart:
    """For one life of a native node. Its methods block, except for `is_due`."""

    def __init__(self, native: _native.Node, settings: Mapping[str, Any], role: Role, is_used: bool) -> None:
        self._native, self._settings, self._role, self._is_used = native, settings, role, is_used
        self._lock = greenlets.real_lock()
        self._is_running = self._has_warned = False
        self._epoch = 0
        self._borrowed: set[Path] = set()
        self._journal: int | None = None
        self._trailed: dict[int, int] = {}      # descriptors of claimed journals, and the bytes merged of each
        self._trail_until = 0.0

    def _files(self) -> SnapshotFiles | None:
        if not self._is_used or self._role.process.in_development:
            return None
        return SnapshotFiles(self._settings, self._role.process.master_pid)

    # -- restoring -------------------------------------------------------------------------------

    def start(self, demanded: bool) -> None:
        """A worker restores before it joins, and the host's other workers wait for that. A guest can't know before
        whether there are workers."""
        files, is_guest = self._files(), self._role.is_guest
        were_pending = False
        with contextlib.suppress(OSError):      # `catch_up` reports it
            were_pending = bool(is_guest and files and any(path.suffix == ".snapshot" for path in files.pending()))
        with self._claimed(files) if files and not is_guest else contextlib.nullcontext():
            self._native.start(demanded)
        self._is_running = True
        self._native.caught_up(self._epoch)
        self.catch_up()
        if files and is_guest and self._journal is None and not self._has_warned:
            self._await_worker(were_pending)

    def _await_worker(self, has_claimed: bool) -> None:
        """A worker is about to take over. Until then this guest would own keys without their values or a journal."""
        until = time.monotonic() + TAKEOVER_S
        while self._native.heir_epoch() and time.monotonic() < until:
            if not has_claimed and not any(m.joining and not (m.guest or m.observer) for m in self._native.members()):
                return
            time.sleep(POLL_S)

    @property
    def has_borrowed(self) -> bool:
        return self._journal is not None

    def is_due(self) -> bool:
        """Has a member left, and perhaps left a snapshot for this node?"""
        return self._is_used and (self._was_claimed() or self._native.heir_epoch() not in (0, self._epoch))

    def _was_claimed(self) -> bool:
        """Workers may have come and gone unseen while this guest was suspended."""
        return self._journal is not None and not any(path.exists() for path in self._borrowed if not is_journal(path))

    def catch_up(self) -> None:
        if not self._is_running:        # the callback thread must not wait for `close`
            return
        with self._lock:
            self._trail(ends=time.monotonic() > self._trail_until)
            if not self._is_running or not (self.is_due() or self._journal is not None):
                return
            epoch, files = self._native.heir_epoch(), self._files()
            if files and self._role.is_guest:
                with self._reporting(files):
                    self._check_journal(files)
                    if epoch not in (0, self._epoch):
                        self._borrow(files)
            elif files:
                with self._claimed(files):
                    self._close_journal(files)      # of its time as a guest
            self._epoch = epoch
            self._native.caught_up(epoch)

    @contextlib.contextmanager
    def _claimed(self, files: SnapshotFiles) -> Iterator[None]:
        """If the block fails, the files stay for the next start."""
        merged: Opened = {}
        with contextlib.ExitStack() as turn:
            with self._reporting(files):
                opened = turn.enter_context(files.opened(exclusively=True))
                with self._reporting(files):
                    self._verify(files, opened)
                    self._merge(opened)
                    merged = opened
            yield
            if merged:
                with self._reporting(files):
                    self._trailed |= {os.dup(fd): 0 for path, fd in merged.items() if is_journal(path)}
                    self._trail_until = time.monotonic() + TRAIL_S
                    self._trail(ends=False)
                    files.remove(list(merged))
                    log.info("Restored the cache from %s", files.folder)

    def _trail(self, ends: bool) -> None:
        for fd, merged_bytes in list(self._trailed.items()):
            self._trailed[fd] = os.fstat(fd).st_size
            if self._trailed[fd] != merged_bytes:
                self._native.restore(fd, True, False)
            if ends:
                del self._trailed[fd]
                os.close(fd)

    def _borrow(self, files: SnapshotFiles) -> None:
        with files.opened(exclusively=False) as opened:
            if all(is_journal(path) or path in self._borrowed for path in opened):
                return
            new = {path: fd for path, fd in opened.items() if is_journal(path) or path not in self._borrowed}
            self._borrowed = set(opened)
            self._verify(files, new)
            if self._journal is None:
                try:
                    self._journal = files.open_journal(next(iter(new)))
                except OSError:
                    files.reject()      # they would undo this guest's writes
                    raise
                self._native.journal(self._journal)
            self._merge(new)

    def _verify(self, files: SnapshotFiles, opened: Opened) -> None:
        """All or nothing: one file may hold the tombstones for the values in another."""
        if opened and not os.access(files.folder, os.W_OK, effective_ids=True):
            raise PermissionError("the directory is not writable")
        for path, fd in opened.items():
            self._read(path, fd, verify_only=True)

    def _merge(self, opened: Opened) -> None:
        """The oldest first: a tombstone from beyond the horizon deletes what is there, but does not stay."""
        for path in sorted(opened, key=lambda path: (is_journal(path), os.fstat(opened[path]).st_mtime_ns)):
            self._read(path, opened[path], verify_only=False)

    def _read(self, path: Path, fd: int, verify_only: bool) -> None:
        if problem := self._native.restore(fd, is_journal(path), verify_only):
            raise OSError(f"{path.name} {problem}")

    @contextlib.contextmanager
    def _reporting(self, files: SnapshotFiles) -> Iterator[None]:
        """A worker goes on without the files, so they must not be used later. A guest's secret may be wrong."""
        try:
            yield
        except OSError as error:
            if not self._has_warned:
                log.warning("Starting without the snapshots in %s: %s", files.folder, error)
            self._has_warned = True
            if not self._role.is_guest:
                with contextlib.suppress(OSError):
                    files.reject()

    def _check_journal(self, files: SnapshotFiles) -> None:
        if self._journal is None:
            return
        if os.fstat(self._journal).st_size > JOURNAL_BYTES_MAX:
            files.remove(files.pending())
        if self._was_claimed():
            self._epoch = 0     # there may be new snapshots
            self._close_journal(files)

    def _close_journal(self, files: SnapshotFiles) -> None:
        fd, self._journal = self._journal, None
        if fd is not None:
            self._native.journal(-1)
            with contextlib.suppress(OSError):
                files.sync(fd)
            os.close(fd)

    # -- saving ----------------------------------------------------------------------------------

    def close(self, drain_ms: int) -> None:
        with self._lock:
            files = self._files() if self._is_running else None
            self._is_running = False
            self._trail(ends=True)
            if files and self._journal is not None:
                self._native.close(drain_ms)
                self._close_journal(files)
            elif files and files.can_save and drain_ms and self._may_own():
                with signals_deferred():
                    until = time.monotonic() + min(drain_ms / 1000, DRAIN_S_MAX)
                    if not self._hand_off(until):
                        self._save(files, until)
                self._native.close(0)
            else:
                self._native.close(drain_ms)

    def _may_own(self) -> bool:
        """A guest that could not read the snapshots must not spoil them with its own."""
        if not self._role.is_guest:
            return True
        return not self._has_warned and all(member.guest or member.observer for member in self._native.members())

    def _hand_off(self, until: float) -> bool:
        return self._native.drain(max(int((until - time.monotonic()) * 1000), 1))

    def _save(self, files: SnapshotFiles, until: float) -> None:
        try:
            with files.created() as fd:
                if self._hand_off(until):   # a worker that joined before the file existed does not wait for it
                    return
                self._native.close(0)       # whoever sees this node leave finds the file, and no write comes after it
                self._native.save(fd)
        except (OSError, MemoryError) as error:
            log.warning("No snapshot was written to %s, so this worker's entries are lost: %s", files.folder, error)

"""Starts and closes a native node so that its cache outlives it (docs/operate/restarts.md).

On one host the engine's journal does that, and this module only opens it. Without a journal, and on several hosts, a
node that has nobody to hand off to writes a snapshot. The next owner claims the snapshot: it merges and removes the
file. A guest (client-only member) only borrows it: the file stays until the guest's first write.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import logging
import os
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

from .... import _native
from ...._base import greenlets
from ...._config.settings import show
from .. import _fatal_sigterm
from .._exits import signals_deferred
from .._masters import vouch_for
from .._role import Role
from .._servers import embedding_server
from .._servers.base import Heartbeat
from .._shortage import as_engine_error, is_shortage
from . import saved_throttles
from .custody import JOURNAL_FILLING, JOURNAL_OFF, JOURNAL_WHOLE, Custody
from .early_leave import EarlyLeave
from .heartbeat_keeper import HeartbeatKeeper
from .host_files import HostFiles
from .journal_folder import JournalFolder
from .last_worker import is_last, warn_if_last
from .life_signs import Death, LifeSigns
from .places import Places
from .roster import Roster, is_apart
from .snapshot_files import Opened, SnapshotFiles, is_journal
from .step_back import StepBack
from .stop_clock import StopClock
from .stranded import StrandedWrites
from .successors import Successors

log = logging.getLogger("peerage")

DRAIN_S_MAX = 5.0  # the longest handoff, as in the engine, unless it goes to successors
TAKEOVER_S = 3.0  # the longest wait until a worker that has claimed the snapshots owns their keys
FILLING_S = 10.0  # the longest wait until the journal has what a guest has restored
POLL_S = 0.005
STEP_BACK_POLL_S = 0.05


class State(enum.Enum):
    """Says where a node is in its life: STOPPED -> RUNNING -> STOPPED.

    In between, a guest may end up LOCKED_OUT, and a worker may step back and return."""

    STOPPED = enum.auto()
    RUNNING = enum.auto()
    LOCKED_OUT = enum.auto()  # the guest could not read the snapshots, so it must not add one of its own
    STEPPED_BACK = enum.auto()  # the worker claims no snapshot, because that would be lost if it is killed


class WarmRestart:
    """Restores a native node's cache at its start, and saves it at its close. All methods but `is_due` block."""

    def __init__(self, native: _native.Node, places: Places, role: Role, is_used: bool) -> None:
        self._native = native
        self._choice = places
        self._role = role
        self._is_used = is_used
        self._lock = greenlets.real_lock()
        self._state = State.STOPPED
        self._epoch = 0
        self._warn_once = functools.cache(log.warning)
        self._borrowed: set[Path] = set()
        self._journal: JournalFolder | None = None
        self._master = ""  # the master process to which the journal is tied
        self._roster = Roster(places.settings)
        self._keeper = HeartbeatKeeper(native)
        self._step_back: StepBack | None = None  # while the state is STEPPED_BACK
        self._starting = greenlets.real_lock()
        self._stop_clock = StopClock(role)
        self._watches_stop = False  # a thread runs `_watch_stop`
        self._closing = greenlets.Wakeup()
        self._early_leave: EarlyLeave | None = None  # set once half of the graceful timeout has passed
        self._successors: Successors | None = None  # set in a worker that has a master
        self._host_files: HostFiles | None = None  # set in a worker that can save files
        self._life_signs: LifeSigns | None = None  # set in a worker, once it has started
        self._savers: list[Callable[[], None]] = []
        self.stranded: StrandedWrites | None = None

    def before_each_handoff(self, save: Callable[[], None]) -> None:
        """Register a function that stores other state as set values before any handoff. Any thread may call it."""
        self._savers.append(save)

    def _save_other_state(self) -> None:
        if not self._is_stopped():
            for save in self._savers:
                save()

    @property
    def _settings(self) -> Mapping[str, Any]:
        return self._choice.settings

    @property
    def _has_redis(self) -> bool:
        return bool(show(self._settings.get("redis_url")))

    def _custody(self) -> Custody:
        return Custody.of(self._native)

    def _places(self) -> list[SnapshotFiles]:
        """Return the places for snapshots, the preferred one first."""
        return self._choice.in_order() if self._saves else []

    @property
    def _saves(self) -> bool:
        return self._is_used and not self._role.process.in_development

    # -- the journal -----------------------------------------------------------------------------

    def _keep_journal(self, files: SnapshotFiles, master: str = "") -> None:
        """Open the journal if that is possible now, and recreate its folder if that has been removed.

        Another process may make the folder later, and a cleaner of /tmp may remove it. `master` is the master of the
        snapshots that a guest has restored."""
        if self._journal and os.path.exists(self._journal.path):
            return
        try:
            folder = self._journal or JournalFolder(files, self._settings)
            self._master = self._master or files.master or master
            if folder.prepare(self._master, stands_in=bool(master)) and not self._journal:
                folder.open(self._native, self._master)
                self._journal = folder
        except OSError as error:
            if not self._role.is_guest:
                self._warn_once(
                    "The journal in %s can't be written (%s): a crash of all workers would lose the set values",
                    files.folder,
                    error.strerror or str(error),
                )

    def may_recover(self) -> bool:
        """Return whether this host has a journal of the fleet, which a start may have to read."""
        with contextlib.suppress(OSError, _native.SettingError):  # the start reports the error
            self._choose_places()
            return any(JournalFolder(files, self._settings).has_files for files in self._places())
        return False

    @property
    def stands_in(self) -> bool:
        """Whether this is a guest that holds the entries of stopped workers."""
        return self._role.is_guest and (bool(self._borrowed) or self._custody().has_recovered)

    # -- restoring -------------------------------------------------------------------------------

    @as_engine_error()
    def start(self, demanded: bool) -> None:
        """Start the native node, and restore its cache.

        A worker restores before it joins, and the host's other workers wait for that. A guest joins first, because it
        can't know in advance whether there are workers."""
        process = self._role.process
        if process.kind == "worker" and not self._role.is_guest and self._places():
            self._keeper.start(self._watch)
            if process.master_pid:
                self._successors = Successors(self._native, self._settings, process.master_pid)
        try:
            with self._starting, self._keeper.kept():
                self._postpone_sigterm()
                self._start(demanded)
        finally:
            if self._is_stopped():
                self._keeper.stop()
                _fatal_sigterm.release_for(self._close_after_start)

    def _start(self, demanded: bool) -> None:
        self._choose_places()
        places = self._places()
        is_guest = self._role.is_guest
        # A master leaves its writes to its own workers.
        is_master = self._role.process.kind == "master"
        if is_guest and self._is_used and not is_master:
            self.stranded = StrandedWrites(self._native, self._settings, lambda: self.stands_in)
        were_pending = is_guest and any(files.has_snapshots() for files in places)
        if places:
            self._roster.make()
        if places and places[-1].master:
            vouch_for(places[-1].master)
        if not self._role.process.in_development:
            self._roster.open(self._native)
        if places:
            self._keep_journal(places[0])
            self._read_host_files(places[0])
        with contextlib.ExitStack() as claims:
            if not is_guest and self._custody().has_access:
                for files in places:
                    claims.enter_context(self._claimed(files))
            self._native.start(demanded)
        self._state = State.RUNNING
        self._native.caught_up(self._epoch)
        if not is_guest or self._custody().heir_epoch:  # if workers are running, a guest asks them instead
            saved_throttles.read_files(self._native, places + self._choice.abandoned)
        self.catch_up()
        if places and is_guest and self._state is State.RUNNING and not self._borrowed:
            # A worker is about to take over. Until then this guest would own keys without their values.
            self._wait_while_owning(TAKEOVER_S, lambda: were_pending or self._has_joining_worker())
        if self.stranded:
            self.stranded.note_start()

    def _read_host_files(self, files: SnapshotFiles) -> None:
        host_files = HostFiles(self._native, files, bool(self._settings.get("peers")) or self._has_redis)
        host_files.read_hosts()
        host_files.read_listed()
        if files.master and not self._role.is_guest:
            self._host_files = host_files
            if self._custody().has_access:
                host_files.claim_spares()

    def _has_joining_worker(self) -> bool:
        return any(member.joining and not (member.guest or member.observer) for member in self._native.members())

    def _choose_places(self) -> None:
        if self._saves:
            self._choice.choose(self._native)
            self._roster = Roster(self._settings)

    def _wait_while_owning(self, seconds: float, goes_on: Callable[[], bool]) -> None:
        """Wait at most `seconds` while `goes_on` holds. A guest's wait also ends when a worker owns its keys."""
        until = time.monotonic() + seconds
        while self._custody().heir_epoch and goes_on() and time.monotonic() < until:
            time.sleep(POLL_S)

    def is_due(self) -> bool:
        """Return whether a member has left since `catch_up`, and so may have left a snapshot for this node."""
        return self._is_used and self._custody().heir_epoch not in (0, self._epoch)

    def _is_stopped(self) -> bool:
        return self._state is State.STOPPED

    def catch_up(self) -> None:
        """Renew this node's files, and restore the snapshots that members have left since the last call."""
        if self._is_stopped():  # the callback thread must not wait for `close`
            return
        self._notice_stop()
        with self._lock:
            if self._is_stopped():
                return
            self._postpone_sigterm()
            self._choice.renew(has_journal=bool(self._journal))
            if places := self._places():
                self._roster.make()
                self._keep_journal(places[0])
                self._show_life()
            if self._host_files:
                self._host_files.expire()
                self._host_files.save_listed()
            if self._choice.site:
                self._choice.site.set_claimed(self._custody().has_access or not is_apart(self._native))
            if self.is_due():
                with self._keeper.kept():
                    self._claim_all()

    def _show_life(self) -> None:
        """Refresh a worker's liveness file. A worker that has left early expects to be killed, so it keeps none."""
        if not self._life_signs and not self._role.is_guest:
            self._life_signs = LifeSigns(self._settings, self._native.address())
        if self._life_signs and (self._early_leave or self._role.is_guest):
            self._life_signs.remove()
        elif self._life_signs:
            self._life_signs.touch()

    def read_deaths(self) -> list[Death]:
        """Return the recent deaths among this host's workers."""
        return self._life_signs.read_deaths() if self._life_signs else []

    def _claim_all(self) -> None:
        epoch = self._custody().heir_epoch
        if self._state is not State.STEPPED_BACK:
            for files in self._places():
                try:
                    with self._claimed(files):
                        pass
                except OSError:  # file descriptors have run out, so the next `catch_up` tries again
                    return
        self._epoch = epoch
        self._native.caught_up(epoch)

    @contextlib.contextmanager
    def _claimed(self, files: SnapshotFiles) -> Iterator[None]:
        """Restore the snapshots before the block, and remove them after it. A guest only borrows them.

        If the block fails, the files stay for the next start. A guest may be suspended, so it keeps no lock."""
        merged: Opened = {}
        with contextlib.ExitStack() as turn:
            with self._reporting(files, can_retry=not self._role.is_guest):
                opened = turn.enter_context(files.opened(exclusively=not self._role.is_guest))
                with self._reporting(files):
                    if opened and not (self._role.is_guest and opened.keys() <= self._borrowed):
                        writes = self._custody().writes
                        files.restore(self._native, opened)
                        merged = opened
            yield
            if merged:
                with self._reporting(files):
                    if self._role.is_guest:
                        self._borrow(merged, files.master_of(merged))
                    if not self._role.is_guest or self._custody().writes != writes:
                        files.remove(list(merged))
                    log.info("Restored the cache from %s", files.folder)

    def _borrow(self, merged: Opened, master: str) -> None:
        """Make a guest's first write remove the snapshots. The journal gets their entries first, since a guest may be
        killed."""
        self._keep_journal(self._places()[0], master)
        self._wait_while_owning(FILLING_S, lambda: self._custody().journal == JOURNAL_FILLING)
        for path in sorted(merged.keys() - self._borrowed, key=is_journal):
            self._native.remove_at_write(os.fsencode(path.absolute()))
            self._borrowed.add(path)

    @contextlib.contextmanager
    def _reporting(self, files: SnapshotFiles, *, can_retry: bool = False) -> Iterator[None]:
        """Log an error of the block, and go on without the snapshots.

        A worker rejects them, because its writes will make them outdated. A guest leaves them, as its secret may be
        wrong. With `can_retry`, a shortage of descriptors is raised instead, so that the next attempt finds the files.
        """
        try:
            yield
        except OSError as error:
            if can_retry and is_shortage(error):
                raise
            self._warn_once("Starting without the snapshots in %s: %s", files.folder, str(error))
            if self._role.is_guest:
                self._state = State.LOCKED_OUT
            else:
                with contextlib.suppress(OSError):
                    files.reject()

    # -- before a timeout ------------------------------------------------------------------------

    def _watch(self, heartbeat: Heartbeat) -> float:
        """Step back while the heartbeat is overdue and no journal has the entries. Return the time until the next call.

        The heartbeat's thread calls this method, and must not wait for a restore or a close."""
        if self._lock.acquire(False):
            try:
                if not self._is_stopped() and not self._early_leave:
                    self._follow(heartbeat.is_overdue())
            finally:
                self._lock.release()
        if self._step_back:
            return STEP_BACK_POLL_S
        return heartbeat.poll_s

    def _follow(self, is_overdue: bool) -> None:
        if is_overdue and (self._step_back or self._custody().journal != JOURNAL_WHOLE):
            if not self._step_back:
                log.warning("gunicorn is about to time this worker out: it hands its entries off")
                self._save_other_state()
            self._stepped_back().go_on(self._custody().pushes_taken)
        else:
            self._resume()

    def _resume(self) -> None:
        if self._step_back:
            self._state = State.RUNNING
            self._step_back.undo(self._claim_all)
            self._step_back = None

    def _stepped_back(self) -> StepBack:
        self._state = State.STEPPED_BACK
        self._step_back = self._step_back or StepBack(self._native, self._places())
        return self._step_back

    # -- a stop while requests are open ----------------------------------------------------------

    def _notice_stop(self) -> None:
        """Start the thread that protects the entries, if the server has told this worker to stop."""
        if not self._is_used:
            return
        self._stop_clock.look()
        if self._stop_clock.is_running and not self._watches_stop:
            self._watches_stop = True
            try:
                greenlets.start_thread("early-leave", self._watch_stop)
            except RuntimeError:  # no thread can be started
                self._watches_stop = False

    def _watch_stop(self) -> None:
        """Protect the entries from half of the graceful timeout on, until the node closes or outlives the stop.

        A worker that has stepped back is protected at once, because it may be killed before that time."""
        clock = self._stop_clock
        while not self._closing.wait(STEP_BACK_POLL_S):
            with self._lock:
                if self._is_stopped():
                    return
                if not clock.is_running:
                    self._stay()
                    return
                is_due = clock.is_stopping and (clock.is_past_half_time() or self._step_back)
                if (is_due or self._early_leave) and self._custody().has_access:
                    self._leave_early()

    def _leave_early(self) -> None:
        if not self._early_leave:
            self._save_other_state()
            places = self._places()
            if places:
                saved_throttles.write_file(self._native, self._role, places)
            volatile = places[0] if self._may_lose(places) else None
            self._early_leave = EarlyLeave(self._native, self._host_files, volatile, self._stop_clock.half_s)
        if self._early_leave.is_needed():
            step_back = self._stepped_back()
            self._early_leave.go_on(step_back)
            step_back.stop_being_guest()

    def _stay(self) -> None:
        """Become an ordinary worker again, because the program has outlived its server."""
        self._watches_stop = False
        if self._early_leave:
            self._early_leave = None
            self._native.stay()
            self._resume()
            if self._host_files:
                self._host_files.remove_list()

    # -- SIGTERM without a handler ---------------------------------------------------------------

    def _postpone_sigterm(self) -> None:
        if self._saves and not self._role.is_guest and not embedding_server():
            _fatal_sigterm.postpone_for(self._close_after_start)

    def _close_after_start(self, drain_ms: int) -> None:
        """Close the node, but first wait for a start that is under way. It may have claimed the snapshots."""
        with self._starting:
            self.close(drain_ms)

    # -- saving ----------------------------------------------------------------------------------

    def close(self, drain_ms: int) -> None:
        """Hand the entries off, or save them, and close the native node."""
        try:
            self._save_other_state()
            if self.stranded and self._role.is_guest and drain_ms and self._state is not State.STOPPED:
                self.stranded.await_handoff()
        finally:  # even if a signal interrupts that wait
            try:
                with self._keeper.kept():
                    self._close(drain_ms)
            finally:
                self._keeper.stop()
                _fatal_sigterm.release_for(self._close_after_start)
            if self._choice.site:
                self._choice.discard_results_at_stop()
                self._choice.site.leave()

    def _close(self, drain_ms: int) -> None:
        with self._lock:
            state = self._state
            self._state = State.STOPPED
            self._closing.set()
            if self._life_signs:
                self._life_signs.remove()
            if state is not State.STOPPED:
                _fatal_sigterm.postpone_during(self._close_after_start)
                self._choice.renew(has_journal=bool(self._journal))
            if state is not State.STOPPED and self._host_files:
                self._host_files.save_listed()
            places = []
            if state is not State.STOPPED and drain_ms and self._custody().has_access:
                places = self._places()
            may_save = not self._role.is_guest or self._guest_may_save(state)
            writable = [files for files in places if files.master and may_save]
            may_lose = self._may_lose(places)
            if not writable and not (places and self._journal) and not may_lose:
                self._native.close(drain_ms)
                return
            with signals_deferred():
                if self._host_files:
                    self._host_files.save_hosts()
                if self._successors and state is State.RUNNING and drain_ms >= DRAIN_S_MAX * 1000:
                    self._successors.hand_off()
                until = time.monotonic() + min(drain_ms / 1000, DRAIN_S_MAX)
                is_kept = self._native.drain(_ms_left(until))  # other workers or the journal have the entries
                lasting = [files for files in writable if files.is_durable]
                must_outlast_master = may_lose and lasting and is_last(self._native, places[0])
                if may_lose and not lasting:
                    warn_if_last(self._native, places[0])
                if is_kept:
                    self._pass_journal_on(places[0])
                    if self._early_leave and self._step_back:
                        self._step_back.discard_files()
                elif writable and not any(map(os.path.exists, self._borrowed)):
                    self._save(writable, until)
                if must_outlast_master:
                    self._save_again(lasting[0])
                if writable:
                    self._native.close(0)
                    saved_throttles.write_file(self._native, self._role, writable)
                if writable and self._host_files:
                    self._host_files.save_spares()
            self._native.close(0 if is_kept or writable else _ms_left(until))

    def _may_lose(self, places: list[SnapshotFiles]) -> bool:
        """Return whether the set values are lost when the server stops, unless another worker stays."""
        return bool(places) and self._role.is_served and not places[0].is_durable and not self._has_redis

    def _guest_may_save(self, state: State) -> bool:
        """Return whether a guest may write a snapshot: there is no worker, and it could read all that was stored."""
        is_excluded = self._journal and self._journal.has_files and self._custody().journal == JOURNAL_OFF
        is_able = state is State.RUNNING and not is_excluded
        return is_able and all(member.guest or member.observer for member in self._native.members())

    def _pass_journal_on(self, files: SnapshotFiles) -> None:
        """Give the journal a sentinel of the next master, if there is one. Its workers may not have started yet."""
        with contextlib.suppress(OSError):
            if self._journal and files.sentinels() and (successor := files.next_master()) != files.master:
                files.touch(self._journal.sentinel(successor))

    def _save(self, places: list[SnapshotFiles], until: float) -> None:
        """Close the native node, and write its snapshot to the first place that has room.

        A worker that sees this node leave must find the file, and no write may come after the snapshot. So an empty
        file is made in each place first."""
        problems: list[str] = []
        with contextlib.ExitStack() as stack:
            created = []
            for files in places:
                try:
                    created.append((files, stack.enter_context(files.created())))
                except OSError as error:
                    problems.append(f"{files.folder}: {error}")
            if self._native.drain(_ms_left(until)):  # a worker that joined before the file existed won't wait for it
                return
            self._native.close(0)
            for files, partial in created:
                try:
                    self._native.save(partial.fd)
                    partial.complete()
                except (OSError, MemoryError) as error:
                    problems.append(f"{files.folder}: {error}")
                    continue
                if problems:
                    log.warning(
                        "The snapshot went to %s, where it outlives only a reload. It does not fit into %s",
                        files.folder,
                        problems[0],
                    )
                return
        log.warning("No snapshot was written, so this worker's entries are lost: %s", "; ".join(problems))

    def _save_again(self, files: SnapshotFiles) -> None:
        """Close the native node, and write its entries to a state directory, although /tmp has them for a reload."""
        try:
            with files.created() as partial:
                self._native.close(0)
                self._native.save(partial.fd)
                partial.complete()
        except (OSError, MemoryError) as error:
            log.warning("No snapshot was written, so this worker's entries are lost: %s: %s", files.folder, str(error))


def _ms_left(until: float) -> int:
    return max(int((until - time.monotonic()) * 1000), 1)

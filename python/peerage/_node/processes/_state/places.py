"""Chooses the directories in which a node saves its cache.

    PEER_STATE_DIR, or else the default directory      its files survive a stop (default_directory.py)
    /tmp/peerage-UID/snapshots                         its files are valid while the server's master runs

The journal is in the preferred directory. That is /tmp if a running server keeps its journal there already, because a
reload would otherwise lose its set values. Such a server has taken the default directory over, or was started with
release 0.12.0 and has only been reloaded since.
"""

from __future__ import annotations

import contextlib
import logging
import os
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .... import _native
from ...._base.warn_once import warn_once
from ...._native import SettingError
from .._masters import start_time
from .._recognition import is_test_run
from .._refusal import count_workers
from .._role import Role
from .._servers import SERVERS
from .._shortage import is_shortage
from . import default_directory
from .default_site import DefaultSite
from .journal_folder import JournalFolder
from .links import Links
from .locked_state import abandoned_of, are_foreign, discard_results, why_taken
from .sites import ApplicationSite
from .snapshot_files import HOSTS, SPARES, SnapshotFiles, is_writable, with_folder

log = logging.getLogger("peerage")

NO_DIRECTORY = (
    "A stop of the server will lose its set values, such as sessions, because there is no directory to save them in "
    "({}). Set PEER_STATE_DIR to one that this user can write"
)


def has_stored_entries(settings: Mapping[str, Any]) -> bool:
    """Return whether this host has a journal or a snapshot of the fleet."""
    folder = settings.get("state_dir") or default_directory.find(settings)
    found = [SnapshotFiles(with_folder(settings, path), 0) for path in dict.fromkeys([folder, None])]
    return any(files.pending() or JournalFolder(files, settings).has_files for files in found)


def keeps_set_values(settings: Mapping[str, Any]) -> bool:
    """Return whether workers with these settings have a directory in which set values survive a stop."""
    if not settings["enable_peers"]:
        return False
    return "state_dir" in settings or not (default_directory.is_declined() or default_directory.why_unusable(settings))


class Places:
    """Holds one node's choice of directories, and its claim on the chosen one. `choose` blocks."""

    def __init__(self, settings: Mapping[str, Any], role: Role, *, may_use_default: bool) -> None:
        self.settings = settings  # PEER_STATE_DIR is removed from them if another application uses it
        self.site: ApplicationSite | None = None
        self.abandoned: list[SnapshotFiles] = []  # the directories that this deployment has used until now
        self._role = role
        self._may_use_default = may_use_default
        self._is_chosen = False
        self._default: str | None = None
        self._awaited: str | None = None  # the default directory, while this worker is kept out of it
        self._links: Links | None = None  # None if this node belongs to a test
        self._results_since = 0.0
        self._has_journal_in_tmp = False

    def in_order(self) -> list[SnapshotFiles]:
        """Return the places, the preferred one first."""
        temporary = self._files(None)
        if not (folder := self.settings.get("state_dir") or self._default):
            return [temporary]
        if self._has_journal_in_tmp:
            return [temporary, self._files(folder)]
        return [self._files(folder), temporary]

    def choose(self, native: _native.Node) -> None:
        """Choose this process's directory, unless that is done. Raise OSError if file descriptors have run out.

        Raise SettingError if another deployment has taken the default directory since the settings were checked."""
        if self._is_chosen:
            return
        may_use_default = self._may_use_default and not is_test_run()
        if may_use_default:
            self._links = Links(self.settings)
        if "state_dir" in self.settings:
            self._enter_declared()
        elif may_use_default and not default_directory.is_declined():
            try:
                self._enter_default(native)
            except OSError as error:
                if is_shortage(error):
                    raise
                if not self._role.is_guest:
                    warn_once(NO_DIRECTORY.format(error))
        if self._links:
            chosen = self.settings.get("state_dir") or self._default or self._awaited
            for folder in abandoned_of(self._links.last_directories(), Path(chosen) if chosen else None, self.settings):
                self.abandoned.append(self._files(str(folder)))
                discard_results(native, self.abandoned[-1], self.settings)
        if self._serves():
            self._link()
        self._is_chosen = True

    def renew(self, *, has_journal: bool) -> None:
        """Keep a worker's choice and its link up to date. Call it each second, and before the node closes.

        While a deploy changes the directory, old and new workers overwrite each other's link. The last writer wins."""
        self._take_over_default(has_journal=has_journal)
        if not self._role.is_guest:
            self._link()

    def _link(self) -> None:
        folder = self.settings.get("state_dir") or self._default
        if self._links and folder and is_writable(folder):
            self._links.point_to(Path(folder).resolve())

    def _take_over_default(self, *, has_journal: bool) -> None:
        """Use the default directory from now on, if the workers that kept this one out have gone and left nothing."""
        if self._awaited and self.site:
            files = self._files(self._awaited)
            with contextlib.suppress(OSError):  # the next call tries again
                if self.site.take_over(lambda: self._vacate(files)):
                    self._use_default(self._awaited, has_journal=has_journal)
                    self._awaited = None
                    log.info("This worker now uses %s, so a stop keeps its set values", files.folder)

    def discard_results_at_stop(self) -> None:
        """Free the default directory of results that no server will use. Call it after the node has closed."""
        has_successor = self._role.process.master_pid and not any(server.master_stops() for server in SERVERS)
        if self._default and not self._role.is_guest and not has_successor:
            self._discard_results(self._default, time.time())

    def _files(self, folder: str | None) -> SnapshotFiles:
        return SnapshotFiles(with_folder(self.settings, folder), self._role.process.master_pid, self._results_since)

    def _enter_declared(self) -> None:
        site = ApplicationSite(self.settings, self._role.is_guest)
        if not site.enter():
            log.warning(
                "Another application uses PEER_STATE_DIR (%s), so this one goes on without it, and a stop "
                "loses its set values. Give each its own directory or PEER_LABEL",
                self.settings["state_dir"],
            )
            self.settings = with_folder(self.settings, None)
        self.site = site

    def _enter_default(self, native: _native.Node) -> None:
        if self._serves():
            folder = default_directory.make(self.settings)
        elif not (folder := default_directory.find(self.settings) or ""):
            return
        site = DefaultSite(with_folder(self.settings, folder), self._role.is_guest)
        may_use = site.enter()
        if problem := why_taken(native, Path(folder), site, self.settings, may_use=may_use):
            site.leave()
            raise SettingError(problem)
        self.site = site
        if not may_use:
            self._awaited = None if self._role.is_guest else folder
            raise OSError(f"workers with another address or PEER_PORT use {folder}, until they hand off to this one")
        self._use_default(folder, has_journal=False)

    def _use_default(self, folder: str, *, has_journal: bool) -> None:
        """Start using the default directory. With `has_journal`, this node has already opened the journal in /tmp."""
        self._results_since = start_time(self._role.process.master_pid or os.getpid()) or time.time()
        self._discard_results(folder, self._results_since)
        self._has_journal_in_tmp = has_journal or JournalFolder(self._files(None), self.settings).is_posted
        if self._has_journal_in_tmp and not self._role.is_guest:
            files = self._files(folder)
            files.remove(files.sentinels())  # an older journal there lacks the running server's writes
        self._default = folder
        if self._links and self._serves() and are_foreign(self._links.ports_of(Path(folder)), self.settings):
            self._links.remove_all_to(Path(folder))  # those deployments have left nothing, so they lose their claim

    def _vacate(self, files: SnapshotFiles) -> bool:
        """Return whether stopped workers have left nothing for their next start, and void their journal if so."""
        if files.pending() or files.find(HOSTS, SPARES) or JournalFolder(files, self.settings).has_entries:
            return False
        files.remove(files.sentinels())
        return True

    def _serves(self) -> bool:
        """Return whether this process serves requests, and so may make a default directory.

        A command may have another user or home than the workers, and must not keep a cache of its own there.
        """
        return not self._role.is_guest or (self._role.process.kind == "other" and count_workers() > 0)

    def _discard_results(self, folder: str, before: float) -> None:
        with contextlib.suppress(OSError):
            for path in JournalFolder(self._files(folder), self.settings).files_of("results"):
                with contextlib.suppress(FileNotFoundError):
                    if path.stat().st_mtime < before:
                        path.unlink()

"""Finds the saved caches because of which a start is refused. A start must not

- overwrite a cache that it can't open,
- take the default directory of another deployment,
- leave its own cache behind in another directory, or
- run beside its own cache without being able to change it.

To go on beside such files is no way out: they would miss the deletes and invalidations of the time in between.
The last two checks are made only while no worker uses the chosen directory, so that they halt no running server.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .... import _native
from .._recognition import is_test_run
from . import default_directory
from .default_site import DefaultSite, fleet_ports
from .journal_folder import JournalFolder
from .links import Links
from .sites import ApplicationSite
from .snapshot_files import SNAPSHOT, SPARES, SnapshotFiles, is_writable, with_folder

# The verdicts of native/shell/api/saved_files.h.
UNKNOWN = 0
OTHER_SECRET = 2
LATER_FORMAT = 3


def why_locked(native: _native.Node, settings: Mapping[str, Any]) -> str | None:
    """Return why the node must not start beside the saved state, and the ways out, or None. It changes no file."""
    with contextlib.suppress(OSError):  # the start reports a directory that can't be used
        if "state_dir" in settings:
            return _why_not_declared(native, settings)
        if not is_test_run():
            return _why_not_default(native, settings)
    return None


def _why_not_declared(native: _native.Node, settings: Mapping[str, Any]) -> str | None:
    chosen = Path(os.path.realpath(settings["state_dir"]))
    site = ApplicationSite(settings, is_guest=True)
    if not site.enter():
        return None
    if not _is_unreadable(chosen):
        if problem := _why_unopened(native, settings, is_of_other_secret=site.is_of_other_secret):
            return problem
        if site.users:
            return None
        if _saved_in(chosen, settings) and not is_writable(chosen):
            return _describe_unwritable(chosen, settings)
    if is_test_run():
        return None
    links = Links(settings)
    earlier = links.last_directories() + _own_defaults(settings, links)
    return _why_abandoned(earlier, chosen, settings)


def _why_not_default(native: _native.Node, settings: Mapping[str, Any]) -> str | None:
    links = Links(settings)
    folder = default_directory.find(settings)
    if not folder:
        return _why_abandoned(links.last_directories() + _own_defaults(settings, links), None, settings)
    chosen = Path(folder)
    site = DefaultSite(with_folder(settings, chosen), is_guest=True)
    may_use = site.enter()
    problem = why_taken(chosen, site, settings, may_use=may_use) or _why_unopened(native, with_folder(settings, chosen))
    if problem or site.users:
        return problem
    merged = default_directory.find_all(settings)  # a rotation of the secret makes one directory of these
    return _why_abandoned([last for last in links.last_directories() if last not in merged], chosen, settings)


def why_taken(folder: Path, site: DefaultSite, settings: Mapping[str, Any], *, may_use: bool) -> str | None:
    """Return a refusal if a default directory is in use on other ports, or has a cache that was saved on them.

    `may_use` is the answer of the site's `enter`. A start beside running workers takes nothing from them, but could
    save nothing either. So it goes on, with a warning, only if it has declined the journal."""
    ports: set[int] = set()
    if site.users and not may_use and settings.get("journal", True):
        ports = site.ports_of_users or Links(settings).ports_of(folder)
    elif not site.users and _saved_in(folder, settings):
        ports = Links(settings).ports_of(folder)
    if not are_foreign(ports, settings):
        return None
    return (
        f"Workers with PEER_PORT={min(ports)} keep their cache in {folder}. If this is another deployment, give it its "
        "own PEER_LABEL or PEER_STATE_DIR. To take that cache over, as in a blue/green deploy or to change the port, "
        f"add this host to PEERS as HOST:{min(ports)}"
    )


def are_foreign(ports: set[int], settings: Mapping[str, Any]) -> bool:
    """Return whether there are ports, and neither PEER_PORT nor PEERS names one of them."""
    return bool(ports) and ports.isdisjoint(fleet_ports(settings))


def _own_defaults(settings: Mapping[str, Any], links: Links) -> list[Path]:
    """Return the default directories below all bases, except other deployments'. Release 0.13.0 has made no links."""
    found = default_directory.find_below_any_base(settings)
    return [folder for folder in found if not are_foreign(links.ports_of(folder), settings)]


def _why_abandoned(earlier: list[Path], chosen: Path | None, settings: Mapping[str, Any]) -> str | None:
    """Return a refusal if an earlier directory has a cache, and no running worker that would hand it off."""
    for folder in earlier:
        if _is_unreadable(folder):  # so it may have a cache
            return _describe_unwritable(folder, settings)
        if (chosen and _is_same(chosen, folder)) or not _saved_in(folder, settings) or _has_users(folder, settings):
            continue
        if not is_writable(folder):
            return _describe_unwritable(folder, settings)
        return _describe_abandoned(folder, settings)
    return None


def _describe_abandoned(folder: Path, settings: Mapping[str, Any]) -> str:
    destination = "an empty PEER_STATE_DIR"
    if "state_dir" not in settings and not default_directory.why_unusable(settings):
        destination = f"an empty directory at {default_directory.path_of(settings)}"
    return (
        f"The state directory has changed: PEER_STATE_DIR is {settings.get('state_dir', 'unset')}, but the cache is "
        f"saved in {folder}, and its sessions would be lost. To keep it, set PEER_STATE_DIR={folder}, or stop all "
        f"processes, and move {_pattern(folder, settings)} into {destination}. To discard it, delete those files. "
        "Another deployment needs its own PEER_LABEL"
    )


def _describe_unwritable(folder: Path, settings: Mapping[str, Any]) -> str:
    return (
        f"This process can't write to the state directory {folder}. The cache that is saved there would miss its "
        "deletes, and bring the deleted values back later. Make that directory writable for this user. To discard the "
        f"cache instead, delete {folder if _is_unreadable(folder) else _pattern(folder, settings)}"
    )


def _why_unopened(native: _native.Node, settings: Mapping[str, Any], *, is_of_other_secret: bool = False) -> str | None:
    """Return a refusal if the node can't open the files in the `state_dir` of the settings.

    With `is_of_other_secret`, such workers run, and will save their cache there if they have not yet."""
    folder = Path(settings["state_dir"])
    verdicts = {_try_secrets(native, path) for path in _saved_in(folder, settings)}
    discard = f"To start with an empty cache, stop all processes, and delete {_pattern(folder, settings)}"
    if is_of_other_secret or OTHER_SECRET in verdicts:
        return (
            f"PEER_SECRET does not open the cache that is saved in {folder}. Set PEER_SECRET to the secret that "
            f"has saved it, or to NEW,OLD to change the secret. Another application needs its own PEER_STATE_DIR. "
            + discard
        )
    if LATER_FORMAT in verdicts:
        return f"A later release of peerage has saved the cache in {folder}. Run that release. {discard}"
    return None


def _has_users(folder: Path, settings: Mapping[str, Any]) -> bool:
    site = ApplicationSite(with_folder(settings, folder), is_guest=True)
    site.enter()
    return bool(site.users)


def _is_same(chosen: Path, folder: Path) -> bool:
    return os.path.exists(chosen) and os.path.exists(folder) and chosen.samefile(folder)


def _is_unreadable(folder: Path) -> bool:
    """Return whether a directory, or one above it, is closed to this process."""
    try:
        os.listdir(f"{folder}/.")
    except OSError as error:
        return isinstance(error, PermissionError)
    return False


def _pattern(folder: Path, settings: Mapping[str, Any]) -> str:
    """Return a shell's pattern for this fleet's files in a directory."""
    return f"{folder / SnapshotFiles(with_folder(settings, folder), 0).fleet}.*"


def _saved_in(folder: Path, settings: Mapping[str, Any]) -> list[Path]:
    """Return the files in a directory that have this fleet's entries."""
    files = SnapshotFiles(with_folder(settings, folder), 0)
    saved = [path for suffix in (SNAPSHOT, SPARES) for path in folder.glob(f"{files.fleet}.*{suffix}")]
    journal = JournalFolder(files, settings)
    if journal.sentinel(files.master).exists():
        # If there are set values, they decide. A damaged file of results must not keep them from their workers.
        saved += journal.files_of("log", "base") or journal.files_of("results")
    return saved


def _try_secrets(native: _native.Node, path: Path) -> int:
    try:
        fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
    except OSError:  # a running worker may have removed it
        return UNKNOWN
    try:
        return native.try_secrets(fd)
    finally:
        os.close(fd)

"""Finds the saved caches that make a node refuse to start. A start must not

- overwrite a cache that it can't open,
- take the default directory of another deployment,
- leave the application's set values behind in another directory, or
- run beside its own cache without being able to read and change it.

Ignoring such files is not an option: they would miss the deletes and invalidations made in the meantime. The last two
checks are made only while no worker uses the chosen directory, so that they halt no running server. The second and
third need an unexpired set value of the application (native/core/journal/own_values.h).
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
from .refusing_nodes import probe_local_nodes
from .sites import ApplicationSite
from .snapshot_files import SnapshotFiles, with_folder

# These flags are the findings of native/shell/api/saved_files.h.
HIDDEN = 1
CLOSED = 2
OTHER_SECRET = 4
LATER_FORMAT = 8
OWN_VALUES = 16


def why_locked(native: _native.Node, settings: Mapping[str, Any]) -> str | None:
    """Return why the saved state forbids the node's start, with the fixes, or None. This changes no file."""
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
    problem = _why_unopened(native, settings, is_of_other_secret=site.is_of_other_secret)
    if problem or site.users:
        return problem
    if (problem := _why_closed(native, chosen, settings)) or is_test_run():
        return problem
    links = Links(settings)
    earlier = links.last_directories() + _own_defaults(settings, links)
    return _why_abandoned(native, earlier, chosen, settings)


def _why_not_default(native: _native.Node, settings: Mapping[str, Any]) -> str | None:
    links = Links(settings)
    folder = default_directory.find(settings)
    if not folder:
        earlier = links.last_directories() + _own_defaults(settings, links) + default_directory.find_closed(settings)
        return _why_abandoned(native, earlier, None, settings)
    chosen = Path(folder)
    site = DefaultSite(with_folder(settings, chosen), is_guest=True)
    may_use = site.enter()
    problem = why_taken(native, chosen, site, settings, may_use=may_use)
    problem = problem or _why_unopened(native, with_folder(settings, chosen))
    if problem or site.users:
        return problem
    merged = default_directory.find_all(settings)  # a secret rotation merges these into one directory
    earlier = [last for last in links.last_directories() if last not in merged]
    return _why_closed(native, chosen, settings) or _why_abandoned(native, earlier, chosen, settings)


def why_taken(
    native: _native.Node, folder: Path, site: DefaultSite, settings: Mapping[str, Any], *, may_use: bool
) -> str | None:
    """Return a refusal if a default directory is in use on other ports, or has values that were set on those ports.

    `may_use` is the result of the site's `enter`. A node that starts beside running workers takes nothing from them,
    but can't save anything either. So it may start, with a warning, only if its journal is turned off."""
    if site.users and (may_use or not settings.get("journal", True)):
        return None
    ports = site.ports_of_users or Links(settings).ports_of(folder)
    if not are_foreign(ports, settings) or not (site.users or _finds(native, folder, settings, OWN_VALUES)):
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
    """Return the default directories below all bases, except other deployments'. Release 0.13.0 made no links."""
    found = default_directory.find_below_any_base(settings)
    return [folder for folder in found if not are_foreign(links.ports_of(folder), settings)]


def _why_abandoned(
    native: _native.Node, earlier: list[Path], chosen: Path | None, settings: Mapping[str, Any]
) -> str | None:
    """Return a refusal if an earlier directory has the application's values, or results that can't be removed."""
    for folder in abandoned_of(earlier, chosen, settings):
        if found := _finds(native, folder, settings, CLOSED | OWN_VALUES):
            return _why_closed(native, folder, settings) if found & CLOSED else _describe_abandoned(folder, settings)
    return None


def abandoned_of(earlier: list[Path], chosen: Path | None, settings: Mapping[str, Any]) -> list[Path]:
    """Return the earlier directories without a running worker. A running worker would hand their cache off."""
    return [
        folder for folder in earlier if not (chosen and _is_same(chosen, folder)) and not _has_users(folder, settings)
    ]


def discard_results(native: _native.Node, files: SnapshotFiles, settings: Mapping[str, Any]) -> None:
    """Remove the results of an abandoned directory. They miss invalidations, and a rollback would serve them."""
    with contextlib.suppress(OSError):
        results = files.pending() + JournalFolder(files, settings).files_of("results")
        if results and not _finds(native, files.folder, settings, OWN_VALUES):
            files.remove(results)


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


def _why_closed(native: _native.Node, folder: Path, settings: Mapping[str, Any]) -> str | None:
    """Return a refusal if this user can't read and change what is saved in a directory, and no worker runs.

    The claim files of another user's workers are inaccessible too, so running workers are found by probing ports."""
    found = _finds(native, folder, settings, CLOSED | HIDDEN)
    members = (member for _, answer in probe_local_nodes(settings) for member in answer.seen or ())
    if not found or any(not member.observer for member in members):
        return None
    barriers = list(filter(default_directory.is_barrier, folder.parents))
    way_in = f", and let this user enter {barriers[0]}" if barriers else ""
    return (
        f"This process can't write to the state directory {folder}, or can't read all that is saved there. That cache "
        "would miss its deletes, and bring the deleted values back later. Make that directory writable for this user, "
        f"with all its files, as by `chown -R {os.geteuid()} {folder}`{way_in}. To discard the "
        f"cache instead, delete {folder if found & HIDDEN else _pattern(folder, settings)}{way_in}"
    )


def _why_unopened(native: _native.Node, settings: Mapping[str, Any], *, is_of_other_secret: bool = False) -> str | None:
    """Return a refusal if the node can't open the files in the `state_dir` of the settings.

    `is_of_other_secret` means that workers with another secret are running, and will save their cache there."""
    folder = Path(settings["state_dir"])
    found = _finds(native, folder, settings, OTHER_SECRET | LATER_FORMAT)
    discard = f"To start with an empty cache, stop all processes, and delete {_pattern(folder, settings)}"
    if is_of_other_secret or found & OTHER_SECRET:
        return (
            f"PEER_SECRET does not open the cache that is saved in {folder}. Set PEER_SECRET to the secret that "
            f"has saved it, or to NEW,OLD to change the secret. Another application needs its own PEER_STATE_DIR. "
            + discard
        )
    if found & LATER_FORMAT:
        return f"A later release of peerage has saved the cache in {folder}. Run that release. {discard}"
    return None


def _has_users(folder: Path, settings: Mapping[str, Any]) -> bool:
    site = ApplicationSite(with_folder(settings, folder), is_guest=True)
    site.enter()
    return bool(site.users)


def _is_same(chosen: Path, folder: Path) -> bool:
    return os.path.exists(chosen) and os.path.exists(folder) and chosen.samefile(folder)


def _pattern(folder: Path, settings: Mapping[str, Any]) -> str:
    """Return a shell's pattern for this fleet's files in a directory."""
    return f"{folder / SnapshotFiles(with_folder(settings, folder), 0).fleet}.*"


def _finds(native: _native.Node, folder: Path, settings: Mapping[str, Any], wanted: int) -> int:
    """Return which of the wanted findings hold for this fleet's files in a directory."""
    fleet = SnapshotFiles(with_folder(settings, folder), 0).fleet
    return native.survey(os.fsencode(folder), fleet, bool(wanted & OWN_VALUES)) & wanted

"""Finds and makes the directory in which values stored with `set` survive a stop if PEER_STATE_DIR is unset.

    BASE/peerage/NAME       BASE is systemd's state directory, or else XDG's. NAME is a digest of the secret

The application's path is no part of the name, because a deploy may change it. During a secret rotation, the name of the
other secret becomes a link to the same directory.

This directory is implicit, so it does less than PEER_STATE_DIR:

- Its users don't count as one host. Workers with another network or address stay out while it is in use
  (`default_site.py`). They take it over if its users stop and leave no cache there, as after a handoff.
- It belongs to the ports that have used it (`links.py`), because a second deployment may have the same secret.
- Results count only for the server that has saved them. A server with a mistyped secret gets another directory, so the
  results in this one would miss its invalidations.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ...._config.settings import show
from .journal_folder import why_unwritable
from .snapshot_files import digest, is_writable, make_durably

# On these file systems, several machines may have the same home directory, but they must not share a journal.
NETWORK_FILE_SYSTEMS = re.compile(r"nfs\d?|cifs|smb3|afs|ceph|lustre|gpfs|beegfs|fuse\.(sshfs|glusterfs|ceph.*)")


def is_declined() -> bool:
    """Return whether the environment says that nothing is to be saved."""
    return bases()[:1] == [os.devnull]


def find(settings: Mapping[str, Any]) -> str | None:
    """Return the directory if it exists, and this user can write there."""
    folders = find_all(settings)
    if len(folders) > 1:  # a server has run with the new secret alone, before the rotation
        return str(max(folders, key=_count_bytes))
    return str(folders[0]) if folders else None


def find_all(settings: Mapping[str, Any]) -> list[Path]:
    """Return the usable directories of all secrets."""
    found = [path for path in _paths(settings) if is_writable(path) and not is_on_network(path)]
    return list(dict.fromkeys(path.resolve() for path in found))


def find_below_any_base(settings: Mapping[str, Any]) -> list[Path]:
    """Return the directories that would be the default with this environment, or with fewer variables."""
    return [path.resolve() for path in _paths(settings, bases_max=None) if os.path.isdir(path)]


def find_closed(settings: Mapping[str, Any]) -> list[Path]:
    """Return where the directory would be, if peerage's folder above it exists, but this user can't enter it."""
    return [path for path in _paths(settings) if is_barrier(path.parent)]


def is_barrier(folder: Path) -> bool:
    return os.path.isdir(folder) and not os.access(folder, os.X_OK, effective_ids=True)


def path_of(settings: Mapping[str, Any]) -> Path:
    """Return where the directory is, or would be made. Call this only if `bases` has a folder."""
    return Path(find(settings) or _paths(settings)[0])


def make(settings: Mapping[str, Any]) -> str:
    """Return the directory, and create it if needed. Raise OSError if that is impossible."""
    if problem := why_unusable(settings):
        raise OSError(problem)
    folder = path_of(settings)
    make_durably(folder, parents_mode=0o700)
    for path in _paths(settings):
        if path.resolve() != folder.resolve():
            with contextlib.suppress(OSError):  # it does not exist, or another worker was faster
                path.rename(path.with_suffix(".unused"))
            with contextlib.suppress(FileExistsError):
                path.symlink_to(folder.name)
    return str(folder)


def why_unusable(settings: Mapping[str, Any]) -> str | None:
    """Return why this user can't have such a directory, or None."""
    paths = _paths(settings)
    if not paths:
        return "this user has no home"
    if is_on_network(paths[0]):
        return f"{paths[0].parent} is on a network file system"
    if not find(settings) and (problem := why_unwritable(str(paths[0]))):
        return f"{paths[0].parent} can't be written: {problem}"
    return None


def address_of(settings: Mapping[str, Any]) -> str:
    """Return a text for the settings that choose this host's address."""
    return str(settings.get("advertise_addr") or settings.get("listen"))


def bases() -> list[str]:
    """Return the folders that may contain the directory. Only absolute paths count, as XDG demands.

    The first one is used.
    """
    candidates = (
        *os.environ.get("STATE_DIRECTORY", "").split(":"),
        os.environ.get("XDG_STATE_HOME", ""),
        os.path.expanduser("~/.local/state"),
    )
    return list(filter(os.path.isabs, candidates))


def bases_until_declined() -> list[str]:
    """Return the bases below which peerage may write."""
    return list(itertools.takewhile(lambda base: base != os.devnull, bases()))


def names_of(settings: Mapping[str, Any]) -> list[str]:
    """Return the directory's name for each secret."""
    return [digest(f"directory\0{secret.strip().lower()}") for secret in show(settings["secret"]).split(",")]


def _paths(settings: Mapping[str, Any], bases_max: int | None = 1) -> list[Path]:
    """Return the directory's path for each secret, below the first so many bases."""
    return [Path(base, "peerage", name) for base in bases()[:bases_max] for name in names_of(settings)]


def _count_bytes(folder: Path) -> int:
    total = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(OSError):
            total += path.lstat().st_size
    return total


def is_on_network(path: Path) -> bool:
    try:
        mounts = [line.split() for line in os.fsdecode(Path("/proc/self/mounts").read_bytes()).splitlines()]
    except OSError:
        return False
    kinds = {Path(mount[1]): mount[2] for mount in mounts}
    real = Path(os.path.realpath(path))
    nearest = next((kinds[folder] for folder in (real, *real.parents) if folder in kinds), "")
    return bool(NETWORK_FILE_SYSTEMS.fullmatch(nearest))

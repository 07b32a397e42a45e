"""Finds and makes the directory in which set values survive a stop if PEER_STATE_DIR is unset.

    BASE/peerage/NAME       BASE is systemd's state directory, or else XDG's. NAME is a digest of the secret

The application's path is no part of the name, because a deploy may change it. During a rotation, the name of the other
secret becomes a link to the same directory.

Nobody has declared this directory, so it does less than PEER_STATE_DIR:

- It does not make its users one host. Workers with another network, address or port stay out while it is in use.
  They take it over if its users stop and leave no cache there, as after the handoff of a blue/green deploy.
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
from .journal_folder import network_id, why_unwritable
from .sites import DEFAULT_PORT
from .snapshot_files import digest, make_durably

# Several machines may have the same home on these, and must not share a journal.
NETWORK_FILE_SYSTEMS = re.compile(r"nfs\d?|cifs|smb3|afs|ceph|lustre|gpfs|beegfs|fuse\.(sshfs|glusterfs|ceph.*)")


def is_declined() -> bool:
    """Return whether the environment says that nothing is to be saved."""
    return _bases()[:1] == [os.devnull]


def find(settings: Mapping[str, Any]) -> str | None:
    """Return the directory if it exists, and this user can write there."""
    found = [path for path in _paths(settings) if os.access(path, os.W_OK | os.X_OK, effective_ids=True)]
    if not found or _is_on_network(found[0]):
        return None
    folders = list(dict.fromkeys(path.resolve() for path in found))
    if len(folders) > 1:  # a server has run with the new secret alone, before the rotation
        return str(max(folders, key=_count_bytes))
    return str(folders[0])


def find_former(settings: Mapping[str, Any]) -> list[Path]:
    """Return the directories that may have been used before PEER_STATE_DIR was set.

    They lie below any base, because a unit of systemd often gets its own state directory together with that setting."""
    bases = list(itertools.takewhile(lambda base: base != os.devnull, _bases()))
    return [path.resolve() for path in _paths_below(bases, settings) if os.path.isdir(path)]


def make(settings: Mapping[str, Any]) -> str:
    """Return the directory, which is made if need be. Raise OSError if there can be none."""
    if problem := why_unusable(settings):
        raise OSError(problem)
    paths = _paths(settings)
    folder = Path(find(settings) or paths[0])
    make_durably(folder, parents_mode=0o700)
    for path in paths:
        if path.resolve() != folder.resolve():
            with contextlib.suppress(OSError):  # it does not exist, or another worker was faster
                path.rename(path.with_suffix(".unused"))
            with contextlib.suppress(FileExistsError):
                path.symlink_to(folder.name)
    return str(folder)


def why_unusable(settings: Mapping[str, Any]) -> str | None:
    """Return why this user can have no such directory, or None."""
    paths = _paths(settings)
    if not paths:
        return "this user has no home"
    if _is_on_network(paths[0]):
        return f"{paths[0].parent} is on a network file system"
    if not find(settings) and (problem := why_unwritable(str(paths[0]))):
        return f"{paths[0].parent} can't be written: {problem}"
    return None


def place_of(settings: Mapping[str, Any]) -> str:
    """Return a digest that is equal for the workers of one host, which find each other by their ports."""
    address = settings.get("advertise_addr") or settings.get("listen")
    return digest(f"{network_id()} {address} {settings.get('port', DEFAULT_PORT)}")


def _bases() -> list[str]:
    """Return the candidates that are absolute paths, as XDG's specification demands. The first one is used."""
    candidates = (
        os.environ.get("STATE_DIRECTORY", "").partition(":")[0],
        os.environ.get("XDG_STATE_HOME", ""),
        os.path.expanduser("~/.local/state"),
    )
    return list(filter(os.path.isabs, candidates))


def _paths(settings: Mapping[str, Any]) -> list[Path]:
    """Return the directory's path for each secret."""
    return _paths_below(_bases()[:1], settings)


def _paths_below(bases: list[str], settings: Mapping[str, Any]) -> list[Path]:
    names = [digest(f"directory\0{secret.strip().lower()}") for secret in show(settings["secret"]).split(",")]
    return [Path(base, "peerage", name) for base in bases for name in names]


def _count_bytes(folder: Path) -> int:
    total = 0
    for path in folder.rglob("*"):
        with contextlib.suppress(OSError):
            total += path.lstat().st_size
    return total


def _is_on_network(path: Path) -> bool:
    try:
        mounts = [line.split() for line in os.fsdecode(Path("/proc/self/mounts").read_bytes()).splitlines()]
    except OSError:
        return False
    kinds = {Path(mount[1]): mount[2] for mount in mounts}
    real = Path(os.path.realpath(path))
    nearest = next((kinds[folder] for folder in (real, *real.parents) if folder in kinds), "")
    return bool(NETWORK_FILE_SYSTEMS.fullmatch(nearest))

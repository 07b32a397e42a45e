"""Records which state directory each deployment uses, so that no start abandons its cache or takes another's.

    BASE/peerage-links/1/SECRET.LABEL.PORT.ADDRESS      a symbolic link to the directory

The 1 is the format's version. PORT is PEER_PORT, and the other three parts are digests. A link is made below every base
of the default directory, because the next start may lack the variable that names the first base.

A link that can't be read or made is ignored, so that a server without a home still starts.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from . import default_directory
from .sites import port_of
from .snapshot_files import digest, make_durably, sync_folder

FOLDER = "peerage-links/1"


class Links:
    """Reads the links of one secret and label, and writes those of one port and address."""

    def __init__(self, settings: Mapping[str, Any]) -> None:
        label = digest(settings.get("label", "default"))
        self._stems = [f"{name}.{label}" for name in default_directory.names_of(settings)]
        self._place = f"{port_of(settings)}.{digest(default_directory.address_of(settings))}"
        self._folders = _local_folders(default_directory.bases())
        self._writable = _local_folders(default_directory.bases_until_declined())

    def last_directories(self) -> list[Path]:
        """Return the directories that this deployment's links name."""
        return [target for link in self._own(self._folders) if (target := _read(link))]

    def ports_of(self, directory: Path) -> set[int]:
        """Return the ports of the deployments whose last directory is this one."""
        ports = (link.name.split(".")[2] for link in self._links_to(directory))
        return {int(port) for port in ports if port.isdecimal()}

    def point_to(self, directory: Path) -> None:
        """Record that this deployment uses the directory."""
        for link in self._own(self._writable):
            if _read(link) != directory and not _outlasts_test(link, directory):
                with contextlib.suppress(OSError):
                    make_durably(link.parent, parents_mode=0o700)
                    link.unlink(missing_ok=True)
                    link.symlink_to(directory)
                    sync_folder(link.parent)

    def remove_all_to(self, directory: Path) -> None:
        """Remove the links of all deployments that have used the directory."""
        for link in self._links_to(directory):
            with contextlib.suppress(OSError):
                link.unlink()

    def _own(self, folders: list[Path]) -> list[Path]:
        return [folder / f"{stem}.{self._place}" for folder in folders for stem in self._stems]

    def _links_to(self, directory: Path) -> list[Path]:
        found: list[Path] = []
        for folder in self._folders:
            for stem in self._stems:
                with contextlib.suppress(OSError):
                    found += folder.glob(f"{stem}.*.*")
        return [link for link in found if _read(link) == directory]


def _local_folders(bases: list[str]) -> list[Path]:
    """Return the folders of links below these bases. One that several machines share would mix up their links."""
    folders = (Path(base, FOLDER) for base in bases)
    return [folder for folder in folders if not default_directory.is_on_network(folder)]


def _outlasts_test(link: Path, directory: Path) -> bool:
    """Return whether a test has started this process with a temporary directory, and the link is not temporary.

    Such a link would refuse the server of the next test, and the developer's own."""
    if "PYTEST_CURRENT_TEST" not in os.environ:
        return False
    temporary = os.path.realpath(os.environ.get("TMPDIR") or "/tmp")
    return directory.is_relative_to(temporary) and not Path(os.path.realpath(link.parent)).is_relative_to(temporary)


def _read(link: Path) -> Path | None:
    """Return the real path of a link's directory, or None if there is no such link."""
    try:
        return Path(os.path.realpath(os.readlink(link)))
    except OSError:
        return None

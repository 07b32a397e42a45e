"""Finds an application's root, and reads its sources and templates (docs/operate/deploy.md).

The root depends only on the file of a module, and not on the working directory or `sys.path`. So a web worker and a
cron job of one checkout find the same root.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sysconfig
from collections.abc import Iterable, Iterator
from hashlib import sha256
from typing import NamedTuple

from .. import seams

ROOT_MARKERS = "pyproject.toml", "setup.py", "setup.cfg", "requirements.txt", "Pipfile", "manage.py", ".git"
ENVIRONMENT_MARKERS = {"pyvenv.cfg", "conda-meta"}
ENVIRONMENT_FOLDERS = {"bin", "etc", "include", "lib", "lib64", "pkgs", "share"}  # a project may be its own environment
INSTALLED = {"site-packages", "dist-packages"}
SUFFIXES = ".py", ".html", ".htm", ".mako", ".tmpl", ".tpl", ".mo"
TEMPLATE_FOLDER = "templates"  # every file in this folder counts
# These folders hold what programs write or install, so they are skipped, unless they are Python packages.
DATA_FOLDERS = {
    *INSTALLED, "node_modules", "build", "dist", "htmlcov", "static", "staticfiles", "media", "upload", "uploads",
    "log", "logs", "tmp", "var", "instance",
}  # fmt: skip
PACKAGE_MARKER = "__init__.py"
SYSTEM_FOLDERS = {"/usr", "/usr/local", "/opt", "/var", "/home", "/mnt"}  # a `src` folder in these is its own root


class Origin(NamedTuple):
    """Names a module of an application."""

    file: str
    module: str

    @property
    def is_installed(self) -> bool:
        """Whether the module belongs to Python, or to an installed package."""
        return not INSTALLED.isdisjoint(self.file.split(os.sep)) or self.file.startswith(_python_folders())


@functools.cache
def _python_folders() -> tuple[str, ...]:
    return tuple(os.path.join(sysconfig.get_path(kind), "") for kind in ("stdlib", "scripts"))


@functools.cache
def root_of(origin: Origin) -> str:
    """Return the nearest folder above the module's top package that has a project marker, or else the folder that
    contains that package. An installed package or module is its own root."""
    top = origin.file
    if os.path.basename(top) == PACKAGE_MARKER:
        top = os.path.dirname(top)
    for name in reversed(origin.module.split(".")[:-1]):  # a namespace package has no marker
        if os.path.basename(os.path.dirname(top)) == name:
            top = os.path.dirname(top)
    while _is_package(os.path.dirname(top)) and os.path.dirname(top) != top:
        top = os.path.dirname(top)
    if origin.is_installed:
        return top
    if os.path.isdir(top) and _has_root_marker(top):
        return top
    above = folder = os.path.dirname(top)
    while not _is_common(folder):
        if _has_root_marker(folder):
            return folder
        folder = os.path.dirname(folder)
    parent = os.path.dirname(above)
    if os.path.basename(above) == "src" and not _is_common(parent) and parent not in SYSTEM_FOLDERS:
        return parent
    return above


def digest_of(root: str) -> bytes:
    """Return a digest of the relative paths and the contents of the files that count."""
    total = sha256()
    for path in files_of(root):
        content = _read(path)
        total.update(b"%s\0%d\0" % (os.fsencode(path[len(root) :]), len(content)))
        total.update(content)
    return total.digest()


def files_of(root: str) -> Iterable[str]:
    """Return the paths of the files that count."""
    return [root] if os.path.isfile(root) else _walk(root, is_common=_is_common(root))


def _walk(folder: str, *, has_templates: bool = False, is_common: bool = False, links: int = 2) -> Iterator[str]:
    """Yield the files that count, in the same order on every machine. Follow at most `links` nested symlinks."""
    try:
        with os.scandir(folder) as listing:
            entries = {entry.name: entry for entry in listing}
    except OSError:
        return
    if not ENVIRONMENT_MARKERS.isdisjoint(entries):
        entries = {name: entry for name, entry in entries.items() if name not in ENVIRONMENT_FOLDERS}
    frameworks = seams.frameworks.current
    suffixes = SUFFIXES + frameworks.template_suffixes
    for name in sorted(entries):
        entry = entries[name]
        if name.startswith((".", "#")) or name.endswith("~") or name == "__pycache__":
            continue
        with contextlib.suppress(OSError):
            if not entry.is_dir():
                if (has_templates or name.endswith(suffixes)) and entry.is_file():
                    yield entry.path
                continue
            is_doubtful = is_common or entry.is_symlink() or name in DATA_FOLDERS
            is_for_templates = has_templates or name in (TEMPLATE_FOLDER, *frameworks.template_folders)
            links_left = links - entry.is_symlink()
            if links_left >= 0 and (not is_doubtful or is_for_templates or _is_package(entry.path)):
                yield from _walk(entry.path, has_templates=is_for_templates, links=links_left)


def _read(path: str) -> bytes:
    try:
        with open(path, "rb", buffering=0) as file:
            return file.readall()
    except OSError:
        return b""


def _is_package(folder: str) -> bool:
    return os.path.exists(os.path.join(folder, PACKAGE_MARKER))


def _has_root_marker(folder: str) -> bool:
    return any(os.path.exists(os.path.join(folder, marker)) for marker in ROOT_MARKERS)


def _is_common(folder: str) -> bool:
    """Return whether a folder is a general one, such as a home directory. The answer must not depend on the user."""
    return folder in ("/", "/root", "/tmp", "/var/tmp") or os.path.dirname(folder) in ("/home", "/Users")

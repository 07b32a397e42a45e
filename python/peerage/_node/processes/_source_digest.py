"""Computes the digest of an application's sources, which is used if PEER_RELEASE is unset.

The digest must describe the code that runs, although a deploy may replace the files at any time:

1. A process reads the files once, when the application is imported.
2. A worker that its master has forked reads them again. If they have changed, it has old modules, but may load new ones
   and new templates. Its digest then differs from that of either release.
3. The same holds for a process that first reads the files after one of its modules was replaced. It may have
   inherited that module from its master.
4. A worker may load a template or a module after an edit. So at exit, it looks for such files that have changed
   during its life, and withdraws its results if there are any (`_stamps.py`).

Only the last two cases use the timestamps of files.
"""

from __future__ import annotations

import contextlib
import functools
import importlib.util
import inspect
import logging
import os
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from .. import seams
from ._import_times import ImportTimes, process_start
from ._recognition import recognise
from ._source_files import Origin, digest_of, files_of, root_of
from ._stacks import callers

log = logging.getLogger("peerage")

SLOW_S = 2.0
CLOCK_ERROR_S = 0.05  # the tolerance between the start time of a process and the timestamp of a file
OUTDATED = (
    "This worker may run modules from before an edit in %s, so it shares no results with other hosts or commands. "
    "Restart the server, because a reload keeps the modules that its master has imported"
)


class Reading(NamedTuple):
    """Holds the digest that one process has computed for one root folder."""

    pid: int
    of_files: bytes
    digest: str
    imported: set[str]  # the files of the modules that the process had imported by then


_readings: dict[str, Reading] = {}  # by their roots


def digest_at(origin: Origin) -> str:
    """Return the digest of the application to which a module belongs."""
    root = root_of(origin)
    known = _readings.get(root)
    if known is None:
        known = _readings.setdefault(root, _read(root, None))
    elif known.pid != os.getpid():
        known = _read(root, known) if recognise().kind == "worker" else known._replace(pid=os.getpid())
        _readings[root] = known
    return known.digest


def _read(root: str, inherited: Reading | None) -> Reading:
    began = time.monotonic()
    of_files = digest_of(root)
    if (took_s := time.monotonic() - began) > SLOW_S:
        log.warning("Reading the sources in %s took %.0f s. To skip that, set PEER_RELEASE", root, took_s)
    digest = f"sources {of_files.hex()}"
    if inherited and inherited.of_files == of_files:
        digest = inherited.digest
    elif inherited:
        digest += f" over {inherited.digest}"
    elif since := _outdated_since(root):
        digest += f" over those of {since:.2f}"
        if recognise().kind == "worker":
            log.warning(OUTDATED, root)
    return Reading(os.getpid(), of_files, digest, _imported_files())


def may_have_loaded_edit(root: str) -> bool:
    """Return whether a template, or a module imported after the digest, has changed since this process started."""
    late = _imported_files() - _readings[root].imported
    paths = [path for path in files_of(root) if path in late or not path.endswith(".py")]
    return bool(paths) and max(map(_changed_at, paths + _links_to(root))) > process_start() + CLOCK_ERROR_S


def is_unchanged(root: str) -> bool:
    """Return whether the files have the contents that this process has read."""
    return digest_of(root) == _readings[root].of_files


def roots() -> list[str]:
    return list(_readings)


def _outdated_since(root: str) -> float | None:
    """If a module below `root` was replaced after its import, return the start of the importing process, or None.

    All workers that have inherited such a module get the same time, and any later server gets another."""
    times = ImportTimes()
    links = _links_to(root)
    outdated = []
    for name, origin in _origins_of_modules():
        if _belongs_to(origin, root):
            since = times.earliest(name)
            if max(map(_changed_at, (origin.file, *links))) > since + CLOCK_ERROR_S:
                outdated.append(since)
    return max(outdated, default=None)


def _belongs_to(origin: Origin, root: str) -> bool:
    """Return whether a module lies below the root, and is no library in a virtual environment there."""
    is_below = origin.file == root or origin.file.startswith(os.path.join(root, ""))
    return is_below and (not origin.is_installed or root_of(origin) == root)


def _links_to(root: str) -> list[str]:
    return [path for path in (root, *map(str, Path(root).parents)) if os.path.islink(path)]


def _imported_files() -> set[str]:
    return {origin.file for _, origin in _origins_of_modules()}


def _changed_at(path: str) -> float:
    try:
        return os.lstat(path).st_ctime
    except OSError:
        return 0.0


def _origins_of_modules() -> Iterator[tuple[str, Origin]]:
    for name, module in sys.modules.copy().items():
        with contextlib.suppress(AttributeError):  # normal attribute access would load a lazy module
            if origin := _origin_in(object.__getattribute__(module, "__dict__")):
                yield name, origin


def origin_of_function(function: Callable[..., Any]) -> Origin | None:
    """Return a function's module. For a library's function, return the application's module that decorates it."""
    own = _origin_in(getattr(inspect.unwrap(function), "__globals__", {}))
    if own and not own.is_installed:
        return own
    caller = next(_calling_origins(), None)
    return caller if caller and not (own and caller.is_installed) else own


def origin_of_pages(app: object) -> Origin | None:
    """Return a module of the ASGI application `app`, or a module of the framework's project if `app` is None."""
    if app is None:
        return _origin_of_project() or next(iter(origins_being_imported()), None)
    routed = [
        origin for module in seams.frameworks.current.endpoint_modules(app) if (origin := _origin_in(vars(module)))
    ]
    return next((origin for origin in (*routed, *origins_being_imported()) if not origin.is_installed), None) or next(
        iter(routed), None
    )


def origins_being_imported() -> list[Origin]:
    """Return the application's module that has called peerage, and a module of the framework's project."""
    caller = next((origin for origin in _calling_origins() if not origin.is_installed), None)
    return [origin for origin in (caller, _origin_of_project()) if origin]


def _origin_of_project() -> Origin | None:
    return next(filter(None, map(_origin_of_name, seams.frameworks.current.project_modules())), None)


def _origin_of_name(name: str) -> Origin | None:
    """Return a module by its name. If it is not imported yet, return its top package. This imports nothing."""
    if module := sys.modules.get(name):
        return _origin_in(vars(module))
    name = name.partition(".")[0]
    with contextlib.suppress(ImportError, ValueError):
        if (spec := importlib.util.find_spec(name)) and spec.origin:
            return _origin(spec.origin, name)
    return None


def _calling_origins() -> Iterator[Origin]:
    return filter(None, (_origin_in(frame.f_globals) for frame in callers(sys._getframe())))


def _origin_in(names: Mapping[str, Any]) -> Origin | None:
    """Return the module with these globals, or None if it has no file, or belongs to peerage."""
    file = names.get("__file__")
    name = names.get("__name__")
    if isinstance(file, str) and isinstance(name, str) and name.partition(".")[0] != "peerage":
        return _origin(file, name)
    return None


@functools.cache
def _origin(file: str, module: str) -> Origin:
    return Origin(os.path.abspath(file), module)

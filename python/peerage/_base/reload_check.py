"""Asks for a restart before modules of two releases can mix.

Releases would mix if a server's master has used peerage, pip replaces the files, and the server is reloaded. So each
forked child compares the installed release with the loaded one. If they differ, it imports no further module of ours.
"""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator

RELEASE = 0, 15


def _held_release() -> tuple[int, ...] | None:
    """Return the release of the extension, or None if this process has not loaded it."""
    version = getattr(sys.modules.get("peerage._native"), "VERSION", None)
    return tuple(map(int, version.split(".")[:2])) if version else None


def _is_installed(release: tuple[int, ...]) -> bool:
    try:
        with open(__file__, "rb") as file:
            return b"\nRELEASE = %d, %d\n" % release in file.read()
    except FileNotFoundError:  # the package was removed, or is being replaced
        return False


def _restart_error() -> ImportError:
    return ImportError(
        f"peerage was upgraded, but this process or its master still holds {sys.modules['peerage._native'].VERSION}: "
        "the server needs a restart, and a reload is not enough"
    )


class _RefusingPath:
    """Takes the place of a package's `__path__`, so that each search for one of its modules fails."""

    def __iter__(self) -> Iterator[str]:
        raise _restart_error()


def _check_in_child() -> None:
    with contextlib.suppress(OSError):
        if (held := _held_release()) and not _is_installed(held):
            for name, module in sys.modules.copy().items():
                if name.partition(".")[0] == "peerage" and hasattr(module, "__path__"):
                    vars(module)["__path__"] = _RefusingPath()


if (_held_release() or RELEASE) < RELEASE:
    raise _restart_error()
with contextlib.suppress(OSError):
    if _is_installed(RELEASE):  # a frozen program has no source files
        os.register_at_fork(after_in_child=_check_in_child)

"""Loads the functions that the file names as "module:name".

The file is applied in the middle of the program's import of an HTTP library, where a module of rules could not import
that library. So each function is loaded at its first call, except in the check at the program's start.
"""

from __future__ import annotations

import contextlib
import os
import pkgutil
import sys
import threading
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import Any

from _peerage_startup import VARIABLE

from ..._base.interruptions import expected
from ..._base.log_lines import printable, redact
from ..._base.warn_once import warn_once
from .._options import callbacks

WAIT_S = 10  # the longest wait for another thread's load, which may itself wait for an import in this thread
_LOADING = "_PEERAGE_LOADING_RULES"  # this variable is set during a load

_locks: dict[int, threading.RLock] = {}  # one lock per process id, because a fork may copy a held lock
_unfinished: dict[str, int] = {}  # the process that is running each module; a forked child must run it again
_is_nested = _LOADING in os.environ


class LazyFunction:
    """A proxy for a function in a module next to the TOML file, or else in an installed module."""

    def __init__(self, option: str, module: str, name: str, folder: str) -> None:
        self.__qualname__ = f"{module}:{name}"
        self._option = option
        self._name = name
        self._beside = os.path.join(folder, f"{module}.py")
        self._loaded: Callable[[Any], Any] | None = None

    def __call__(self, given: object) -> Any:
        try:
            function = self._loaded or self.load()
        except expected(ValueError, TypeError) as error:
            warn_once(printable(redact(f"An option in the file of {VARIABLE} does not work: {error}")))
            if self._option == "throttle":  # only this option's errors would reach the program
                return None
            raise
        return function(given)

    def load(self) -> Callable[[Any], Any]:
        """Return the function, or raise ValueError or TypeError."""
        try:
            with _alone():
                if os.path.isfile(self._beside):
                    function: Callable[[Any], Any] = vars(_module_at(self._beside))[self._name]
                else:
                    function = pkgutil.resolve_name(self.__qualname__)
        except expected(Exception, SystemExit) as error:
            raise ValueError(
                f"{self._option}: can't load {self.__qualname__} ({type(error).__name__}: {error}); "
                f"define {self._name} in {self._beside}"
            ) from None
        callbacks.check(self._option, function)
        self._loaded = function
        return function


@contextlib.contextmanager
def _alone() -> Iterator[None]:
    """Let one thread load at a time, and stop a module that starts a Python which loads that module again.

    All threads share the environment, so only a process that was itself started during a load blanks the variable."""
    lock = _locks.setdefault(os.getpid(), threading.RLock())
    if not lock.acquire(timeout=WAIT_S):
        raise TimeoutError("another thread is still loading it")
    name, value = (VARIABLE, "") if _is_nested else (_LOADING, "1")
    before = os.environ.get(name)
    try:
        os.environ[name] = value
        yield
    finally:
        if before is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = before
        lock.release()


def _module_at(path: str) -> ModuleType:
    """Run each version of a file once, under a module name that shadows none of the program's modules."""
    name = f"<{path} of {os.stat(path).st_mtime_ns}>"
    if name not in sys.modules or _unfinished.get(name, os.getpid()) != os.getpid():
        _unfinished[name] = os.getpid()
        module = sys.modules[name] = ModuleType(name)
        module.__file__ = path
        try:
            with open(path, "rb") as file:
                exec(compile(file.read(), path, "exec", dont_inherit=True), vars(module))
        except BaseException:
            del sys.modules[name]
            raise
        finally:
            del _unfinished[name]
    return sys.modules[name]

"""Calls a function as soon as the program has imported a module, without importing that module."""

from __future__ import annotations

import importlib.util
import sys
import threading
from collections.abc import Callable
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

from .interruptions import expected
from .patches import install, note_failure

_callbacks: dict[str, list[Callable[[], object]]] = {}  # by the name of the module that they wait for
_searches: set[tuple[int, str]] = set()  # the (thread id, module name) pairs that `_Finder` is resolving


def after_import(name: str, callback: Callable[[], object]) -> None:
    """Call the function now if the module is imported, and otherwise at the end of its import.

    If another thread imports the module just now, the function may be called twice."""
    if sys.modules.get(name) is None:
        _callbacks.setdefault(name, []).append(callback)
        if _Finder not in sys.meta_path:
            with install("python.imports"):
                sys.meta_path.insert(0, _Finder)
            for earlier in sys.modules.keys() & _callbacks.keys() - {name}:
                _call_back(earlier)
    if sys.modules.get(name) is not None:
        importlib.import_module(name)  # this waits for another thread that is still importing it
        callback()


def preload_for(name: str, load: Callable[[], object]) -> None:
    """Call `load`, which imports our code for a library, before a miss needs it and finds no free file descriptor.

    If the program imports the library later, `load` runs only if `after_import` has installed its import hook."""
    if sys.modules.get(name) is None:
        _callbacks.setdefault(name, []).append(load)
    else:
        load()


def _call_back(name: str) -> None:
    for callback in _callbacks.pop(name, ()):
        try:
            callback()
        except expected(Exception) as error:  # the program's import must not fail because of ours
            note_failure("python.imports", error)


class _Finder:
    """Delegates to the other finders, and wraps an awaited module's loader. A tracer's finder may call it again."""

    @staticmethod
    def find_spec(name: str, _path: object = None, _target: object = None, /) -> ModuleSpec | None:
        if name not in _callbacks or name in sys.modules or (search := (threading.get_ident(), name)) in _searches:
            return None
        _searches.add(search)
        try:
            spec: Any = importlib.util.find_spec(name)
        finally:
            _searches.discard(search)
        if spec is not None and hasattr(spec.loader, "exec_module"):
            spec.loader = _Loader(spec.loader)
        found: ModuleSpec | None = spec
        return found


class _Loader:
    """Stands in for a module's loader until the module is executed."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__
        spec: Any = module.__spec__
        if spec is not None and spec.loader is self:
            spec.loader = self._loader
            module.__loader__ = self._loader
        self._loader.exec_module(module)
        _call_back(name)

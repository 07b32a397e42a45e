"""Lets a hook outlast the mocks that are active while it is installed.

The end of a mock puts the library's own method back, and so removes a hook that lies on top of that mock. A class with
a foreign method therefore gets a *guard*: a `__getattribute__` that hooks the method again before its next call. The
guard goes once the hook lies on the library's own method, so other classes pay nothing.
"""

from __future__ import annotations

import functools
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Sequence
from types import FunctionType, MethodDescriptorType, ModuleType
from typing import Any

from ..._base import patches

lock = threading.RLock()  # held during all changes to the libraries

_guards: dict[type, _Guard] = {}


class LastingChanges(patches.Changes):
    """The changes of one hook. If a foreign method makes it fail, `retry` is called once that method has gone."""

    def __init__(self, patch: str, retry: Callable[[], None]) -> None:
        super().__init__()
        self._patch = patch
        self._retry = retry

    def wrap(self, owner: Any, name: str, make_wrapper: Callable[[Any], Any], *, takes: Sequence[str] = ()) -> None:
        found = getattr(owner, name)
        if _is_own(owner, found):
            super().wrap(owner, name, make_wrapper, takes=takes)
            return
        if not _is_mock(found):  # a test asks its mock what it was called with, so that must stay in its place
            try:
                super().wrap(owner, name, make_wrapper, takes=takes)
            except TypeError:
                _guard(owner, name, functools.partial(_is_replaced, owner, name, found), self._retry)
                raise
            has_ended = functools.partial(_is_lost, owner, name, weakref.ref(getattr(owner, name)))
        else:
            has_ended = functools.partial(_is_replaced, owner, name, found)

        def wrap_again() -> None:
            with patches.install(self._patch, changes=LastingChanges(self._patch, wrap_again)) as changes:
                changes.wrap(owner, name, make_wrapper, takes=takes)
                patches.failures.pop(self._patch, None)

        _guard(owner, name, has_ended, wrap_again)
        self._undo_steps.append(lambda: _guards[owner].forget(name))


def with_real_classes(module: ModuleType, names: Iterable[str]) -> ModuleType:
    """Return the module, or a copy that has its own classes of these names if something else stands in their place."""
    package = _package_of(module.__name__)
    real: dict[str, type] = {}
    for name in names:
        found = getattr(module, name, None)
        if found is not None and not (isinstance(found, type) and _package_of(found.__module__) == package):
            real.update((name, cls) for cls in _classes_named(name) if _package_of(cls.__module__) == package)
    if not real:
        return module
    copy = ModuleType(module.__name__)
    vars(copy).update(vars(module), **real)
    return copy


def notice_ends() -> None:
    """Check all guarded methods now, and hook those whose mock has ended, as the next request would."""
    for guard in list(_guards.values()):
        for name in list(guard.methods):
            guard.check(name)


class _Guard:
    """Watches the foreign methods of one class."""

    def __init__(self, owner: Any) -> None:
        self._owner = owner
        self._earlier = vars(owner).get("__getattribute__")
        # For each method, the test of whether it has changed, and the repair that follows.
        self.methods: dict[str, tuple[Callable[[], bool], Callable[[], None]]] = {}
        look_up = owner.__getattribute__

        def check_and_look_up(instance: object, name: str) -> Any:
            if name in self.methods:
                self.check(name)
            return look_up(instance, name)

        owner.__getattribute__ = check_and_look_up

    def check(self, name: str) -> None:
        with lock:
            if name in self.methods:
                has_ended, repair = self.methods[name]
                if has_ended():
                    self.methods[name] = _never, repair  # other threads still find the name, and wait for the lock
                    repair()
                    if self.methods.get(name) == (_never, repair):
                        self.forget(name)

    def forget(self, name: str) -> None:
        del self.methods[name]
        if not self.methods:
            del _guards[self._owner]
            if self._earlier is None:
                del self._owner.__getattribute__
            else:
                self._owner.__getattribute__ = self._earlier


def _guard(owner: type, name: str, has_ended: Callable[[], bool], repair: Callable[[], None]) -> None:
    if owner not in _guards:
        _guards[owner] = _Guard(owner)
    _guards[owner].methods[name] = has_ended, repair


def _never() -> bool:
    return False


def _is_replaced(owner: type, name: str, foreign: object) -> bool:
    """Return whether a class no longer has this foreign method.

    `partialmethod` and the like give a new object each time, which costs only a retry.
    """
    return getattr(owner, name, None) is not foreign


def _is_lost(owner: type, name: str, hook: weakref.ref[Any]) -> bool:
    """Return whether a hook is gone for good. One that still exists may lie below a later wrapper or mock."""
    return hook() is None or _is_own(owner, getattr(owner, name, None))


def _is_own(owner: type, method: object) -> bool:
    """Return whether a method is the library's. `functools.wraps` copies a function's module, but not its globals."""
    if type(method) is FunctionType:
        return _package_of(method.__globals__.get("__name__", "")) == _package_of(owner.__module__)
    return type(method) is MethodDescriptorType


def _is_mock(method: object) -> bool:
    """Return whether an object is a mock of `unittest.mock`, or the function that `autospec` puts around one."""
    mock_class = getattr(sys.modules.get("unittest.mock"), "NonCallableMock", ())
    return isinstance(method, mock_class) or isinstance(getattr(method, "mock", None), mock_class)


def _package_of(module_name: object) -> str:
    return str(module_name).partition(".")[0]


def _classes_named(name: str) -> list[type]:
    seen: dict[int, type] = {}
    waiting: list[type] = [object]
    while waiting:
        subclasses: list[type] = type.__subclasses__(waiting.pop())
        for cls in subclasses:
            if id(cls) not in seen:
                seen[id(cls)] = cls
                waiting.append(cls)
    return [cls for cls in seen.values() if cls.__name__ == name]

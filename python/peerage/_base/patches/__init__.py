"""Installs and records every lasting change that peerage makes to another library or to the interpreter.

    with install("uvicorn.shutdown") as patch:
        patch.wrap(Server, "shutdown", handing_off)

A patch never makes the program fail. If the block raises, `install` takes back what `patch` has changed, logs one
line, and lets the program go on.

A patch leaves the same kind of object as it found, so that another library can wrap it too, before us or after us.

To add a patch, name it in `catalog.py` or in its feature's part of that catalog, describe it in docs/dev/PATCHES.md,
and break its target in tests/base/patches/test_degradation.py. The other tests of that folder find a patch that does
not go through `install`.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import logging
from collections.abc import Callable, Iterator, Sequence
from types import MethodType
from typing import Any

from ..interruptions import expected, ignoring
from .catalog import CATALOG

log = logging.getLogger("peerage")

installed: set[str] = set()  # the names of the patches that this process has installed
failures: dict[str, str] = {}  # why each patch has failed, even one that was first installed successfully


class Changes:
    """Makes the changes of one patch, and remembers how to take them back."""

    def __init__(self) -> None:
        self._undo_steps: list[Callable[[], object]] = []

    def replace(self, owner: object, name: str, value: object, *, is_optional: bool = False) -> None:
        """Set an attribute. It must exist already, unless it is an optional hook of its library."""
        if is_optional and not hasattr(owner, name):
            undo = functools.partial(delattr, owner, name)
        else:
            undo = functools.partial(setattr, owner, name, getattr(owner, name))
        setattr(owner, name, value)
        self._undo_steps.append(undo)

    def wrap(self, owner: object, name: str, make_wrapper: Callable[[Any], Any], *, takes: Sequence[str] = ()) -> None:
        """Replace a function by `make_wrapper(function)`. Both must be plain, or both async.

        A wrapper passes on whatever arguments it gets. If it also reads some by position, `takes` names the
        parameters that must follow `self`."""
        original = getattr(owner, name)
        if not callable(original):
            raise TypeError(f"{name} is no function")
        wrapper = make_wrapper(_as_of_each_call(owner, name, original))
        if inspect.iscoroutinefunction(wrapper) != _is_async(original):
            raise TypeError(f"{name} is {'async' if _is_async(original) else 'not async'}")
        if takes and not _takes(original, takes):
            raise TypeError(f"{name} does not begin with the parameters {', '.join(takes)}")
        self.replace(owner, name, shaped_like(original, wrapper))

    def connect(self, signal: Any, receiver: Callable[..., Any], **options: Any) -> None:
        """Connect a receiver to a library's signal, which has the methods `connect` and `disconnect`."""
        signal.connect(receiver, **options)
        options.pop("weak", None)
        self._undo_steps.append(lambda: signal.disconnect(receiver, **options))

    def undo(self) -> None:
        while self._undo_steps:
            with ignoring(Exception):
                self._undo_steps.pop()()


def shaped_like(original: Callable[..., Any], wrapper: Callable[..., Any]) -> Callable[..., Any]:
    """Return the wrapper of a bound method as a method of the same object, and any other wrapper as it is."""
    if not isinstance(original, MethodType):
        return wrapper

    def method(_self: object, /, *args: object, **kwargs: object) -> object:
        return wrapper(*args, **kwargs)

    async def async_method(_self: object, /, *args: object, **kwargs: object) -> object:
        return await wrapper(*args, **kwargs)

    function: Callable[..., object]
    if inspect.iscoroutinefunction(wrapper):
        function = async_method
    else:
        function = method
    return MethodType(functools.wraps(original.__func__)(function), original.__self__)


def _as_of_each_call(owner: object, name: str, original: Callable[..., Any]) -> Callable[..., Any]:
    """Return a callable that stands for `original`, the method that a patch is about to wrap.

    If a single object has that method from its class, the callable looks it up at each call, so that it sees later
    patches of the class.
    """
    cls = type(owner)
    if not isinstance(original, MethodType) or name in vars(owner) or not hasattr(cls, name):
        return original

    def call(*args: object, **kwargs: object) -> object:
        if getattr(cls, name, None) is original.__func__:
            return original(*args, **kwargs)
        for base in cls.__mro__:
            if (found := vars(base).get(name)) is not None:
                return (found.__get__(owner, cls) if hasattr(found, "__get__") else found)(*args, **kwargs)
        return original(*args, **kwargs)

    return call


def _is_async(function: Callable[..., Any]) -> bool:
    """Return whether a function is async, also behind another library's plain wrapper."""
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(inspect.unwrap(function))


def _takes(method: Callable[..., Any], names: Sequence[str]) -> bool:
    """Return whether a method's first parameters have these names. A wrapper with `*args` matches any names."""
    parameters = inspect.signature(method).parameters
    has_any = any(parameter.kind is parameter.VAR_POSITIONAL for parameter in parameters.values())
    return has_any or list(parameters)[1 : 1 + len(names)] == list(names)


@contextlib.contextmanager
def install(
    name: str, *, fall_back: Callable[[], object] | None = None, changes: Changes | None = None
) -> Iterator[Changes]:
    """Run the block as the installation of the named patch, and record the outcome.

    If the block fails, `fall_back` is called to make the feature safe without the patch. A patch for single objects,
    such as connections, is installed once for each."""
    assert name in CATALOG, name
    changes = changes or Changes()
    try:
        yield changes
    except expected(Exception) as error:
        changes.undo()
        if fall_back is not None:
            fall_back()
        note_failure(name, error)
    except BaseException:  # an interruption. The next attempt must not find half of the patch
        changes.undo()
        raise
    else:
        installed.add(name)


def note_failure(name: str, error: Exception) -> None:
    """Record that a patch does not work, and log that once. A wrapper calls this if it finds its library changed."""
    reason = f"{type(error).__name__}: {error}"
    if failures.setdefault(name, reason) is reason:
        log.warning("The patch %s does not fit this version of its library (%s). %s", name, reason, CATALOG[name].loss)

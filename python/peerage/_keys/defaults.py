"""Writes the key text of a parameter's default that is or holds a proxy, as in `user=current_user`.

Such a default stands for another object in each request, so it is read at each call, as if the caller had passed it. An
object without a key, such as the one behind `current_app`, is represented by its identity while its attributes stay the
same. That holds only for the first such object of a process, because a further one may belong to a request.
"""

from __future__ import annotations

import inspect
import operator
import os
import secrets
from collections.abc import Callable
from typing import Any, NamedTuple

from .._base.interruptions import ignoring
from .._base.warn_once import warn_once
from .proxies import has_members, may_be_proxy, members_of, unwrapped
from .seams import frameworks
from .variants import UncachedError


class _Seen(NamedTuple):
    """Holds the objects behind a default's proxies, their members in one process, and the key text for that state."""

    objects: list[Any]
    members: list[Any]
    pid: int
    text: bytes


class ProxyDefault:
    """Holds the default of one parameter, and the proxies in that default."""

    def __init__(self, called: str, name: str, value: Any, *, runs_here: bool) -> None:
        self._called = called
        self._name = name
        self.value = value
        self.proxies = _proxies_in(value)
        self._runs_here = runs_here  # another process would not know what an identity stands for
        self._first: _Seen | None = None

    def may_differ(self) -> bool:
        """Return whether the proxies may lead to a different object for each caller. A wrapped function never does."""
        with ignoring(Exception):
            return not all(map(inspect.isroutine, self.proxies))
        return True

    def text(self, write: Callable[[Any], bytes], fixed: bytes, *, is_certain: bool) -> bytes:
        """Return the default's text for this call. Raise UncachedError if it has none.

        `fixed` is the text for a default that is the same for all callers. Without `is_certain`, a decorator may pass
        something else in the default's place.
        """
        with ignoring(Exception):  # the function may never read the proxy, so the call must not fail
            if all(proxy.__class__ is type(proxy) or inspect.isroutine(proxy) for proxy in self.proxies):
                return fixed  # each proxy is unbound, or wraps a function
            try:
                found = write(self.value)
            except TypeError:
                if found := self._identity():
                    return found
            else:
                if is_certain:
                    return found
        raise UncachedError(
            f"the default of {self._name!r} is a proxy, and what it stands for has no key here. Pass an id instead. "
            f"If the result does not depend on it, leave it out by ignore=({self._name!r},)"
        )

    def _identity(self) -> bytes:
        """Return a key text for the current objects behind the proxies, or b"" if they differ from the first seen."""
        objects = list(map(unwrapped, self.proxies))
        seen = self._first
        if not self._runs_here or any(map(operator.is_, objects, self.proxies)):
            return b""
        if seen is not None and not _are_same(objects, seen.objects):
            return b""
        members = [member for found in objects for member in members_of(found)]
        if seen is None or seen.pid != os.getpid() or not _are_same(members, seen.members):
            seen = _Seen(objects, members, os.getpid(), b"default=" + secrets.token_hex(8).encode())
            self._first = seen
            warn_once(
                f"{self._called}() has results of its own in each process, and each invalidation deletes them all, "
                f"because the default of {self._name!r} is a proxy of an object without a key. If all such objects "
                f"give the same result, leave it out by ignore=({self._name!r},)"
            )
        return seen.text


def _are_same(these: list[Any], those: list[Any]) -> bool:
    return len(these) == len(those) and all(map(operator.is_, these, those))


def _proxies_in(default: Any) -> list[Any]:
    """Return the proxies in a value, without evaluating them. Skip lazy objects, because those never change."""
    found = []
    waiting = [default]
    seen = set()
    while waiting:
        cls: Any = type(value := waiting.pop())
        if id(value) in seen or frameworks.current.is_lazy(cls):
            continue
        seen.add(id(value))
        if has_members(cls):
            waiting += members_of(value)
        elif may_be_proxy(cls) and any("__class__" in vars(base) for base in cls.__mro__[:-1]):
            found.append(value)
    return found

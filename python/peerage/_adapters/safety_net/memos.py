"""Finds the cached properties that belong in a key: those that may differ from what the fields alone would give."""

from __future__ import annotations

import builtins
import contextlib
import functools
from types import CodeType, FunctionType, SimpleNamespace
from typing import Any

from ..._base.interruptions import expected
from ..._native import TooBigError, decode, encode
from ..._values.unwrapping import attributes_of

BYTES_MAX = 4096  # the largest input and result of a getter that is checked
# A getter can reach only these builtins while it is checked. Without `range`, the size of its input bounds its time.
PURE = {
    name: getattr(builtins, name)
    for name in (
        "abs",
        "all",
        "any",
        "bool",
        "dict",
        "divmod",
        "enumerate",
        "filter",
        "float",
        "frozenset",
        "int",
        "isinstance",
        "len",
        "list",
        "map",
        "max",
        "min",
        "reversed",
        "round",
        "set",
        "sorted",
        "str",
        "sum",
        "tuple",
        "zip",
    )
}


@functools.lru_cache(maxsize=1024)
def getters(cls: Any) -> dict[str, Any]:
    """Return the getter of each cached property of the class, by name."""
    found: dict[str, Any] = {}
    for members in map(vars, reversed(cls.__mro__)):
        for name, member in members.items():
            found.pop(name, None)
            if type(member).__name__ == "cached_property":
                found[name] = getattr(member, "func", None) or getattr(member, "fget", None)
        if "__attrs_attrs__" in members:  # with slots, attrs passes the getters to a `__getattr__` of its own
            defaults = getattr(members.get("__getattr__"), "__defaults__", None) or [None]
            found |= defaults[0] if type(defaults[0]) is dict else {}
    return found


def unexplained(owner: Any) -> dict[str, Any]:
    """Return the values of the cached properties that don't evidently follow from the owner's other attributes."""
    cls: Any = type(owner)
    if not getters(cls):
        return {}
    held = attributes_of(owner)
    return {
        name: held[name] for name, getter in getters(cls).items() if name in held and not _follows(held, name, getter)
    }


def _follows(held: dict[str, Any], name: str, getter: Any) -> bool:
    if type(getter) is FunctionType and not getter.__closure__:
        given = {used: held[used] for used in names_in(getter.__code__) if used in held and used != name}
        with contextlib.suppress(TypeError, TooBigError):
            return _packed(held[name]) == _result(getter.__code__, _packed(given))
    return False


def _packed(value: Any) -> tuple[int, bytes]:
    return encode(value, False, {}, BYTES_MAX)


@functools.lru_cache(maxsize=1024)
def _result(code: CodeType, given: tuple[int, bytes]) -> tuple[int, bytes] | None:
    """Run a getter on a copy of the attributes, and return its packed result, or None if it fails.

    The getter can't reach its module, so it has no side effects.
    """
    try:
        return _packed(FunctionType(code, {"__builtins__": PURE})(SimpleNamespace(**decode(*given, False))))
    except expected(Exception):
        return None


@functools.lru_cache(maxsize=1024)
def names_in(code: CodeType) -> frozenset[str]:
    return frozenset(code.co_names).union(*(names_in(const) for const in code.co_consts if type(const) is CodeType))

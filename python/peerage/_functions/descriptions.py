"""What belongs to a function's definition (docs/CHANGED_CODE.md), as plain data.

Workers with the same code must get the same description. So it has no `repr`, no length of a ttl, and nothing whose
order depends on a hash seed or on earlier imports. To change it makes every stored result a miss.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import sys
import types
import typing
from collections.abc import Callable
from enum import Enum
from hashlib import blake2b
from typing import Any, NamedTuple

from .._values.hints import evaluate
from .._values.signatures import annotations_of
from ..shapes import fields_of

UNIONS = typing.Union, types.UnionType
CLASSES_MAX = 4096


def describe_source(function: Callable[..., Any]) -> str | None:
    """A digest of its text, with its decorator lines. Call it at decoration: a deploy may replace the file later."""
    inner = inspect.unwrap(function)
    code = getattr(inner, "__code__", None)
    known = _source_slot(code, id(code))
    if not known and code is not None:
        try:
            known.append(blake2b(inspect.getsource(inner).encode(), digest_size=16).hexdigest())
        except Exception:  # noqa: BLE001  (no file, or one that no longer parses)
            known.append(None)
    return known[0] if known else None


@functools.lru_cache(maxsize=1024)
def _source_slot(_code: object, _identity: int) -> list[str | None]:
    """A function within a function may be decorated for each request. Equal code can have other decorator lines."""
    return []


class _Part(NamedTuple):
    """An annotation or a class as text, without the fields of the classes in it."""

    text: str
    named: tuple[Any, ...] = ()     # those classes, and whatever else it names
    is_complete: bool = True        # no name in it is undefined


# By the id of a class or alias: itself, and its part. Many functions return the same classes.
_complete: dict[int, tuple[Any, _Part]] = {}


def describe_returned(function: Callable[..., Any], *, is_early: bool) -> list[str] | None:
    """A return annotation, with the fields and field types of its classes. If it `is_early`, None says to ask again at
    the first call: the annotation has something lazy, or an undefined name, whose class may stand further down."""
    inner = inspect.unwrap(function)
    returned = _read(annotations_of(inner).get("return"), getattr(inner, "__globals__", {}), is_early)
    classes: dict[int, _Part] = {}
    waiting = [returned]
    while waiting:
        part = waiting.pop()
        if is_early and not part.is_complete:
            return None
        for hint in part.named:
            if id(hint) not in classes:
                classes[id(hint)] = _describe_class(hint, is_early)
                waiting.append(classes[id(hint)])
    return [returned.text, *sorted({part.text for part in classes.values()} - {""})]


def _describe_class(hint: Any, is_early: bool) -> _Part:
    """Also an alias or a NewType. The text is empty if there is nothing inside."""
    if known := _complete.get(id(hint)):
        return known[1]
    try:
        inside = {label: _read(field, names, is_early) for label, field, names in _inside(hint)}
    except Exception:  # noqa: BLE001  (the value of an alias is any expression)
        return _Part("", is_complete=False)
    fields = ",".join(label + part.text for label, part in inside.items())
    made = _Part(f"{_plain_name(hint)}({fields})" if inside else "",
                 tuple(one for part in inside.values() for one in part.named),
                 all(part.is_complete for part in inside.values()))
    if made.is_complete and inside:
        if len(_complete) >= CLASSES_MAX:
            _complete.clear()
        _complete[id(hint)] = hint, made
    return made


def _inside(hint: Any) -> list[tuple[str, Any, dict[str, Any]]]:
    """Each annotation in it, with its label and the global names of its place."""
    if isinstance(hint, type):
        fields = fields_of(hint) or {}
        return [(f"{name}:", field, _names_at(_declaring(hint, name))) for name, field in fields.items()]
    for attribute in "__value__", "__supertype__":      # of an alias, and of a NewType
        with contextlib.suppress(AttributeError):
            return [("", getattr(hint, attribute), _names_at(hint))]
    return []


def _read(hint: Any, names: dict[str, Any], is_early: bool) -> _Part:
    """An empty class stands in for each undefined name."""
    undefined: dict[str, Any] = {}
    while True:
        try:
            named: list[Any] = []
            text = _name(evaluate(hint, names, undefined, is_passive=is_early), named)
            return _Part(text, tuple(named), not undefined)
        except Exception as error:  # noqa: BLE001, PERF203  (an annotation is any expression)
            name = error.name if isinstance(error, NameError) else None
            if is_early or not name or name in undefined:
                return _Part(hint if issubclass(type(hint), str) else "", is_complete=False)
            undefined[name] = type(name, (), {"__class_getitem__": classmethod(types.GenericAlias)})


def _name(hint: Any, named: list[Any]) -> str:
    """Appends the classes that it meets to `named`."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin in UNIONS or origin is typing.Literal:        # `typing` reuses an equal one with another order
        return "|".join(sorted(_name(one, named) for one in arguments))
    if origin is not None:
        return f"{_name(origin, named)}[{','.join(_name(one, named) for one in arguments)}]"
    if isinstance(hint, Enum):
        return f"{type(hint).__name__}.{hint.name}"
    if type(hint) in (str, bytes, int, bool):
        return ascii(hint)
    named.append(hint)
    return _plain_name(hint)


def _plain_name(hint: Any) -> str:
    """Pydantic writes the reprs of a generic model's arguments into its name."""
    return str(getattr(hint, "__name__", type(hint).__name__)).partition("[")[0]


def _declaring(cls: type, field: str) -> type:
    return next((base for base in cls.__mro__ if field in annotations_of(base)), cls)


def _names_at(hint: Any) -> dict[str, Any]:
    return getattr(sys.modules.get(hint.__module__), "__dict__", {})

"""Finds the plain value that represents an object in a key. It covers the whole object, or the object is refused.

Workers of two releases must agree on keys, or one could not invalidate the results of the other. So a form here may
change only where it gave two different objects one key.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Set
from typing import Any, NamedTuple

from .._values.library_types import form_of
from .._values.modules import is_made
from .._values.seams import libraries
from .._values.unwrapping import CONTENTS, DATA, DICTS, attributes_of, base_of
from .variants import UncachedError

# These standard modules have classes whose str() describes an object completely.
DESCRIBED_BY_STR = {"fractions", "ipaddress", "pathlib"}
# The multi-dicts of Werkzeug, Django and Starlette keep their items and settings in these attributes.
MULTI_DICT_ATTRIBUTES = {"dicts", "_hash_cache", "_mutable", "_encoding", "_dict", "_list"}
_UNSET = object()


class Record(NamedTuple):
    """Holds the state of a record (a dataclass or the like) that has attributes besides its declared fields.

    Those attributes may be anything, so the safety net (`SafetyNet` in seams.py) reads them.
    """

    fields: Any
    beside: dict[str, Any]


def state_of(value: Any, cls: Any) -> Any:
    """Return the plain value that represents `value` in a key, without evaluating a lazy object.

    Raise TypeError if its class does not say what tells its objects apart.
    """
    if issubclass(cls, enum.Enum):
        if value.name is None:
            return value.value
        is_named = isinstance(value, enum.Flag) or cls.__members__.get(value.name) is value
        has_namesakes = is_made(cls) and isinstance(value.value, DATA)
        if is_named and not has_namesakes:
            return value.name
        return value.name, value.value
    if hasattr(cls, "model_fields"):  # a Pydantic model
        return _of_model(value)
    if cls.__module__.partition(".")[0] in DESCRIBED_BY_STR:
        return str(value)
    if form := form_of(cls):
        return form.contents(value)
    names = field_names(cls)
    if names is None:
        return _of_container(value)
    return _of_record(value, names)


def _of_model(value: Any) -> Any:
    fields = _fields_of(value, type(value).model_fields) | (value.model_extra or {})
    return _record(value, fields, fields, bool(getattr(value, "__pydantic_private__", None)))


@functools.lru_cache(maxsize=1024)
def field_names(cls: Any) -> list[str] | None:
    if issubclass(cls, tuple):
        return getattr(cls, "_fields", None)
    if dataclasses.is_dataclass(cls):
        return [field.name for field in dataclasses.fields(cls)]
    if not hasattr(cls, "__attrs_attrs__"):
        return None
    return [field.name for field in cls.__attrs_attrs__]


def _of_record(value: Any, names: list[str]) -> Any:
    fields = _fields_of(value, names)
    base = base_of(type(value))
    state: Any
    if base is None or base is tuple:
        state = fields
    else:
        state = fields, _contents(value, base)
    return _record(value, state, fields, False)


def _fields_of(value: Any, names: Iterable[str]) -> dict[str, Any]:
    """Return the named fields with their values. A field with `init=False` is left out while it has no value."""
    return {name: found for name in names if (found := getattr(value, name, _UNSET)) is not _UNSET}


def _record(value: Any, state: Any, fields: dict[str, Any], has_private: bool) -> Any:
    beside = {
        name: held
        for name, held in attributes_of(value).items()
        if name not in fields and not name.startswith(libraries.current.bookkeeping)
    }
    if beside or has_private:
        return Record(state, beside)
    return state


def _of_container(value: Any) -> Any:
    cls = type(value)
    base = base_of(cls)
    attributes: Set[str] = set()
    if base or hasattr(cls, "getlist"):
        attributes = attributes_of(value).keys()
    if hasattr(cls, "getlist") and attributes <= MULTI_DICT_ATTRIBUTES:
        if hasattr(cls, "multi_items"):
            return list(value.multi_items())
        if hasattr(cls, "lists"):
            return dict(value.lists())
    if issubclass(cls, defaultdict) and attributes == {"default_factory"}:
        if not isinstance(value.default_factory, type | None):
            raise UncachedError("the factory of a defaultdict has no key, unless it is a class. Pass dict(...) instead")
        return value.default_factory, _contents(value, dict)
    if base is None or attributes:
        from .keyless import error_for

        raise error_for(cls)
    return _contents(value, base)


def _contents(value: Any, base: type) -> Any:
    held = CONTENTS[base](value)
    if base is OrderedDict:
        return list(held.items())
    if base in (*DICTS, list, tuple) and (shown := base(value)) != held:  # the subclass overrides iteration
        return held, shown
    return held

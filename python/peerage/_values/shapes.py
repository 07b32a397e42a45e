"""Objects within values: dataclasses, Pydantic models, enums, named tuples, and subclasses of str.

An object travels as the fingerprint of its class and its state, the way pickle takes it apart. A process
makes only objects of classes that the return annotation of one of its cached functions names, so no other
member chooses what is made here. `__init__` is not called. Enums and subclasses of plain types need no
annotation (_values/subclasses.py), nor do paths, URLs and the like (_values/library_types.py).
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import inspect
import sys
import typing
import weakref
from collections.abc import Callable, Mapping
from enum import Enum
from hashlib import blake2b
from typing import Any, NamedTuple

from .._base.interruptions import expected, ignoring
from .._base.moved import stored_module
from .._base.seams import errors
from .._base.signatures import annotations_of
from .modules import is_made, is_named
from .seams import Packed, libraries, rows

# After `__dict__`, in the order in which a Pydantic model's state has them.
MODEL_SLOTS = ("__pydantic_extra__", "__pydantic_fields_set__", "__pydantic_private__")

_unread: weakref.WeakSet[Returned] = weakref.WeakSet()


class Returned:
    """The classes that a function's return annotation names, and those of their fields. It is read when the
    first object comes: by then the names in it are defined."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._packers: dict[type, Callable[[Any], Packed]] = {}
        _unread.add(self)

    def __getitem__(self, cls: type) -> Callable[[Any], Packed]:
        """The function that packs an object of this very class."""
        self.read()
        return self._packers[cls]

    def read(self) -> None:
        if self not in _unread:
            return
        search = Search(inspect.unwrap(self._function))
        for cls in search.found:
            name = fingerprint(cls)
            self._packers[cls] = functools.partial(pack, name)
            builders.add(name, cls)
        if not search.missing:
            _unread.discard(self)


class ResultClasses:
    """The classes whose objects may stand in a result: the annotated ones, enums, library types, and subclasses of plain types."""

    def __init__(self, is_row: Callable[[type], bool], annotated: Returned | None = None) -> None:
        self._is_row = is_row
        self._annotated: Returned | dict[type, Any] = annotated or {}
        _ = libraries.current, errors.current       # imports them now, since a miss may find no free descriptor

    def __getitem__(self, cls: type) -> Callable[[Any], Packed]:
        try:
            return self._annotated[cls]
        except KeyError:
            from . import library_types, subclasses

            if form := library_types.form_of(cls):
                return functools.partial(library_types.pack, form)
            if subclasses.can_pack(cls):
                return subclasses.pack
            if pack_row := rows.current.packer(cls):
                return pack_row
        raise TypeError(f"a value of type {cls.__name__} can't be shared as it is: {self._cure(cls)}")

    def _cure(self, cls: type) -> str:
        if self._is_row(cls):
            return libraries.current.advice_on_row(cls)
        has_own_way = any(getattr(cls, name) is not getattr(object, name) for name in ("__reduce_ex__", "__reduce__"))
        if not (is_named(cls) or has_own_way):      # pickle finds a class by its name
            return "return plain values, such as a list or a dict" + is_made(cls) * (
                f", or define its class at the top level of {cls.__module__}, under the name {cls.__name__}")
        if not isinstance(self._annotated, Returned) or fields_of(cls) is None:
            return "return plain values, such as a dict of its fields, or pass pickle=True"
        if self._annotated in _unread:
            return "a name in the return annotation is not defined at run time; import it, or pass pickle=True"
        return "use plain values, a return annotation that names its class, or pickle=True"


class Search:
    """`found`: the classes in a function's return annotation. `missing`: a name in it is not defined."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self.found: set[type] = set()
        self.missing = False
        self._seen: dict[int, Any] = {}
        self._local = {}
        cells = getattr(function, "__closure__", None) or ()
        for name, cell in zip(function.__code__.co_freevars if cells else (), cells, strict=True):
            with contextlib.suppress(ValueError):       # nothing is in it yet
                self._local[name] = cell.cell_contents
        self._read(annotations_of(function).get("return"), getattr(function, "__globals__", {}))

    def _read(self, hint: Any, names: dict[str, Any]) -> None:
        """Look through a hint that stands where these names are global."""
        from .._base.hints import evaluate

        try:
            self._look_at(evaluate(hint, names, self._local))
        except NameError:
            self.missing = True
        except expected(Exception):
            pass            # it means nothing to Python

    def _look_at(self, hint: Any) -> None:
        if id(hint) in self._seen:
            return
        self._seen[id(hint)] = hint
        if isinstance(hint, type) and typing.get_origin(hint) is None:
            fields = fields_of(hint)
            if fields is not None:
                self.found.add(hint)
                for name, field in fields.items():
                    declares = next((base for base in hint.__mro__ if name in annotations_of(base)), hint)
                    self._read(field, getattr(sys.modules.get(declares.__module__), "__dict__", {}))
                # A function that promises Pydantic's `Page[User]` mostly returns a `Page(...)`.
                self._look_at(getattr(hint, "__pydantic_generic_metadata__", {}).get("origin"))
        aliased = [getattr(hint, name, None) for name in ("__value__", "__supertype__")]
        for part in (typing.get_origin(hint), *typing.get_args(hint), *aliased):
            self._look_at(part)


def fields_of(cls: type) -> Mapping[str, Any] | None:
    """The fields of a class and their hints. None: its objects can't be rebuilt."""
    if issubclass(cls, Enum) or (issubclass(cls, str) and cls is not str):
        return {}
    if dataclasses.is_dataclass(cls):
        return {field.name: field.type for field in dataclasses.fields(cls)}
    if isinstance(model := getattr(cls, "model_fields", None), dict):
        return {name: field.annotation for name, field in model.items()}
    if issubclass(cls, tuple) and hasattr(cls, "_fields"):
        return {name: annotations_of(cls).get(name) for name in cls._fields}
    if hasattr(cls, "__attrs_attrs__"):
        return {field.name: field.type for field in cls.__attrs_attrs__}
    if issubclass(cls, dict) and hasattr(cls, "__total__"):     # a TypedDict, also of typing_extensions, may hold objects
        return annotations_of(cls)
    return None


def fingerprint(cls: type) -> str:
    """Names a class and its fields, so that a value from before they changed is a miss."""
    whole = "\0".join((stored_module(cls), cls.__qualname__, *(fields_of(cls) or ())))
    return f"{cls.__name__}.{blake2b(whole.encode(), digest_size=6).hexdigest()}"


def pack(name: str, value: Any) -> Packed:
    """An object, taken apart as pickle does it."""
    if isinstance(value, Enum):
        known = value._name_ in type(value).__members__     # a combination of flags may not be
        return name, value._name_ if known else value._value_
    made_by, (_, *arguments), state, *items = value.__reduce_ex__(2)
    is_plain = isinstance(value, (str, tuple))      # its state is what its class is called with
    lost = state if is_plain else arguments
    if made_by.__name__ != "__newobj__" or items != [None, None] or lost:
        raise TypeError(
            f"a value of type {type(value).__name__} can't be shared as it is: its class has a way of its own "
            "to be pickled; return plain values, or pass pickle=True")
    if type(state) is dict and libraries.current.row_attribute in state.get("__dict__", state):
        advice = libraries.current.advice_on_row(type(value))
        raise TypeError(f"a value of type {type(value).__name__} can't be shared as it is: {advice}")
    if type(state) is dict and "__orig_class__" in state:       # `Box[int](1)` notes how it was made
        state = {field: held for field, held in state.items() if field != "__orig_class__"}
    return name, tuple(arguments) if is_plain else state


class Direct(NamedTuple):
    """If the state is a dict, native/binding/value.c makes an object of this class itself."""

    cls: type
    set_state: Callable[[Any, Any], None] | None        # None: the state becomes the object's `__dict__`
    attributes: tuple[str, ...] | None      # for a state with just these keys, `set_state` only sets such attributes
    otherwise: Callable[[Any], Any]


Builder = Callable[[Any], Any] | Direct


def builder(cls: type) -> Builder:
    """What makes an object of this class again, from its state."""
    if issubclass(cls, Enum):
        return lambda state: cls[state] if isinstance(state, str) else cls(state)
    new: Any = cls.__new__
    if issubclass(cls, (str, tuple)):
        return lambda state: new(cls, *state)

    def build(state: Any) -> Any:
        made = new(cls)
        if sets_state:
            made.__setstate__(state)
            return made
        plain, slots = state if isinstance(state, tuple) else (state, None)
        if plain:
            vars(made).update(plain)
        if slots:
            for name, value in slots.items():
                object.__setattr__(made, name, value)
        return made

    sets_state = hasattr(cls, "__setstate__")
    set_state = inspect.getattr_static(cls, "__setstate__", None)
    is_ordinary = new is object.__new__ and (inspect.isfunction(set_state) or not sets_state)
    return Direct(cls, set_state, _attributes_set_by(set_state), build) if is_ordinary else build


def _attributes_set_by(set_state: Any) -> tuple[str, ...] | None:
    """Pydantic's own `__setstate__` takes half of the time of a hit, only to set attributes. A trial shows whether the
    installed version does that with each item of its state."""
    model: Any = getattr(sys.modules.get("pydantic.main"), "BaseModel", None)
    if model is None or set_state is not vars(model).get("__setstate__") or hasattr(set_state, "__wrapped__"):
        return None
    trial, state = object.__new__(model), {name: {"its own": name} for name in ("__dict__", *MODEL_SLOTS)}
    with ignoring(Exception):
        set_state(trial, state)
        if set_state.__module__ == model.__module__ and all(getattr(trial, name) is state[name] for name in state):
            return tuple(state)
    return None


class Builders(dict[str, Builder]):
    """The functions that make objects, by the fingerprint of the class. It knows the classes that annotations
    name, once these have been read."""

    def __init__(self) -> None:
        self.classes: dict[str, type] = {}
        self.fingerprints: weakref.WeakKeyDictionary[type, str] = weakref.WeakKeyDictionary()

    def add(self, name: str, cls: type) -> None:
        self.classes[name], self.fingerprints[cls] = cls, name
        self[name] = builder(cls)

    def __missing__(self, name: str) -> Builder:
        from . import library_types, subclasses

        self.update({subclasses.NAME: subclasses.build, library_types.NAME: library_types.build})
        for returned in list(_unread):
            returned.read()
        if name not in self and (build_row := rows.current.builder(name)):
            self[name] = build_row
        if name not in self:
            raise LookupError(f"no cached function here returns such a class: {name}; name it in a return annotation")
        return self[name]


builders = Builders()

"""Works out which calls the arguments of an invalidation mean, and warns where it may miss the intended one."""

from __future__ import annotations

import contextlib
import functools
import inspect
import itertools
import logging
import sys
import typing
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from decimal import Decimal
from inspect import Parameter
from typing import Any
from uuid import UUID

from ..._base.greenlets import setting
from ..._base.hints import evaluate
from ..._base.interruptions import ignoring
from ..._base.signatures import POSITIONAL
from ..._keys import key_values
from ..._keys.call_keys import VARIABLE, Arguments, Signature
from ..._keys.markers import is_marker
from ..._keys.sources import ANY_SESSION
from .class_decorators import classes_of
from .descriptions import UNIONS

log = logging.getLogger("peerage")

# These are the classes that an id may have. A URL or a form delivers such an id as text.
IDS = int, float, Decimal, UUID, str
CONVERTED_MAX = 6  # with more ids in a call, an invalidation does not cover each mix of values and texts


_warns = ContextVar("peerage.warns", default=True)


@contextlib.contextmanager
def without_warnings() -> Iterator[None]:
    """Log nothing about the arguments that the `with` block passes, because they are not the application's."""
    with setting(_warns, False):
        yield


class Readings:
    """Interprets the arguments that `invalidate`, `refresh` and the like get for one function."""

    def __init__(self, function: Callable[..., Any], signature: Signature, label: str) -> None:
        self._function = function
        self._signature = signature
        self.label = label
        self._parameters = [p for p in signature.parameters if p.kind not in VARIABLE]
        self._positional = [p.name for p in self._parameters if p.kind in POSITIONAL]
        # This is the name of the class that defines the function, if the function is a method.
        self._class = ""
        if self._positional[:1] in (["self"], ["cls"]):
            self._class = function.__qualname__.rpartition(".")[0]
        self._warned: set[tuple[str, str]] = set()
        # For `cached_many`, this names the parameter that is annotated as a list of ids, but gets one id here.
        self.list_parameter = ""

    def calls(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Arguments]:
        """Return all calls that an invalidation with these arguments may mean."""
        meant = [(args, kwargs)]
        if self.ignores_object and self._lacks_object(args, kwargs):
            meant.append(((None, *args), kwargs))
        meant += [completed for call in meant if (completed := self.with_ignored(*call))]
        if len(meant) > 1:  # if no call fits the signature, the last one is kept to raise the error
            meant = [call for call in meant if self._signature.accepts(*call)] or meant[-1:]
        if self._signature.session:
            meant += [other for call in meant for other in self._with_other_sessions(*call)]
        meant += [declared for call in meant if (declared := self._with_declared_defaults(*call))]
        return meant + [other for call in meant for other in self._with_converted_ids(*call)]

    def is_ambiguous(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
        """Return whether an invalidation lacks a part of the key that the calls have: a method's object, or a value
        that a framework passes in place of a marker such as `Depends(...)`."""
        if self.object_parameter and self._lacks_object(args, kwargs):
            return True
        return any(
            is_marker(p.default) and _declared_default(p.default) is Parameter.empty
            for p in self._omitted(args, kwargs)
            if p.name not in (*self._signature.ignored, self._signature.session)
        )

    @property
    def ignores_object(self) -> bool:
        return bool(self._class) and self._positional[0] in self._signature.ignored

    @property
    def object_parameter(self) -> str:
        """The name of a method's `self` or `cls` if that is part of the key, or else ""."""
        if self._class and not self.ignores_object:
            return self._positional[0]
        return ""

    def _lacks_object(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
        """Return whether the function is a method, and the arguments lack its `self` or `cls`.

        That happens because a decorator above `cached` copies `invalidate` and the like, but Python binds no object to
        them.
        """
        if not self._class or not args:
            return bool(self._class) and self._positional[0] not in kwargs
        return all(base.__qualname__ != self._class for base in classes_of(args[0]))

    def check_object(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        """Warn if the arguments of a method lack its object. None may be passed for an ignored object."""
        if self._lacks_object(args, kwargs) and not (self.ignores_object and (not args or args[0] is None)):
            self._warn(
                self._positional[0],
                "object",
                f"got no {self._class} for {self._positional[0]!r}, so another call may be meant. If a decorator "
                "stands above `cached`, put it below, or pass the object to refresh, key and lookup",
            )

    def _omitted(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Parameter]:
        given = {*self._positional[: len(args)], *kwargs}
        return [p for p in self._parameters if p.name not in given]

    def _with(self, args: tuple[Any, ...], kwargs: dict[str, Any], added: dict[str, Any]) -> Arguments:
        for p in self._parameters[len(args) :]:
            if p.kind is not p.POSITIONAL_ONLY or p.name not in added:
                break
            args = (*args, added.pop(p.name))
        return args, kwargs | added

    def with_ignored(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments | None:
        """Return the call with a stand-in for each missing session or ignored argument, or None if it lacks none."""
        session = self._signature.session
        lacking: dict[str, Any] = {
            p.name: None if p.name in ("self", "cls") and p.name != session else ANY_SESSION
            for p in self._omitted(args, kwargs)
            if p.name in (*self._signature.ignored, session) and (p.default is p.empty or is_marker(p.default))
        }
        if not lacking:
            return None
        return self._with(args, kwargs, lacking)

    def without_nones(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments:
        """Return the call with a stand-in for each None that is passed for a required, ignored argument."""
        ignored = {p.name for p in self._parameters if p.name in self._signature.ignored and p.default is p.empty}
        ignored -= {"self", "cls"}
        places = {at for at, name in enumerate(self._positional) if name in ignored}
        return (
            tuple(ANY_SESSION if value is None and at in places else value for at, value in enumerate(args)),
            {name: ANY_SESSION if value is None and name in ignored else value for name, value in kwargs.items()},
        )

    def _with_other_sessions(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Arguments]:
        """Return three forms of the call: with a session, with None, and with the default of the session parameter.

        An invalidation must reach them all, because their keys may differ. Return no form if the call passes something
        that is part of the key in the session's place, such as a row.
        """
        name = self._signature.session
        [parameter] = [p for p in self._parameters if p.name == name]
        if name in self._positional[: len(args)]:
            at = self._positional.index(name)
            given = args[at]
        else:
            at = None
            given = kwargs.get(name, parameter.default)
        if not (given is None or given is parameter.default or self._signature.is_session(name, given)):
            return []
        others = [other for other in (ANY_SESSION, None, parameter.default) if other is not parameter.empty]
        if at is None:
            return [self._with(args, kwargs, {name: other}) for other in others]
        return [((*args[:at], other, *args[at + 1 :]), kwargs) for other in others]

    def _with_declared_defaults(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Arguments | None:
        """Return the call as FastAPI makes it, which passes 1 for a parameter whose default is `Query(1)`.

        Return None if no omitted parameter has such a default.
        """
        declared = {}
        for p in self._omitted(args, kwargs):
            if p.name in (*self._signature.ignored, self._signature.session) or p.default is p.empty:
                continue
            if (default := _declared_default(p.default)) is not Parameter.empty:
                declared[p.name] = default
            elif self._signature.has_keyless_default(p) and not is_marker(p.default):
                self._warn(
                    p.name,
                    "default",
                    f"is invalidated without {p.name!r}, whose default has no key. That deletes "
                    "no call that was given a value for it. Pass the value, or use a tag",
                )
        if not declared:
            return None
        return self._with(args, kwargs, declared)

    def _with_converted_ids(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Arguments]:
        """Return the variants of the call in which ids are converted to text, or to their annotated classes."""
        forms: dict[int | str, list[Any]] = {}  # by position or keyword
        for p, at, classes in self._annotated:
            if at < len(args):
                forms[at] = _forms_of(args[at], classes)
            elif p.name in kwargs:
                forms[p.name] = _forms_of(kwargs[p.name], classes)
        forms = {place: each for place, each in forms.items() if len(each) > 1}
        if len(forms) <= CONVERTED_MAX:
            mixes = list(itertools.product(*forms.values()))[1:]
        else:
            longest = max(map(len, forms.values()))
            mixes = [tuple(each[min(at, len(each) - 1)] for each in forms.values()) for at in range(1, longest)]
        calls = []
        for mix in mixes:
            chosen = dict(zip(forms, mix, strict=True))
            converted = tuple(chosen.get(at, value) for at, value in enumerate(args))
            calls.append((converted, {name: chosen.get(name, value) for name, value in kwargs.items()}))
        return calls

    @functools.cached_property
    def _annotated(self) -> list[tuple[Parameter, int, tuple[type, ...]]]:
        """Return the parameters that are annotated as ids, each with its position and its classes."""
        names = getattr(inspect.unwrap(self._function), "__globals__", {})
        found = []
        for at, p in enumerate(self._parameters):
            if p.annotation is p.empty or p.name in self._signature.ignored:
                continue
            with ignoring(Exception):  # the annotation may have a name that only type checkers know
                hint = evaluate(p.annotation, names, {cls.__name__: cls for cls in IDS if cls.__name__ not in names})
                if p.name == self.list_parameter:
                    hint = typing.get_args(hint)[0]
                if typing.get_origin(hint) in UNIONS:
                    members = typing.get_args(hint)
                else:
                    members = (hint,)
                classes = [getattr(member, "__supertype__", member) for member in members]
                if ids := tuple(cls for cls in classes if cls in IDS):
                    found.append((p, at if p.kind in POSITIONAL else sys.maxsize, ids))
        return found

    def _warn(self, parameter: str, kind: str, text: str) -> None:
        if (parameter, kind) not in self._warned and _warns.get():
            self._warned.add((parameter, kind))
            log.warning("%s() %s", self.label, text)


def _forms_of(value: Any, classes: tuple[type, ...]) -> list[Any]:
    """Return all forms of an id: as given, converted to each annotated class that accepts it, and as text."""
    if isinstance(value, bool) or not isinstance(value, IDS):
        return [value]
    text = str.__str__(value) if isinstance(value, str) else str(value)
    forms = [value]
    for cls in classes:
        with contextlib.suppress(ValueError, ArithmeticError):
            forms.append(cls(text))
    forms += [text, *map(str, forms[1:])]
    forms += [form.hex for form in forms if isinstance(form, UUID)]
    forms += [str(form).removesuffix(".0") for form in forms if isinstance(form, float)]
    forms += [int(form) for form in forms if isinstance(form, float) and form.is_integer()]  # `float` allows an int
    return list({(type(form), str(form)): form for form in forms}.values())


def _declared_default(default: Any) -> Any:
    """Return the default inside a FieldInfo of Pydantic if it can be part of a key, and else `Parameter.empty`."""
    fields = sys.modules.get("pydantic.fields")
    if fields is not None and isinstance(default, fields.FieldInfo):
        with ignoring(Exception):  # a factory may need a request
            if default.default_factory is None:
                value = default.default
            else:
                value = default.default_factory()
            key_values.text(value)
            return value
    return Parameter.empty

"""Which key a call of a decorated function has, which channel that key belongs to, and which
arguments the owner reads back from it."""

from __future__ import annotations

import contextlib
import inspect
import secrets
import string
from collections.abc import Callable, Iterable
from inspect import Parameter
from typing import Any

from . import checks, key_values, keys
from ._values.signatures import signature_of
from ._values.wrappers import POSITIONAL, outer_signature

VARIABLE = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
Arguments = tuple[tuple[Any, ...], dict[str, Any]]


class Signature:
    """The parameters of `function` that make its key: those in the template, or all but the ignored.

    `plan` says how native/binding/call_key.c writes the usual keys; `write` writes every one."""

    def __init__(
        self, name: bytes, function: Callable[..., Any], template: str | None, channel: str | None,
        ignore: tuple[str, ...], vary: Callable[[], bytes] | None, tags: Iterable[str] = (),
    ) -> None:  # fmt: skip
        self._called = function.__qualname__
        self._prefix = name + b":"
        self._vary = vary
        self.varies = vary is not None
        self._signature, self._is_certain, filled = outer_signature(function)
        self._parameters = dict(self._signature.parameters)
        self._supplied = signature_of(function).parameters.keys() - self._parameters.keys()
        ignore = tuple(name for name in ignore if name not in self._supplied)
        self._positional = [name for name, p in self._parameters.items() if p.kind in POSITIONAL]
        self._chosen = self._choose(template, ignore)
        self._channel_parts = self._read(channel, "channel") if channel is not None else None
        self._tags = [self._read(tag, "tag") for tag in tags]
        # A decorator below this one may supply arguments, so that the signature does not describe the calls.
        self._is_wrapped = hasattr(function, "__wrapped__")
        self._takes_any_call = self._is_wrapped and (self._is_certain or (channel is None and not self._tags))
        # If it may fill a parameter, a call without that one differs from a call that passes the default.
        self._declared = self._parameters
        self._parameters = {
            name: p.replace(default=object()) if name in filled and name in self._chosen and p.default is not p.empty else p
            for name, p in self._declared.items()}
        self._signature = self._signature.replace(parameters=list(self._parameters.values()))
        ignored = [self._parameters[name] for name in ignore]
        # If it supplies one of these, the caller's argument in that position is not the ignored one.
        self._doubtful = [] if self._is_certain else sorted(
            self._positional.index(p.name) for p in ignored
            if p.kind in POSITIONAL and p.default is Parameter.empty and p.name not in ("self", "cls"))
        # The key alone says how to repeat a call.
        self.complete = all(_standard(p) is not Parameter.empty for p in ignored)
        # Stands for a default that has no text, such as a sentinel or FastAPI's Query(1). Each function that another
        # function makes may have a default of its own.
        self._opaque_default = b"default=" + (secrets.token_hex(8).encode() if "<" in self._called else b"")
        self.plan = self._plan()

    def _choose(self, template: str | None, ignore: tuple[str, ...]) -> list[str]:
        """The parameters in the key, in its order."""
        if template is None:
            chosen = [name for name in self._parameters if name not in ignore]
        else:
            chosen = list(dict.fromkeys(n for _, n in template_parts(template, "key") if n))
            if not chosen and checks.is_duration(template):
                raise TypeError(f"{self._called}(): a time to live is given as ttl={template!r}")
        self._check_known(*chosen, *ignore)
        if set(ignore) & set(chosen):
            raise ValueError(f"{self._called}(): {sorted(set(ignore) & set(chosen))} are in the key")
        for name in self._parameters:
            if name not in chosen and name not in ignore:
                raise TypeError(
                    f"{self._called}(): calls that differ in {name!r} would share one result. Put "
                    f"'{{{name}}}' into the key, or ignore=({name!r},) if it does not matter")
        return chosen

    def _read(self, template: str, what: str) -> list[tuple[str, str]]:
        parts = template_parts(template, what)
        named = {name for _, name in parts if name}
        self._check_known(*named)
        if any(self._parameters[name].kind in VARIABLE for name in named):
            raise ValueError(f"{self._called}(): a {what} is made of single arguments")
        if named - set(self._chosen):
            raise ValueError(
                f"{self._called}(): {sorted(named - set(self._chosen))} stand in the {what} but not in "
                f"the key: one key would have several {'owners' if what == 'channel' else 'tags'}")
        return parts

    def _check_known(self, *names: str) -> None:
        for name in names:
            if name in self._supplied:
                raise ValueError(f"{self._called}(): a decorator supplies {name!r}, so put `cached` below that one")
            if name not in self._parameters:
                raise ValueError(f"{self._called}() has no parameter {checks.shown(name)}")

    def _plan(self) -> tuple[Any, ...]:
        ordered = sorted(self._parameters.values(), key=lambda p: p.kind in VARIABLE)
        names = [p.name for p in ordered]
        return (
            self._prefix, tuple(p.name for p in ordered if p.kind not in VARIABLE),
            tuple(map(self._default, ordered)), bytes(map(names.index, self._chosen)),
            sum(p.kind is Parameter.POSITIONAL_ONLY for p in ordered), min(self._doubtful, default=len(self._positional)),
            self._vary, key_values.text, self.write,
        )  # fmt: skip

    def _default(self, parameter: Parameter) -> bytes | None:
        """A parameter's default as it stands in the key; None if it has none."""
        standard = _standard(parameter)
        if standard is Parameter.empty:
            return None
        return self._text(parameter.name, standard) if parameter.name in self._chosen else b""

    def _text(self, name: str, value: Any) -> bytes:
        try:
            return key_values.text(value)
        except TypeError as error:
            if value is self._parameters[name].default or value is self._declared[name].default:
                return b"default=" if type(value) is object else self._opaque_default
            raise TypeError(
                f"{self._called}(): {name!r} can't be part of a key: {error}. Only if the result does not depend on "
                f"it, leave it out by ignore=({name!r},)") from None

    # -- a call's key --------------------------------------------------------------------------

    def write(self, /, *args: Any, **kwargs: Any) -> bytes:
        """The key of any call."""
        key = self._write(args, kwargs)
        end = b"" if self._vary is None else self._vary()
        return end if end == keys.ALONE_END else keys.shortened(key + end)

    def is_alone(self, key: bytes) -> bool:
        """Must the call with this key run its function now, and share nothing?"""
        return self.varies and key.endswith(keys.ALONE_END)

    def _write(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        """Without the end that varies, and of any length."""
        bind = self._signature.bind_partial if self._is_wrapped and self._is_certain else self._signature.bind
        try:
            given = bind(*args, **kwargs)
        except TypeError as error:
            if self._takes_any_call:
                return self._prefix + b"call=" + key_values.text((args, kwargs))
            raise TypeError(f"{self._called}(): {checks.line(str(error))}") from None
        given.apply_defaults()
        texts = [self._text(name, given.arguments[name]) if name in given.arguments else b"absent=" for name in self._chosen]
        return self._prefix + b"/".join(texts + self._doubtful_texts(args, kwargs))

    def _doubtful_texts(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[bytes]:
        """Plain values in the place of ignored arguments, if the call leaves room for one that a decorator supplies."""
        texts = []
        for value in (args[at] for at in self._doubtful if at < len(args) and args[at] is not None):
            with contextlib.suppress(TypeError):
                self._signature.bind(None, *args, **kwargs)
                texts.append(b"at=" + key_values.text(value))
        return texts

    def channel(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        """The channel of a call that has a key; b"" if the key itself decides who owns it."""
        if self._channel_parts is None:
            if self._vary is None:
                return b""
            return keys.shortened(self._write(args, kwargs), keys.CHANNEL_BYTES_MAX)
        found = self._fill(self._channel_parts, args, kwargs)
        return keys.channel_name(found) if found else b""

    def tags(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[str]:
        """The tags of a call's result."""
        return [self._fill(parts, args, kwargs) for parts in self._tags]

    def _fill(
        self, parts: list[tuple[str, str]], args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> str:
        given = dict(zip(self._positional, args))
        given.update(kwargs)
        return "".join([
            literal + (self._spoken(name, given.get(name, self._declared[name].default)) if name else "")
            for literal, name in parts
        ])  # fmt: skip

    def _spoken(self, name: str, value: Any) -> str:
        try:
            return key_values.spoken(value)
        except TypeError:       # a default without a text
            return self._text(name, value).decode()

    def arguments(self, key: bytes) -> Arguments:
        """The call that has this key; what is not in the key has its default."""
        try:
            values = key_values.read(key.removeprefix(self._prefix))
            call = inspect.BoundArguments(
                self._signature, dict(zip(self._chosen, values, strict=True)))
            call.apply_defaults()
            if self.write(*call.args, **call.kwargs) == key:
                return call.args, call.kwargs
        except Exception:
            pass
        raise ValueError(f"{checks.shown(key)} does not say which call of {self._called}() it is")


def _standard(parameter: Parameter) -> Any:
    """The value of a parameter that was not given."""
    if parameter.kind is Parameter.VAR_POSITIONAL:
        return ()
    return {} if parameter.kind is Parameter.VAR_KEYWORD else parameter.default


def template_parts(template: str, what: str) -> list[tuple[str, str]]:
    """[(literal, name or "")] of a template whose fields are plain names."""
    if not isinstance(template, str):
        raise TypeError(f"{what}: a template such as '{{name}}', not {checks.kind(template)}")
    parts: list[tuple[str, str]] = []
    try:
        parsed = list(string.Formatter().parse(template))
    except ValueError as error:
        raise ValueError(f"{what} {checks.shown(template)}: {error}") from None
    for literal, name, spec, conversion in parsed:
        if name is not None and (not name.isidentifier() or spec or conversion):
            raise ValueError(
                f"{what} {checks.shown(template)}: fields are plain names of parameters")
        parts.append((literal, name or ""))
    return parts

"""Keys as people type them:

    shop.report 7 lang=en       the result of a call: shop.report(7, lang="en")
    pages=home                  the key "home" of the cache "pages"

Only a worker that has imported the application can read them, because it knows the parameters of each function.
Others ask it (STATS in docs/dev/PROTOCOL.md).
"""

from __future__ import annotations

import ast
import contextlib
import datetime
import difflib
import inspect
import itertools
import json
import typing
from collections.abc import Callable, Sequence
from decimal import Decimal
from types import NoneType
from typing import Any, NamedTuple, TypeGuard
from uuid import UUID

from .._cache.functions.arguments import without_warnings
from .._cache.functions.descriptions import UNIONS
from .._base.interruptions import expected, ignoring
from .._base.hints import evaluate
from .._keys.layouts import OTHER, layout_of
from .._keys.seams import rows
from .._keys.call_keys import Arguments
from .._cache.functions.functions import Definition
from .._keys.keys import Key
from .._node.node import Node
from .figures import figures_of

NEAR = 3        # names that are offered for a misspelt one


class Unknown(Exception):
    """There is no such function or cache, or its arguments are wrong. The text says so."""


class Kinds(NamedTuple):
    """The parameters of a typed call that take `objects`, which nobody can type, and those seen with `plain` values."""

    objects: list[str]
    plain: list[str]


def kinds_of(node: Node, words: Sequence[str]) -> Kinds:
    """Say what this worker knows of the parameters for which the words have a number or a text. It knows an object from
    the signature, or from the function's runs."""
    function: Any = node.registry.named(words[0]) if words else None
    if function is None:
        return Kinds([], [])
    objects, plain = function.observer.samples.kinds()
    objects.add(function.readings.object_parameter)
    hints = _hints(function)
    typed: dict[str, Any] = {}
    for skips_ignored in False, True:
        args, kwargs = _read_call(function, words[1:], skips_ignored)
        typed |= dict(zip(function.signature.parameter_names, args)) | kwargs
    for name, value in typed.items():
        with contextlib.suppress(TypeError):        # a hint such as Any
            if _names_objects(hint := hints.get(name)) and not isinstance(value, hint):
                objects.add(name)
    return Kinds([name for name, value in typed.items() if name in objects and name not in function.signature.ignored
                  and not isinstance(value, (tuple, list, set, dict, type(None)))], sorted(plain))


def _names_objects(hint: Any) -> TypeGuard[type]:
    """Return whether a hint is a class whose objects have keys. Another class may only describe texts or numbers."""
    return isinstance(hint, type) and (rows.current.is_row(hint) or layout_of(hint).form != OTHER)


def not_typable(name: str, parameter: str) -> Unknown:
    """Return the error for a call with an object, such as a row."""
    return Unknown(f"{name}() takes an object for {parameter!r}, which can't be typed. Name the call in the application, "
                   f"as with invalidate(), or drop all its results by: peerage clear {name}")


@without_warnings()     # an operator's words show no mistake of the application
def make_key(node: Node, words: Sequence[str], others: Sequence[bytes] = ()) -> Key:
    """The key that the words stand for. Unknown: this worker does not know it. `others`: the prefixes of a function's
    other versions."""
    name, *arguments = words or [""]
    function: Any = node.registry.named(name)
    if function is not None:
        return _key_of_call(function, arguments, others)
    if ":" in name:         # a whole key, as `peerage explain` prints it
        whole = " ".join(words).encode()
        function = node.registry.find(whole)
        if function is not None:
            args, kwargs = function.signature.arguments(whole)
            found: Key = function.key(*args, **kwargs)
            return found
    cache, sign, raw = " ".join(words).partition("=")
    names = figures_of(node).names_of(cache)
    if sign and raw and names is not None:
        return names.key(raw)
    known = [*node.registry.names(), *(f"{one}=KEY" for one in figures_of(node).caches())]
    near = difflib.get_close_matches(f"{cache}=KEY" if sign else name, known, NEAR, 0.5)
    raise Unknown(f"no function or cache {(cache if sign else name)!r}" + (f"; there is {', '.join(near)}" if near else ""))


def _key_of_call(function: Definition, words: Sequence[str], others: Sequence[bytes]) -> Key:
    """A shell has no database session to pass. So the words are read with the ignored parameters, and without. The
    quotes around a word for a `str` may belong to the text, so both texts are meant."""
    found: list[Key] = []
    errors = []
    for keeps_quotes, skips_ignored in itertools.product((False, True), repeat=2):
        try:
            args, kwargs = _read_call(function, words, skips_ignored, keeps_quotes)
            found += [function.key(*args, **kwargs), *function.invalidation.keys(args, kwargs, others)]
        except (TypeError, ValueError) as error:
            errors.append(str(error))
    if not found:
        lacking = function.readings.object_parameter
        raise not_typable(function.name, lacking) if lacking else Unknown(errors[0])
    return with_further(found)


def with_further(keys: Sequence[Key]) -> Key:
    """The first key, which stands for all."""
    first, *further = dict.fromkeys(one for key in keys for one in (key, *key.further))
    first.further = tuple(further)
    return first


def _hints(function: Definition) -> dict[str, Any]:
    """Return the type of one word for each annotated parameter. That of a list of ids is the type of an id."""
    names, hints = getattr(inspect.unwrap(function.function), "__globals__", {}), {}
    for parameter in function.signature.parameters:
        if parameter.annotation is not parameter.empty:
            with ignoring(Exception):        # a name that only type checkers know
                hint = evaluate(parameter.annotation, names, {})
                is_list = parameter.name == function.readings.list_parameter
                hints[parameter.name] = typing.get_args(hint)[0] if is_list else hint
    return hints


def _read_call(
    function: Definition, words: Sequence[str], skips_ignored: bool, keeps_quotes: bool = False
) -> Arguments:
    parameters, hints = function.signature.parameter_names, _hints(function)
    args: list[Any] = [None] if function.readings.ignores_object and list(words[:1]) != ["None"] else []
    kwargs: dict[str, Any] = {}
    names = [name for name in parameters if args or skips_ignored or name not in ("self", "cls")]
    for word in words:
        name, sign, value = word.partition("=")
        if sign and name in parameters:
            kwargs[name] = _read(value, hints.get(name), keeps_quotes)
        else:
            while skips_ignored and len(args) < len(names) and names[len(args)] in function.signature.ignored:
                args.append(None)
            args.append(_read(word, hints.get(names[len(args)]) if len(args) < len(names) else None, keeps_quotes))
    return tuple(args), kwargs


READERS: dict[Any, Callable[[str], Any]] = {
    UUID: UUID, Decimal: Decimal, datetime.date: datetime.date.fromisoformat,
    datetime.datetime: datetime.datetime.fromisoformat,
}  # fmt: skip


def _read(word: str, hint: Any, keeps_quotes: bool) -> Any:
    """An argument, as the parameter's annotation wants it; else as Python reads it, or as text."""
    members = set(typing.get_args(hint)) if typing.get_origin(hint) in UNIONS else set()
    if NoneType in members and len(members) == 2 and word != "None":
        (hint,) = members - {NoneType}
    hint = getattr(hint, "__supertype__", hint)
    if hint is str and (keeps_quotes or not word.startswith(("'", '"'))):
        return word
    try:
        value = READERS.get(hint, ast.literal_eval)(word)
        return word if hint is str and not isinstance(value, str) else value
    except (ValueError, TypeError, SyntaxError, ArithmeticError, MemoryError, RecursionError):
        return word


def answer(node: Node, question: str) -> bytes:
    """To another worker: the key, its channel, and whether it varies; or why there is none."""
    try:
        asked = json.loads(question)
        words, others = (asked["words"], asked["others"]) if isinstance(asked, dict) else (asked, ())
        found = _as_answer(make_key(node, words, [one.encode("latin-1") for one in others]))
        found["kinds"] = kinds_of(node, words)
    except expected(Exception) as error:      # `vary` functions are the application's
        found = {"error": str(error)}
    return json.dumps(found).encode()


def _as_answer(key: Key) -> dict[str, Any]:
    return {"key": key.hex(), "channel": key.channel.hex(), "varies": key.varies,
            "listed": [[other.hex(), other.channel.hex()] for other in key.others],
            "definition": key.definition, "further": [_as_answer(one) for one in key.further],
            "group": [part.hex() for part in key.group or ()]}  # fmt: skip


def key_of_answer(found: dict[str, Any]) -> Key:
    key = Key.of(bytes.fromhex(found["key"]), bytes.fromhex(found["channel"]), found["varies"])
    key.others = tuple(Key.of(bytes.fromhex(name), bytes.fromhex(channel), key.varies)
                       for name, channel in found.get("listed", ()))
    key.definition, key.further = found.get("definition"), tuple(map(key_of_answer, found.get("further", ())))
    if group := found.get("group"):
        key.group = bytes.fromhex(group[0]), bytes.fromhex(group[1])
    return key

"""Keys as people type them:

    shop.report 7 lang=en       the result of a call: shop.report(7, lang="en")
    pages=home                  the key "home" of the cache "pages"

Only a worker that has imported the application can read them, because it knows the parameters of each function.
Others ask it (STATS in docs/dev/PROTOCOL.md).
"""

from __future__ import annotations

import ast
import datetime
import difflib
import inspect
import json
from collections.abc import Callable, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Any
from uuid import UUID

from .keys import Key

if TYPE_CHECKING:
    from .functions import Definition
    from .node import Node

NEAR = 3        # names that are offered for a misspelt one


class Unknown(Exception):
    """There is no such function or cache, or its arguments are wrong. The text says so."""


def make_key(node: Node, words: Sequence[str]) -> Key:
    """The key that the words stand for. Unknown: this worker does not know it."""
    name, *arguments = words or [""]
    function: Any = node.registry.named(name)
    if function is not None:
        return _key_of_call(function, arguments)
    if ":" in name:         # a whole key, as `peerage explain` prints it
        whole = " ".join(words).encode()
        function = node.registry.find(whole)
        if function is not None:
            args, kwargs = function.signature.arguments(whole)
            found: Key = function.key(*args, **kwargs)
            return found
    cache, sign, raw = " ".join(words).partition("=")
    names = node.figures.names_of(cache)
    if sign and raw and names is not None:
        return names.key(raw)
    known = [*node.registry.names(), *(f"{one}=KEY" for one in node.figures.caches())]
    near = difflib.get_close_matches(f"{cache}=KEY" if sign else name, known, NEAR, 0.5)
    raise Unknown(f"no function or cache {(cache if sign else name)!r}" + (f"; there is {', '.join(near)}" if near else ""))


def _key_of_call(function: Definition, words: Sequence[str]) -> Key:
    parameters = function.signature.parameter_names
    try:
        hints = inspect.get_annotations(function.function, eval_str=True)
    except Exception:       # a name that only type checkers know
        hints = {}
    args: list[Any] = []
    kwargs: dict[str, Any] = {}
    names = [name for name in parameters if name not in ("self", "cls")]
    for word in words:
        name, sign, value = word.partition("=")
        if sign and name in parameters:
            kwargs[name] = _read(value, hints.get(name))
        else:
            args.append(_read(word, hints.get(names[len(args)]) if len(args) < len(names) else None))
    try:
        return function.key(*args, **kwargs)
    except (TypeError, ValueError) as error:
        raise Unknown(str(error)) from None


READERS: dict[Any, Callable[[str], Any]] = {
    str: str, UUID: UUID, Decimal: Decimal, datetime.date: datetime.date.fromisoformat,
    datetime.datetime: datetime.datetime.fromisoformat,
}  # fmt: skip


def _read(word: str, hint: Any) -> Any:
    """An argument, as the parameter's annotation wants it; else as Python reads it, or as text."""
    try:
        return READERS.get(hint, ast.literal_eval)(word)
    except (ValueError, SyntaxError, ArithmeticError, MemoryError, RecursionError):
        return word


def answer(node: Node, question: str) -> bytes:
    """To another worker: the key, its channel, and whether it varies; or why there is none."""
    try:
        found = _as_answer(make_key(node, json.loads(question)))
    except Exception as error:      # `vary` functions are the application's
        found = {"error": str(error)}
    return json.dumps(found).encode()


def _as_answer(key: Key) -> dict[str, Any]:
    return {"key": key.hex(), "channel": key.channel.hex(), "varies": key.varies,
            "listed": [[other.hex(), other.channel.hex()] for other in key.others],
            "group": [part.hex() for part in key.group or ()]}  # fmt: skip


def key_of_answer(found: dict[str, Any]) -> Key:
    key = Key.of(bytes.fromhex(found["key"]), bytes.fromhex(found["channel"]), found["varies"])
    key.others = tuple(Key.of(bytes.fromhex(name), bytes.fromhex(channel), key.varies)
                       for name, channel in found.get("listed", ()))
    if group := found.get("group"):
        key.group = bytes.fromhex(group[0]), bytes.fromhex(group[1])
    return key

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
from typing import Any
from uuid import UUID

from .call_keys import Arguments
from .functions import Definition
from .keys import Key
from .node import Node

NEAR = 3        # names that are offered for a misspelt one


class Unknown(Exception):
    """There is no such function or cache, or its arguments are wrong. The text says so."""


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
    names = node.figures.names_of(cache)
    if sign and raw and names is not None:
        return names.key(raw)
    known = [*node.registry.names(), *(f"{one}=KEY" for one in node.figures.caches())]
    near = difflib.get_close_matches(f"{cache}=KEY" if sign else name, known, NEAR, 0.5)
    raise Unknown(f"no function or cache {(cache if sign else name)!r}" + (f"; there is {', '.join(near)}" if near else ""))


def _key_of_call(function: Definition, words: Sequence[str], others: Sequence[bytes]) -> Key:
    """A shell has no database session to pass. So the words are read with the ignored parameters, and without."""
    found: list[Key] = []
    errors = []
    for skips_ignored in False, True:
        try:
            args, kwargs = _read_call(function, words, skips_ignored)
            found += [function.key(*args, **kwargs), *function.invalidation.keys(args, kwargs, others)]
        except (TypeError, ValueError) as error:
            errors.append(str(error))
    if not found:
        raise Unknown(errors[0])
    return with_further(found)


def with_further(keys: Sequence[Key]) -> Key:
    """The first key, which stands for all."""
    first, *further = dict.fromkeys(one for key in keys for one in (key, *key.further))
    first.further = tuple(further)
    return first


def _read_call(function: Definition, words: Sequence[str], skips_ignored: bool) -> Arguments:
    parameters = function.signature.parameter_names
    try:
        hints = inspect.get_annotations(function.function, eval_str=True)
    except Exception:       # a name that only type checkers know
        hints = {}
    args: list[Any] = [None] if function.readings.ignores_object and list(words[:1]) != ["None"] else []
    kwargs: dict[str, Any] = {}
    names = [name for name in parameters if args or skips_ignored or name not in ("self", "cls")]
    for word in words:
        name, sign, value = word.partition("=")
        if sign and name in parameters:
            kwargs[name] = _read(value, hints.get(name))
        else:
            while skips_ignored and len(args) < len(names) and names[len(args)] in function.signature.ignored:
                args.append(None)
            args.append(_read(word, hints.get(names[len(args)]) if len(args) < len(names) else None))
    return tuple(args), kwargs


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
        asked = json.loads(question)
        words, others = (asked["words"], asked["others"]) if isinstance(asked, dict) else (asked, ())
        found = _as_answer(make_key(node, words, [one.encode("latin-1") for one in others]))
    except Exception as error:      # `vary` functions are the application's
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

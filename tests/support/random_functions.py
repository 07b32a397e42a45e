"""Seeded modules of cached functions, with random parameters, options and return annotations, and calls of them."""

import random

HEAD = """
import collections.abc, dataclasses, enum, functools, typing
from typing import Annotated, Any, Callable, Dict, Final, List, Literal, NamedTuple, Optional, TypedDict, Union
import attrs, peerage, pydantic

peers = peerage.Peers()
caches = [peers.cache("a"), peers.cache("b", version=2, ttl=60), peers.cache("c", vary=lambda: "en", copies=False)]
Colour = enum.Enum("Colour", "RED BLUE")
UserId = typing.NewType("UserId", int)
Json = Union[int, List["Json"], Dict[str, "Json"]]
T = typing.TypeVar("T")

class Page(pydantic.BaseModel, typing.Generic[T]):
    rows: list[T]

def logged(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **kwargs)
    return wrapper

def filling(function):
    @functools.wraps(function)
    def wrapper(*args, **kwargs):
        return function(*args, **dict(kwargs))
    return wrapper
"""
PLAIN = [
    "int",
    "str",
    "None",
    "Any",
    "Colour",
    "UserId",
    "Json",
    "Literal['a', -1]",
    "Literal[Colour.RED]",
    "List",
    "Page[int]",
    "collections.abc.Sequence[bytes]",
    "Annotated[int, object()]",
]
FORMS = [
    "Optional[{}]",
    "Union[{}, {}]",
    "list[{}]",
    "List[{}]",
    "dict[str, {}]",
    "tuple[{}, ...]",
    "list[{}] | None",
    "Callable[[{}], {}]",
    "collections.abc.Callable[[{}], {}]",
    "Annotated[{}, 'a note']",
]
BROKEN = ["Missing", "Missing[int]", "missing.Class", "typing.Missing", "Final[int]", "1 / 0"]
CLASSES = [
    "@dataclasses.dataclass\nclass {}:",
    "@attrs.define\nclass {}:",
    "class {}(NamedTuple):",
    "class {}(TypedDict):",
]
PARAMETERS = ["a", "a, b=2", "a, /, b=None, *, c='c'", "a, *rest, **more", "a, b=object()", "a, db=None"]
CLASS_COUNT = 8


def annotation(r, defined, depth=2):
    """Return a random type annotation. Classes from number `defined` on are defined later, so they are quoted."""
    if depth and r.random() < 0.6:
        return r.choice(FORMS).format(*(annotation(r, defined, depth - 1) for _ in range(2)))
    number = r.randrange(CLASS_COUNT)
    if r.random() < 0.05:
        return repr(r.choice(BROKEN))
    if r.random() < 0.5:
        return f"C{number}" if number < defined and r.random() < 0.5 else f"'C{number}'"
    return r.choice(PLAIN)


def _class(r, number):
    if r.random() < 0.2:
        return f"class C{number}(pydantic.BaseModel):\n    id: UserId\n    next: Optional['C{number}'] = None\n"
    fields = "".join(f"\n    {name}: {annotation(r, number)}" for name in "xyz"[: r.randint(1, 3)])
    return r.choice(CLASSES).format(f"C{number}") + fields + "\n"


def _function(r, name, defined):
    parameters = r.choice(PARAMETERS)
    offered = "ttl=5", "version='v 1'", f"name='the {name}'", "tags=['t', 'a:{a}']", "channel='{a}'"
    options = [option for option in offered if r.random() < 0.3] + ["ignore=['db']"] * ("db" in parameters)
    hint = annotation(r, defined)
    return (
        f"@caches[{r.randrange(3)}].cached({', '.join(options)})\n{r.choice(['', '', '@logged', '@filling'])}\n"
        f"{r.choice(['', 'async '])}def {name}({parameters}) -> {r.choice([hint, repr(hint)])}: ...\n"
    )


def module(seed, functions):
    """Return the source of a random module, whose cached functions are named f0, f1 and so on."""
    r, parts, defined = random.Random(seed), [], 0
    for is_class in r.sample([True, False], CLASS_COUNT + functions, counts=[CLASS_COUNT, functions]):
        parts.append(_class(r, defined) if is_class else _function(r, f"f{len(parts) - defined}", defined))
        defined += is_class
    return "from __future__ import annotations\n" * (seed % 2) + HEAD + "\n".join(parts)

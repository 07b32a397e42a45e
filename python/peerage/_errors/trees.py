"""Serializes an exception and all that it holds as a tree of lists, and rebuilds it.

A node is a list that begins with its kind. Exceptions and the objects of HTTP clients are numbered, so that one that
is held twice travels once, and is one object again for the reader.
"""

from __future__ import annotations

import enum
import re
from typing import Any

from .. import _native
from .._base import seams
from .._base.interruptions import expected
from .._base.log_lines import redact
from .._base.moved import stored_module
from . import classes
from .credentials import quotes_credentials, without_secret_headers

VERSION = 1
DEPTH_MAX = 24
NODES_MAX = 10_000
HTTP_BYTES_MAX = 2 << 20  # an SDK repeats the body in its message and its attributes
SEQUENCES = {"list": list, "tuple": tuple}
SCALARS = str, bytes, int, float, bool, type(None)
SURROGATE = re.compile("[\ud800-\udfff]")
ABSENT = object()
TOO_LARGE = "it is too large"

Node = list[Any]
Parcel = dict[str, Any]


class Obstacle(Exception):
    """Raised if an exception can't be sent to other workers. The message says why."""


def pack(error: BaseException, bytes_max: int, *, may_wait: bool) -> Parcel:
    """Return an exception's tree with its flags, or else the reason why it has none.

    `bytes_max` limits an exception that holds nothing of an HTTP client. Without `may_wait`, it can raise MustWait."""
    packer = seams.errors.current.packer(may_wait)
    writer = _Writer(packer)
    try:
        tree = _checked_tree(error, writer, bytes_max)
    except seams.MustWait:
        raise
    except Obstacle as obstacle:
        return refusal(str(obstacle))
    except _native.TooBigError:
        return refusal(TOO_LARGE)
    except expected(Exception):
        return refusal("it can't be made from its class's name and its attributes")
    flags = {"is_truncated": packer.is_truncated, "has_stream": packer.has_stream}
    return {"version": VERSION, "tree": tree, "causes": writer.held_causes(), **flags}


def refusal(reason: str) -> Parcel:
    """Return the parcel of an exception that can't be sent to other workers."""
    return {"version": VERSION, "obstacle": reason}


def unpack(parcel: Parcel) -> Exception:
    """Return the exception of a parcel. Raise any exception if it can't be made here."""
    if parcel["version"] != VERSION:
        raise ValueError("an unknown version")
    reader = _Reader()
    error = reader.read(parcel["tree"])
    if not isinstance(error, Exception):
        raise TypeError("no exception")
    for effect, cause in parcel.get("causes", ()):
        reader.read(["same", effect]).__cause__ = reader.read(["same", cause])
    return error


def _checked_tree(error: BaseException, writer: _Writer, bytes_max: int) -> Node:
    tree = writer.write(error, error, 0)
    is_redacted = writer.has_http or writer.has_credentials
    if is_redacted:
        tree = _redacted(tree)
    if writer.has_http:
        bytes_max = HTTP_BYTES_MAX
    # The two lists stand for the levels that enclose the tree on the wire.
    if len(_native.encode([[tree]], False, {}, bytes_max)[1]) > bytes_max:
        raise Obstacle(TOO_LARGE)
    text = str(_Reader().read(tree))
    if not is_redacted and text != str(error):  # an HTTP error's text may show what was left out on purpose
        raise Obstacle("its message depends on more than its attributes")
    return tree


def _redacted(part: Any) -> Any:
    if type(part) is list:
        return [_redacted(each) for each in part]
    if type(part) is str:
        return redact(part)
    return part


class _Writer:
    def __init__(self, packer: seams.Packer) -> None:
        self._packer = packer
        self._numbered: dict[int, tuple[int, object]] = {}  # by id, which stays unique while the object is held here
        self._nodes = 0
        self.has_http = False
        self.has_credentials = False  # a client may quote credentials in an exception that holds no request

    def write(self, value: Any, holder: BaseException, depth: int) -> Node:
        """Return the node of a value. `holder` is the innermost exception that holds it."""
        self._nodes += 1
        if depth > DEPTH_MAX or self._nodes > NODES_MAX:
            raise Obstacle(TOO_LARGE)
        cls = type(value)
        if cls is str and SURROGATE.search(value):  # aiohttp uses surrogates for header bytes that are not UTF-8
            return ["escaped", value.encode("unicode_escape").decode()]
        if cls in SCALARS:
            return ["plain", value]
        if cls in SEQUENCES.values():
            return [cls.__name__, *(self.write(each, holder, depth + 1) for each in value)]
        if cls is dict:
            kept = without_secret_headers(value)
            self.has_credentials |= len(kept) != len(value) or any(
                len(part) != len(value[name]) for name, part in kept.items() if type(part) is dict
            )
            return ["dict", *(self.write(each, holder, depth + 1) for pair in kept.items() for each in pair)]
        if id(value) in self._numbered:
            return ["same", self._numbered[id(value)][0]]
        if packed := self._packer.pack(value, holder):
            self.has_http = True
            path, fields = packed
            return ["object", self._number(value), path, self.write(fields, holder, depth + 1)]
        if issubclass(cls, Exception):
            return self._write_exception(value, depth)
        if issubclass(cls, enum.Enum):
            # A combination of flags has no name of its own.
            key = value.value if issubclass(cls, enum.Flag) else value.name
            return ["member", cls.__module__, cls.__qualname__, key]
        if issubclass(cls, str):
            attributes = getattr(value, "__dict__", {}) | _members_of(value)
            state = [self.write(each, holder, depth + 1) for each in (str.__str__(value), attributes)]
            return ["text", cls.__module__, cls.__qualname__, *state]
        try:
            _native.encode([value], False, {}, HTTP_BYTES_MAX)
        except expected(TypeError):
            raise Obstacle(f"it holds a {cls.__module__}.{cls.__qualname__}") from None
        return ["plain", value]

    def _write_exception(self, error: Exception, depth: int) -> Node:
        cls = type(error)
        number = self._number(error)
        self.has_credentials |= quotes_credentials(error)
        members = _members_of(error)
        args = members.pop("args")
        state = [self.write(each, error, depth + 1) for each in (args, vars(error), members)]
        return ["exception", number, stored_module(cls), cls.__qualname__, *state]

    def held_causes(self) -> list[tuple[int, int]]:
        """Return the numbers of each written exception and of its cause, if that cause has been written too."""
        return [
            (number, self._numbered[id(value.__cause__)][0])
            for number, value in self._numbered.values()
            if isinstance(value, Exception) and id(value.__cause__) in self._numbered
        ]

    def _number(self, value: object) -> int:
        number = len(self._numbered)
        self._numbered[id(value)] = number, value
        return number


class _Reader:
    def __init__(self) -> None:
        self._numbered: dict[int, object] = {}

    def read(self, node: Node) -> Any:
        match node:
            case ["plain", value]:
                return value
            case ["escaped", text]:
                return text.encode().decode("unicode_escape")
            case ["list" | "tuple" as kind, *items]:
                return SEQUENCES[kind](map(self.read, items))
            case ["dict", *items]:
                values = [self.read(each) for each in items]
                return dict(zip(values[::2], values[1::2], strict=True))
            case ["member", module, name, int(bits)]:
                return classes.find(module, name, enum.Flag)(bits)
            case ["member", module, name, str(member)]:
                return classes.find(module, name, enum.Enum)[member]
            case ["text", module, name, text, attributes]:
                return _make_text(classes.find(module, name, str), self.read(text), self.read(attributes))
            case ["same", number]:
                return self._numbered[number]
            case ["object", number, path, fields]:
                self._numbered[number] = seams.errors.current.build(path, self.read(fields))
                return self._numbered[number]
            case ["exception", number, module, name, args, attributes, members]:
                arguments = self.read(args)
                error = classes.make(classes.find(module, name), arguments, {})
                self._numbered[number] = error  # the exception's attributes may refer to it
                vars(error).update(self.read(attributes))
                _set_members(error, self.read(members) | {"args": arguments})
                return error
        raise ValueError("an unknown node")


def _members_of(value: object) -> dict[str, Any]:
    """Return the attributes of an object that stand in no `__dict__`, such as its slots."""
    return {name: getattr(value, name) for name in sorted(classes.members(type(value))) if hasattr(value, name)}


def _make_text(cls: type[str], content: str, attributes: dict[str, Any]) -> str:
    """Return an object of a subclass of `str`, without running the class's own `__new__` or `__init__`."""
    text = str.__new__(cls, content)
    for name, value in attributes.items():
        object.__setattr__(text, name, value)
    return text


def _set_members(error: Exception, members: dict[str, Any]) -> None:
    """Set the members that the arguments have not set. Skip equal ones: some are read-only, or tell None from unset."""
    for name in classes.members(type(error)) & members.keys():
        if getattr(error, name, ABSENT) != members[name]:
            object.__setattr__(error, name, members[name])

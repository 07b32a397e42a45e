"""Values as they stand in keys. They are told by what they are, never by `repr` or `id`, so every process
writes the same. Different values give different texts, and so do equal values of different types."""

from __future__ import annotations

import datetime
import decimal
import functools
import itertools
import re
import sys
import uuid
import zoneinfo
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .._base import checks
from .._base.interruptions import expected
from .._native import long_key_text
from . import variants
from .._values import unwrapping
from .._values.modules import is_made, module_name
from .._values.unwrapping import FROZENDICT, zone_name
from .seams import SafetyNet, safety_net
from .variants import VARIANT, UncachedError

VALUES_MAX = 1 << 20        # in one argument
SORTED_BYTES_MAX = 1 << 20  # of an argument whose sets and dicts are put in order for a tag or channel
NO_KEY, TOO_BIG = b"x", b"X"        # with an unknown digest, in place of such an argument
VARIED = b"/v="             # begins the end that `vary` gives a key. Alone, it stands for any such end
ROW = b"R="                 # begins the text of a database row
ATOMS = frozenset({*unwrapping.SCALARS, *unwrapping.WRITTEN})       # their values hold no other object

_ROW = re.compile(rb"[:/(,=]R=\(")
_SPECIALS = b"%" + bytes(range(0x21)) + b"\x7f/:=(),"        # "%" first, because the others bring it in
_SPECIAL = re.compile(b"[%s]" % re.escape(_SPECIALS))
_ESCAPE = re.compile(rb"%(..)")


def escaped(text: str) -> bytes:
    raw = text.encode("utf-8", "surrogatepass")
    if raw.isalnum():
        return raw
    if len(raw) < 64:
        return _SPECIAL.sub(lambda found: b"%%%02X" % found[0][0], raw)
    for special in _SPECIALS:       # without a call for each match
        if special in raw:
            raw = raw.replace(b"%c" % special, b"%%%02X" % special)
    return raw


def _moment(letter: bytes, value: Any) -> bytes:
    """ISO 8601, and the zone's name in brackets: zones of equal offsets are not the same."""
    zone = zone_name(value.tzinfo)
    return letter + escaped(f"{value.isoformat()}[{zone}]" if zone else value.isoformat())


def _datetime(text: str) -> datetime.datetime:
    moment, _, zone = text.rstrip("]").partition("[")
    found = datetime.datetime.fromisoformat(moment)
    return found.astimezone(zoneinfo.ZoneInfo(zone)) if zone else found


def _time(text: str) -> datetime.time:
    moment, _, zone = text.rstrip("]").partition("[")
    found = datetime.time.fromisoformat(moment)
    return found.replace(tzinfo=zoneinfo.ZoneInfo(zone)) if zone else found


MICROSECOND = datetime.timedelta(microseconds=1)

# How a value is written: a letter for its type, and a text.
SCALARS: dict[type, Callable[[Any], bytes]] = {
    str: lambda value: b"s" + escaped(value),
    # Python makes no decimal text of some thousand digits.
    int: lambda value: (b"i%d" if -(1 << 63) <= value < 1 << 63 else b"i%#x") % value,
    float: lambda value: b"d%a" % value,
    bytes: lambda value: b"b" + value.hex().encode(),
    decimal.Decimal: lambda value: b"c" + str(value).encode(),
    uuid.UUID: lambda value: b"u%032x" % value.int,
    datetime.date: lambda value: b"D" + value.isoformat().encode(),
    datetime.datetime: functools.partial(_moment, b"T"),
    datetime.time: functools.partial(_moment, b"H"),
    datetime.timedelta: lambda value: b"P%d" % (value // MICROSECOND),
}  # fmt: skip
# How its text is read.
_READ: dict[bytes, Callable[[str], Any]] = {
    b"s": str, b"i": lambda text: int(text, 0), b"d": float, b"b": bytes.fromhex,
    b"c": decimal.Decimal, b"u": uuid.UUID, b"D": datetime.date.fromisoformat, b"T": _datetime,
    b"H": _time, b"P": lambda text: int(text) * MICROSECOND,
}  # fmt: skip
CONSTANTS = {None: b"n", True: b"t", False: b"f"}
SEQUENCES: dict[type, bytes] = {tuple: b"(", list: b"l("}
SETS: dict[type, bytes] = {set: b"S(", frozenset: b"F("}
MAPPINGS: dict[type, bytes] = {FROZENDICT: b"M(", dict: b"m("}


def text(value: Any) -> bytes:
    """TypeError: the value has no such text. If the text has no `=` in it, `read` gives the value back. If it has an
    unknown digest, the call must run uncached."""
    return long_key_text(value) or text_in_python(value)


def text_in_python(value: Any) -> bytes:
    """The same for any value. native/binding/key_value.c writes only the ordinary ones."""
    return Writer(infers=True).text(value)


def plan_of(kind: Any) -> tuple[Any, ...] | None:
    """How C writes this class and its objects: a `struct key_plan`. None: it leaves them to `text_in_python`."""
    from .layouts import layout_of

    try:
        if is_made(kind):
            return None
        layout = layout_of(kind)
        fields = sorted((SCALARS[str](name) + b",", name, in_dict) for name, in_dict in layout.fields)
        return (layout.form, _class_name(kind), kind.__module__ if _is_checked(kind) else None, kind.__qualname__,
                dict(layout.members), tuple(fields), layout.empty, layout.dict_size)
    except expected(Exception):       # of a metaclass. If it matters for the key, `text_in_python` raises it
        return None


def has_oversized(texts: bytes) -> bool:
    """Was one of these arguments given up before its end, so that its size is unknown or too large?"""
    return any(letter + VARIANT + variants.UNKNOWN in texts for letter in (NO_KEY, TOO_BIG))


def has_row(texts: bytes) -> bool:
    """Does a row stand among these arguments by its table and primary key?"""
    return bool(_ROW.search(texts))


def for_templates(written: bytes) -> bytes:
    """The text of an argument that a tag or channel names, unless `spoken` would take too long for it."""
    if len(written) <= SORTED_BYTES_MAX or written.startswith((b"s", b"b")) or not any(
            sign in written for sign in (*MAPPINGS.values(), *SETS.values(), b"{", escaped(" at 0x"))):
        return written
    return TOO_BIG + VARIANT + variants.unknown(
        f"a tag or channel names an argument with sets or dicts of more than {SORTED_BYTES_MAX >> 20} MiB. Name its id there")


def spoken(value: Any) -> str:
    """A value as an f-string writes it, for a tag or channel. Sets and dicts are in order. Its text for keys takes the
    place of an f-string with an address, which would differ between equal values."""
    written = format(value)
    if isinstance(value, (str, bytes)):
        return written
    if "{" not in written and " at 0x" not in written:
        return written
    from .braces import in_order, shows_address

    return variants.plain(text(value)).decode() if shows_address(written) else in_order(written)


class Writer:
    """Writes one value, and stops at the limits. A child that is shared counts each time, but is written once."""

    __slots__ = ("_bytes", "_values", "_seen", "_open", "_digester", "_infers", "_large", "_names")

    def __init__(self, infers: bool) -> None:
        self._bytes = self._values = 0
        self._infers = infers               # if false, a value that needs the safety net must run uncached
        self._open: set[int] = set()        # the ids of the values around the present one
        self._digester: Callable[[Any, dict[str, Any]], bytes] | None = None
        self._seen: dict[int, tuple[bytes, int, Any]] = {}      # by id: its text, how many values it has, and itself
        self._large = 0                     # the id of the only long text among these
        self._names: dict[type, bytes] = {}

    def text(self, value: Any) -> bytes:
        """`write`, with an unknown digest in place of a value that must run uncached."""
        try:
            return self.write(value)
        except UncachedError as error:
            return NO_KEY + VARIANT + variants.unknown(str(error))
        except (_TooBigError, RecursionError):
            return TOO_BIG + VARIANT + variants.unknown(
                f"an argument is too deep for a key, or has more than {checks.KEY_TEXT_MAX >> 20} MiB as text or "
                f"{VALUES_MAX:,} values. Pass its id or hash as well, and name the large one in ignore=")

    def write(self, value: Any) -> bytes:
        kind, start = type(value), self._bytes
        if kind in SCALARS:
            if (kind is str or kind is bytes) and len(value) > checks.KEY_TEXT_MAX:
                raise _TooBigError
            if kind is int and value.bit_length() > 4 * checks.KEY_TEXT_MAX:
                raise _TooBigError
            found = SCALARS[kind](value)
        elif value is None or kind is bool:
            return CONSTANTS[value]
        elif self._values < 100:        # too few for sharing to matter
            found = self._write_composite(value)
        else:
            found = self._write_once(value)
        self._bytes = start + len(found)
        if self._bytes > checks.KEY_TEXT_MAX or self._values > VALUES_MAX:
            raise _TooBigError
        return found

    def _write_once(self, value: Any) -> bytes:
        if id(value) in self._seen:
            found, values, _ = self._seen[id(value)]
            self._values += values
            return found
        if id(value) in self._open:
            raise TypeError(f"a {checks.kind(value)} contains itself; pass a value without a cycle")
        before = self._values
        self._open.add(id(value))
        found = self._write_composite(value)
        self._open.remove(id(value))
        if len(self._seen) == 1024:     # a text repeats those of its members, so keep few and short ones
            self._seen.clear()
        if len(found) >= 1 << 16:
            self._seen.pop(self._large, None)
            self._large = id(value)
        self._seen[id(value)] = found, self._values - before, value
        return found

    def _write_composite(self, value: Any) -> bytes:
        kind: Any = type(value)
        if kind in SEQUENCES:
            return SEQUENCES[kind] + b",".join(self._write_each(value, len(value))) + b")"
        if kind in SETS:
            return SETS[kind] + b",".join(sorted(self._write_each(value, len(value)))) + b")"
        if kind in MAPPINGS:
            texts = self._write_each(itertools.chain.from_iterable(value.items()), 2 * len(value))
            return MAPPINGS[kind] + b",".join(sorted(key + b"," + next(texts) for key in texts)) + b")"
        if issubclass(kind, type):      # `isinstance` would evaluate a lazy object
            _check_name(value, None)
            return b"C=" + _class_name(value) + (VARIANT + self._safety_net().class_digest(value) if is_made(value) else b"")
        if issubclass(kind, (str, bytes)) and len(value) > checks.KEY_TEXT_MAX:     # before it is copied
            raise _TooBigError
        return self.write_object(value)

    def write_object(self, value: Any) -> bytes:
        from . import arguments

        kind: Any = type(value)
        if hasattr(kind, "__cache_key__"):
            state = value.__cache_key__()
        else:
            _check_name(kind, kind)
            state = arguments.state_of(value, kind)
            if type(state) is arguments.Record or is_made(kind):
                state = self._safety_net().with_held(value, state)
        variant = b""
        if type(state) is arguments.Record:
            state, variant = state.fields, self.digest(value, state.beside)
        if kind not in self._names:
            self._names[kind] = _class_name(kind)
        return b"o" + self._names[kind] + b"=" + self.write(state) + (variant and VARIANT + variant)

    def _safety_net(self) -> SafetyNet:
        return safety_net.current if self._infers else safety_net.default

    def digest(self, record: Any, beside: dict[str, Any]) -> bytes:
        self._digester = self._digester or safety_net.current.digester(VALUES_MAX)
        return self._digester(record, beside)

    def _write_each(self, members: Iterable[Any], count: int) -> Iterator[bytes]:
        self._count(count)
        return map(self.write, members)

    def _count(self, values: int) -> None:
        self._values += values
        if self._values > VALUES_MAX:
            raise _TooBigError


class _TooBigError(Exception): ...


def _class_name(kind: type) -> bytes:
    return escaped(f"{module_name(kind)}.{kind.__qualname__}")


def _check_name(kind: Any, missing: Any) -> None:
    """Refuse a class if its module has another one under its name. Functions such as `create_model` can make several of
    one name, and their keys would be equal. `missing` stands for what the module does not have: None refuses the class
    then too, and the class itself lets it pass. Some classes can't be found by their names, and are not checked: those
    in another class or a function, `Box[int]`, and Python's own."""
    name = kind.__qualname__
    if _is_checked(kind) and getattr(sys.modules.get(kind.__module__), name, missing) is not kind:
        raise TypeError(f"the class {name} must be found by this name in its module {kind.__module__}, and is not; "
                        "give it a name of its own there")


def _is_checked(kind: type) -> bool:
    return "." not in kind.__qualname__ and "[" not in kind.__qualname__ and kind.__module__ != "builtins"


_ITEM = re.compile(rb"([a-zA-Z]?)([^(),/]*)(\(?)")
_MEMBERS: dict[bytes, Callable[[list[Any]], Any]] = {
    b"": tuple, b"l": list, b"S": set, b"F": frozenset,
    b"m": lambda members: dict(zip(members[::2], members[1::2], strict=True)),
    b"M": lambda members: FROZENDICT(zip(members[::2], members[1::2], strict=True)),
}  # fmt: skip
_READ_CONSTANT = {letter: value for value, letter in CONSTANTS.items()}


def read(values: bytes) -> list[Any]:
    """The values whose texts stand there with `/` between them. ValueError or another exception: some of
    them can't be read back."""
    found: list[Any] = []
    at = 0
    while at < len(values):
        value, at = _read(values, at + bool(found))
        found.append(value)
    return found


def _read(source: bytes, at: int) -> tuple[Any, int]:
    item = _ITEM.match(source, at)
    assert item is not None, "it matches nothing as well"
    letter, body, opens = item.groups()
    at = item.end()
    if not opens:
        if letter in _READ_CONSTANT:
            return _READ_CONSTANT[letter], at
        plain = _ESCAPE.sub(lambda found: bytes([int(found[1], 16)]), body) if b"%" in body else body
        return _READ[letter](plain.decode("utf-8", "surrogatepass")), at
    members: list[Any] = []
    while source[at : at + 1] != b")":
        member, at = _read(source, at + bool(members))
        members.append(member)
    return _MEMBERS[letter](members), at + 1

"""Arguments from the application, checked where they enter: one line that says what was wrong, what
it got and what it takes. A wrong kind is a TypeError, a wrong value a ValueError."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from .interruptions import expected
from .._native import TooBigError
from .log_lines import printable

SHOWN_CHARS_MAX = 60
KEY_TEXT_MAX = 32 << 20     # before it is hashed


def kind(value: Any) -> str:
    return type(value).__name__


def line(text: str) -> str:
    """A text as it may stand in an error's one line."""
    cut = text if len(text) <= SHOWN_CHARS_MAX else text[: SHOWN_CHARS_MAX - 3] + "..."
    return printable(cut)


def shown(value: Any) -> str:
    """A wrong value in an error's line, whatever it is."""
    try:
        # of a long text no more is written than is shown
        return line(repr(value[:SHOWN_CHARS_MAX] if isinstance(value, (str, bytes)) else value))
    except expected(Exception):
        return f"{kind(value)} that can't be shown"


def encoded(what: str, value: str | bytes) -> bytes:
    """Clients may send lone surrogates, so these must be no error."""
    if not isinstance(value, (str, bytes)):
        raise TypeError(f"{what} is str or bytes, not {kind(value)}; convert it first")
    if len(value) > KEY_TEXT_MAX:
        raise TooBigError(f"too big: {what} has more than {KEY_TEXT_MAX >> 20} MiB; pass a shorter one")
    return value.encode("utf-8", "surrogatepass") if isinstance(value, str) else value


def bounded(what: str, value: str | bytes, most: int, prefix: bytes = b"") -> bytes:
    """`encoded`, after the prefix, for what has a lower limit. The error names that one, however long the value is."""
    raw = prefix + encoded(what, value[: most + 1] if isinstance(value, (str, bytes)) else value)
    if len(raw) > most:
        counted = f", with its prefix {shown(prefix.decode(errors='replace'))}" if prefix else ""
        raise TooBigError(f"too big: {what} has at most {most:,} bytes{counted}; pass a shorter one")
    return raw


def name(what: str, value: Any, most: int = KEY_TEXT_MAX) -> bytes:
    if not isinstance(value, str):
        raise TypeError(f"wrong type of name: {what} has a name, a str, not {kind(value)}")
    if not value:
        raise ValueError(f"{what} needs a name, not an empty one; pass at least one character")
    if most < KEY_TEXT_MAX and len(encoded(what, value[: most + 1])) > most:
        raise ValueError(f"{what} has a name of at most {most} bytes: {shown(value)} is too long; shorten it")
    return encoded(f"the name of {what}", value)


def readable(what: str, value: Any) -> str:
    """A name that other programs store as text."""
    raw = name(what, value)
    if b"\0" in raw or raw.decode("utf-8", "ignore") != value:
        raise ValueError(f"{what} needs a name in UTF-8, without NUL, not {shown(value)}")
    return str(value)


def function(what: str, value: Any) -> None:
    if not callable(value):
        raise TypeError(f"{what}, not {kind(value)}; pass something that can be called")


def mapping(what: str, value: Any) -> None:
    if not isinstance(value, Mapping):
        raise TypeError(f"{what}, such as a dict, not {kind(value)}; pass a mapping")


def several(what: str, value: Any) -> Any:
    """Refuse a single text: iterating over it would give its characters."""
    if isinstance(value, (str, bytes)) or not isinstance(value, Iterable):
        raise TypeError(f"pass several {what}, such as a list, not one {kind(value)}")
    return value


def table_names(what: str, value: Any) -> tuple[str, ...]:
    """Return names or patterns of tables, sorted and without case."""
    names = list(several(f"names for {what}", value))
    for one in names:
        name(f"a table in {what}", one)
    return tuple(sorted({one.casefold() for one in names}))


def skipped_tables(value: Any, *, tables: object) -> tuple[str, ...]:
    """Return the names or patterns of a `skip_tables`. `tables` is the option that it belongs to."""
    if (names := table_names("skip_tables", value)) and not tables:
        raise ValueError("skip_tables needs tables=True, which is not set; pass that too, or leave skip_tables out")
    return names


def optional_flag(what: str, value: Any) -> bool | None:
    """Return an option that is True or False, or None for its default."""
    if value is not None and not isinstance(value, bool):
        raise TypeError(f"{what}: True or False, not {kind(value)}")
    return value


def acknowledged(value: Any, *, tables: object) -> tuple[str, ...]:
    """Return the inputs that an `acknowledge` names. "cache" and "clock" belong to the option `tables`."""
    names = list(several("inputs for acknowledge", value))
    known = "cache", "clock", "database", "headers", "request"
    if unknown := [one for one in names if not (isinstance(one, str) and one in known)]:
        raise ValueError(f"acknowledge knows no input {shown(unknown[0])}; name some of {', '.join(map(repr, known))}")
    if not tables and (of_tables := sorted({"cache", "clock"}.intersection(names))):
        raise ValueError(f"acknowledge={of_tables} needs tables=True, which is not set; pass that too, or leave it out")
    return tuple(sorted(set(names)))


def whole(what: str, value: Any, most: int, least: int = 0) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{what}: a whole number, not {kind(value)}")
    if not least <= value <= most:
        raise ValueError(f"{what}: from {least} to {most}, not {shown(value)}")
    return value

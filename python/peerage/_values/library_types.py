"""Packs and rebuilds common value types of Python, Pydantic and NumPy, such as paths, addresses and URLs.

They are parts of keys and of functions' results. A reader calls only the constructors that are listed here. A release
that does not know this form takes the value for a miss. `SecretStr` is left out on purpose: keys show in logs, and
traffic is not encrypted by default.
"""

from __future__ import annotations

import ipaddress
import pathlib
import re
import sys
from collections import deque
from collections.abc import Callable
from datetime import timezone
from fractions import Fraction
from time import struct_time
from types import SimpleNamespace
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

NAME = "library.1"  # is sent in place of a class's fingerprint; the number is the version of the format

State = tuple[str, str, Any]  # module, class, contents


class Form(NamedTuple):
    contents: Callable[[Any], Any]
    build: Callable[[Any, Any], Any] = lambda cls, contents: cls(contents)


def _zone_key(zone: ZoneInfo) -> str:
    if not zone.key:
        raise TypeError("a ZoneInfo from a file has no name; make it with ZoneInfo(name)")
    return zone.key


AS_TEXT = Form(str)
FORMS: dict[type, Form] = {
    **dict.fromkeys(
        (
            pathlib.PosixPath,
            pathlib.PurePosixPath,
            pathlib.PureWindowsPath,
            ipaddress.IPv4Address,
            ipaddress.IPv4Interface,
            ipaddress.IPv4Network,
            ipaddress.IPv6Address,
            ipaddress.IPv6Interface,
            ipaddress.IPv6Network,
        ),
        AS_TEXT,
    ),
    ZoneInfo: Form(_zone_key),
    timezone: Form(lambda zone: zone.__getinitargs__(), lambda cls, parts: cls(*parts)),
    Fraction: Form(Fraction.as_integer_ratio, lambda cls, parts: cls(*parts)),
    range: Form(lambda value: (value.start, value.stop, value.step), lambda cls, parts: cls(*parts)),
    deque: Form(lambda value: (list(value), value.maxlen), lambda cls, parts: cls(*parts)),
    struct_time: Form(lambda value: (*value, value.tm_zone, value.tm_gmtoff)),
    SimpleNamespace: Form(vars, lambda cls, attributes: cls(**attributes)),
}
URL_MODULES = {"pydantic.networks", "pydantic_core._pydantic_core"}  # the second is for Pydantic before 2.10
NUMPY_NUMBER = re.compile(r"bool_?|u?int(8|16|32|64)|float(16|32|64)")
AS_NUMBER = Form(lambda number: number.item())


def form_of(cls: type) -> Form | None:
    if cls.__module__ == "numpy" and NUMPY_NUMBER.fullmatch(cls.__name__):
        return AS_NUMBER
    is_url = cls.__module__ in URL_MODULES and hasattr(cls, "unicode_string")
    return AS_TEXT if is_url else FORMS.get(cls)


def pack(form: Form, value: Any) -> tuple[str, State]:
    cls = type(value)
    contents = form.contents(value)
    if form is AS_TEXT and str(cls(contents)) != contents:  # such as a URL with `preserve_empty_path`
        raise TypeError(
            f"a value of type {cls.__name__} can't be shared as it is: its text would change; "
            "return a str, or pass pickle=True"
        )
    return NAME, (cls.__module__, cls.__name__, contents)


def build(state: State) -> Any:
    module, name, contents = state
    cls = getattr(sys.modules.get(module), "__dict__", {}).get(name)
    form = form_of(cls) if isinstance(cls, type) else None
    if form is None:
        raise LookupError(f"this process has no such class: {module}.{name}; import its module")
    return form.build(cls, contents)

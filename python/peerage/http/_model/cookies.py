"""Names the cookies that keep a response from being shared. It never returns a part of a cookie's value."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

_PAIR = re.compile(rb"\s*([^=;]*?)\s*=(?!=)")  # without a `=`, or with base64's `==`, a cookie may be only a value
_PLAIN = re.compile(rb"(?=[\w.-]{1,40}\Z)(\D*\d){0,3}\D*")
_START = re.compile(rb"[A-Za-z_.-]{1,20}")


def blocking(headers: Iterable[tuple[bytes, bytes]], is_ignored: Callable[[bytes], bool]) -> list[str]:
    """Return the name of each cookie that a response sets, except ignored ones. A name that can't be shown is ""."""
    lines = [value for name, value in headers if name.lower() == b"set-cookie"]
    return [_shown(line) for line in lines if not is_ignored(line.partition(b"=")[0].strip())]


def _shown(line: bytes) -> str:
    """Return a cookie's name. A name that may contain an id is shortened to a pattern for `ignore_cookies`."""
    pair = _PAIR.match(line)
    name = pair[1] if pair else b""
    if _PLAIN.fullmatch(name):
        return name.decode()
    start = _START.match(name)
    return f"{start[0].decode()}*" if start else ""

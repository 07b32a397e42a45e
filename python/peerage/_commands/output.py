"""What commands print. Visitors may choose keys, so no control character reaches the terminal."""

from __future__ import annotations

import io
import json
import sys
from typing import Any, TextIO

from .._log_lines import printable


def escape_what_the_locale_lacks() -> None:
    """As Python does on standard error."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")


def say(line: str, file: TextIO | None = None) -> None:
    print(printable(line), file=file)


def print_json(value: Any) -> None:
    is_utf8 = (getattr(sys.stdout, "encoding", None) or "utf-8").lower() in ("utf-8", "utf8")
    for line in json.dumps(value, indent=2, ensure_ascii=not is_utf8).split("\n"):
        print(line if line.isprintable() else "".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in line))

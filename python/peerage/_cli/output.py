"""Prints the output of commands. Control characters are escaped, because visitors may choose the text of keys."""

from __future__ import annotations

import io
import json
import sys
from collections.abc import Sequence
from typing import Any, TextIO

from .._base.log_lines import printable


def escape_what_the_locale_lacks() -> None:
    """Make standard output escape characters that the locale can't encode, as Python does on standard error."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")


def say(line: str, file: TextIO | None = None) -> None:
    """Print one line, with its control characters escaped."""
    print(printable(line), file=file)


def span(seconds: float) -> str:
    """Format the size of a duration in seconds, minutes or hours."""
    whole = round(abs(seconds))
    if whole < 120:
        return f"{whole} s"
    return f"{whole // 60} min" if whole < 7200 else f"{whole / 3600:.1f} h"


def print_table(heads: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
    """Print a table as plain columns that awk can read. On a terminal, rich draws it, if rich is installed."""
    rows = [[printable(cell) for cell in row] for row in rows]
    if sys.stdout.isatty():
        try:
            from rich import box
            from rich.console import Console
            from rich.table import Column, Table
        except ImportError:
            pass
        else:
            table = Table(*(Column(head, overflow="fold") for head in heads), box=box.SIMPLE_HEAD)
            for row in rows:
                table.add_row(*row)
            Console(markup=False, emoji=False, highlight=False).print(table)
            return
    widths = [max(len(row[i]) for row in (heads, *rows)) for i in range(len(heads))]
    for cells in (heads, *rows):
        print("  ".join(cell.ljust(width) for cell, width in zip(cells, widths, strict=True)).rstrip())


def print_json(value: Any) -> None:
    """Print a value as indented JSON, with every unprintable character as a JSON escape."""
    is_utf8 = (getattr(sys.stdout, "encoding", None) or "utf-8").lower() in ("utf-8", "utf8")
    for line in json.dumps(value, indent=2, ensure_ascii=not is_utf8).split("\n"):
        print(line if line.isprintable() else "".join(c if c.isprintable() else json.dumps(c)[1:-1] for c in line))

"""Keeps each record of the log on one line. Topics, keys and names may come from a URL. Also thins out repeats."""

from __future__ import annotations

import logging
import re
import time
import traceback
from typing import Any

# How a traceback begins the lines of a frame, also within a group of exceptions.
_FRAME = re.compile(r'[ |]*  File "')

REPEAT_S = 60.0


class Repeats:
    """Lets an exception into the log once a minute for each class and place."""

    def __init__(self) -> None:
        self._logged: dict[object, tuple[float, int]] = {}      # when, and how many have been left out since

    def admit(self, error: BaseException) -> int | None:
        """None: leave it out. Otherwise, how many were left out before it."""
        places = [(frame.f_code.co_filename, line) for frame, line in traceback.walk_tb(error.__traceback__)]
        kind, now = (type(error).__qualname__, *places), time.monotonic()
        logged_at, left_out = self._logged.get(kind, (-REPEAT_S, 0))
        is_due = now >= logged_at + REPEAT_S
        self._logged[kind] = (now, 0) if is_due else (logged_at, left_out + 1)
        return left_out if is_due else None


def printable(text: str) -> str:
    """With escapes in place of line breaks, control characters and lone surrogates."""
    return text if text.isprintable() else "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def escape_record(record: logging.LogRecord) -> bool:
    """A filter for a logger. Harmless records keep their template, by which error trackers group them."""
    if record.exc_info and record.exc_info[1] is not None and not record.exc_text:
        record.exc_text = _escaped_traceback(record.exc_info[1])
    try:
        message = record.getMessage()
    except Exception:       # the handler reports that, and the caller goes on
        return True
    if not message.isprintable():
        record.msg, record.args = printable(message), ()
    return True


def _escaped_traceback(error: BaseException) -> str | None:
    """With the text of each exception on one line. None if it needs no escapes: a handler may have its own format."""
    report = traceback.TracebackException.from_exception(error, compact=True)
    unescaped = list(report.format())
    _escape_notes(report)
    escaped = [
        "\n".join(map(printable, part.split("\n"))) if _FRAME.match(part) or not part.strip(" |\n")
        else part.replace(line := part.strip("\n"), printable(line), 1) for part in report.format()
    ]  # fmt: skip
    return "".join(escaped).removesuffix("\n") if escaped != unescaped else None


def _escape_notes(report: traceback.TracebackException) -> None:
    """A traceback splits notes into lines, and shows the file of a SyntaxError like a frame."""
    pending: list[Any] = [report]
    while pending:
        if (one := pending.pop()) is not None:
            if isinstance(getattr(one, "__notes__", None), list):
                one.__notes__ = [printable(note) if isinstance(note, str) else note for note in one.__notes__]
            if isinstance(getattr(one, "filename", None), str):
                one.filename = printable(one.filename)
            pending += one.__cause__, one.__context__, *(getattr(one, "exceptions", None) or ())

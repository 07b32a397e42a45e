"""Keeps each record of the log on one line. Topics, keys and names may come from a URL. Also thins out repeats."""

from __future__ import annotations

import logging
import os
import re
import time
import traceback
from typing import Any

from ._interruptions import expected, ignoring

# Matches the start of a frame's lines in a traceback, also within a group of exceptions.
_FRAME = re.compile(r'[ |]*  File "')
_PACKAGE = os.path.dirname(__file__) + os.sep

REPEAT_S = 60.0
TEXTS_MAX = 5  # the most texts for one class and place in REPEAT_S, since a text may name the client or message
KINDS_MAX = 100  # the most pairs of class and place in REPEAT_S
CAUSES_MAX = 10


class _Logged:
    """Remembers which exceptions of one class and place were logged lately, and how many were left out."""

    def __init__(self, since: float) -> None:
        self.since = since
        self.left_out = 0
        self.texts: set[int] = set()  # the hashes of the logged texts


class Repeats:
    """Rate-limits exceptions in the log: each different one is logged, and an equal one once a minute.

    Equal exceptions have the same class, traceback, text and causes. The limits above bound a flood of different ones.
    """

    def __init__(self) -> None:
        self._kinds: dict[object, _Logged] = {}

    def admit(self, error: BaseException) -> int | None:
        """Return how many of its class and place were left out before this exception, or None to leave it out."""
        places = [
            (frame.f_code.co_filename, line)
            for frame, line in traceback.walk_tb(error.__traceback__)
            if not frame.f_code.co_filename.startswith(_PACKAGE)  # one failure may reach the log by several ways
        ]
        kind = (type(error).__qualname__, *places)
        now = time.monotonic()
        if kind not in self._kinds and not self._make_room(now):
            return None
        logged = self._kinds.setdefault(kind, _Logged(now))
        if now >= logged.since + REPEAT_S:
            logged.since = now
            logged.texts = set()
        if len(logged.texts) >= TEXTS_MAX or (text := _hash_of_texts(error)) in logged.texts:
            logged.left_out += 1
            return None
        logged.texts.add(text)
        left_out, logged.left_out = logged.left_out, 0
        return left_out

    def _make_room(self, now: float) -> bool:
        if len(self._kinds) >= KINDS_MAX:
            self._kinds = {kind: logged for kind, logged in self._kinds.copy().items() if now < logged.since + REPEAT_S}
        return len(self._kinds) < KINDS_MAX


def _hash_of_texts(error: BaseException | None) -> int:
    """Hash the classes and texts of an exception and of its causes."""
    parts: list[str] = []
    for _ in range(CAUSES_MAX):
        if error is None:
            break
        parts.append(type(error).__qualname__)
        with ignoring(Exception):
            parts.append(str(error))
        error = error.__cause__ or error.__context__
    return hash(tuple(parts))


def printable(text: str) -> str:
    """Return the text with escapes in place of line breaks, control characters and lone surrogates."""
    if text.isprintable():
        return text
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def escape_record(record: logging.LogRecord) -> bool:
    """Escape a log record so that it stays on one line, and return True, as a logger's filter must.

    Harmless records keep their template, by which error trackers group them.
    """
    if record.exc_info and record.exc_info[1] is not None and not record.exc_text:
        record.exc_text = _escaped_traceback(record.exc_info[1])
    try:
        message = record.getMessage()
    except expected(Exception):  # the handler reports that, and the caller goes on
        return True
    if not message.isprintable():
        record.msg = printable(message)
        record.args = ()
    return True


def _escaped_traceback(error: BaseException) -> str | None:
    """Return the traceback with the text of each exception on one line.

    Return None if it needs no escapes, so that a handler can use its own format.
    """
    report = traceback.TracebackException.from_exception(error, compact=True)
    unescaped = list(report.format())
    _escape_notes(report)
    escaped = [
        "\n".join(map(printable, part.split("\n")))
        if _FRAME.match(part) or not part.strip(" |\n")
        else part.replace(line := part.strip("\n"), printable(line), 1)
        for part in report.format()
    ]
    if escaped == unescaped:
        return None
    return "".join(escaped).removesuffix("\n")


def _escape_notes(report: traceback.TracebackException) -> None:
    """Escape the notes of the exceptions in a report, and the file name of a SyntaxError.

    A traceback would split notes into lines, and show that file like a frame.
    """
    pending: list[Any] = [report]
    while pending:
        if (current := pending.pop()) is not None:
            if isinstance(getattr(current, "__notes__", None), list):
                current.__notes__ = [printable(note) if isinstance(note, str) else note for note in current.__notes__]
            if isinstance(getattr(current, "filename", None), str):
                current.filename = printable(current.filename)
            pending += current.__cause__, current.__context__, *(getattr(current, "exceptions", None) or ())

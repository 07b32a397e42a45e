"""Keeps each log record on one line and free of credentials, and rate-limits repeated exceptions.

Topics, keys and names may come from a URL, and an exception may quote a request. Spans and the copies of exceptions
are redacted in the same way. All patterns are here, and behind no seam, so that no absent feature can weaken them.
"""

from __future__ import annotations

import logging
import os
import re
import time
import traceback
from typing import Any

from .interruptions import expected, ignoring

# Matches the start of a frame's lines in a traceback, also within a group of exceptions.
_FRAME = re.compile(r'[ |]*  File "')
_PACKAGE = os.path.dirname(os.path.dirname(__file__)) + os.sep

_USER_INFO = re.compile(r'://[^/?#\s"<>]*@')
_LOGIN_AS_PORT = re.compile(r"nonnumeric port: ('[^'\s]*@)")  # urllib takes a URL's password for its port
# A query follows a whole URL, or a path that an HTTP client holds or quotes. After any other word, as in a relative
# URL, the pattern recognizes a query by its `name=`. Any value in a query may be a secret.
_QUERY = re.compile(
    r"""((?:://|^/|['"]/|with url: |url=/)[^?#\s"<>]*\?|(?<=\S)\?(?=[\w.%&+~$\[\]-]+=))"""
    r"""([^#\s"<>]*[^#\s"'<>),:])"""
)
_QUERY_VALUE = re.compile(r"(?<==)[^&]+|(?:^|(?<=&))[^&=]+(?=&|$)")
# Matches a cookie in the `repr` or the JSON of a dict of headers.
_COOKIE_ITEM = re.compile(r"""(?i)((['"])(?:set-cookie2?|cookie)\2[:,] b?(['"]))(?:\\.|(?!\3).)*""")
# Matches the `repr` of a multi-dict of headers, or of a proxy's login, as the exceptions of aiohttp show them.
_HEADERS_OR_LOGIN = re.compile(r"(<CIMultiDictProxy\(|proxy_auth=BasicAuth\().*")
# A client that refuses a header quotes its value. These are the words of h11, http.client, h2 and requests.
_HEADER_VALUE = re.compile(
    r"((?:Illegal header value|Invalid header value|header value surrounded by whitespace) (?=b\\*['\"])"
    r"|(?:'|character\(s\)) in header value: |Header part (?=\()).*"
)

REPEAT_S = 60.0
TEXTS_MAX = 5  # the most texts for one class and place in REPEAT_S, since a text may name the client or message
KINDS_MAX = 100  # the most pairs of class and place in REPEAT_S
CAUSES_MAX = 10


class RedactedError(Exception):
    """Replaces a logged exception that shows credentials. Its text is the redacted traceback."""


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
        """Return None to suppress this exception, or else how many of its class and place were suppressed before it."""
        places = [
            (frame.f_code.co_filename, line)
            for frame, line in traceback.walk_tb(error.__traceback__)
            if not frame.f_code.co_filename.startswith(_PACKAGE)  # our own frames may differ for one failure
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


def redact(text: str) -> str:
    """Return a text without the logins and query values of its URLs, and without cookies and quoted headers."""
    if "@" in text:  # each failing run comes here, and substring checks are much faster than the patterns
        text = _USER_INFO.sub("://", text)
        if password := _LOGIN_AS_PORT.search(text):
            text = text.replace(password[1], "'")  # the error's context quotes it too
    if "?" in text:
        text = without_query_values(text)
    if "ookie" in text:
        text = _COOKIE_ITEM.sub(r"\1...", text)
    if quotes_header(text):
        text = _HEADER_VALUE.sub(r"\1...", text)
    if "<CIMultiDictProxy(" in text or "BasicAuth(" in text:
        text = _HEADERS_OR_LOGIN.sub(r"\1...", text)
    return text


def without_query_values(text: str) -> str:
    """Return a text with "..." in place of each value in the queries of its URLs."""
    return _QUERY.sub(lambda found: found[1] + _QUERY_VALUE.sub("...", found[2]), text)


def quotes_header(text: str) -> bool:
    """Return whether a text has the words with which a client refuses a header's value."""
    return ("header value" in text or "Header part" in text) and bool(_HEADER_VALUE.search(text))


def escape_record(record: logging.LogRecord) -> bool:
    """Redact a log record, escape it so that it stays on one line, and return True, as a logger's filter must.

    Harmless records keep their template, by which error trackers group them.
    """
    if record.exc_info and record.exc_info[1] is not None and not record.exc_text:
        _clean_traceback(record, record.exc_info[1])
    try:
        message = record.getMessage()
    except expected(Exception):  # the log handler reports the formatting error, and the caller continues
        return True
    cleaned = printable(redact(message))
    if cleaned != message:
        record.msg = cleaned
        record.args = ()
    return True


def _clean_traceback(record: logging.LogRecord, error: BaseException) -> None:
    """Escape and redact the traceback of a record. A harmless one stays, so that a handler can use its own format."""
    report = traceback.TracebackException.from_exception(error, compact=True)
    original = "".join(report.format())
    escaped = _escaped_traceback(report)
    cleaned = redact(escaped)
    if cleaned != original:
        record.exc_text = cleaned.removesuffix("\n")
    if cleaned != escaped:  # error trackers and formatters for JSON read the exception itself
        record.exc_info = RedactedError, RedactedError(record.exc_text), None


def _escaped_traceback(report: traceback.TracebackException) -> str:
    """Return the traceback with the text of each exception on one line."""
    _escape_notes(report)
    escaped = [
        "\n".join(map(printable, part.split("\n")))
        if _FRAME.match(part) or not part.strip(" |\n")
        else part.replace(line := part.strip("\n"), printable(line), 1)
        for part in report.format()
    ]
    return "".join(escaped)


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

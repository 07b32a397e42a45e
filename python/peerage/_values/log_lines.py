"""Keeps each record of the log on one line. Topics, keys and names may come from a URL."""

from __future__ import annotations

import logging


def printable(text: str) -> str:
    """With escapes in place of line breaks, control characters and lone surrogates."""
    return text if text.isprintable() else "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


def escape_record(record: logging.LogRecord) -> bool:
    """A filter for a logger. Harmless records keep their template, by which error trackers group them."""
    try:
        message = record.getMessage()
    except Exception:       # the handler reports that, and the caller goes on
        return True
    if not message.isprintable():
        record.msg, record.args = printable(message), ()
    return True

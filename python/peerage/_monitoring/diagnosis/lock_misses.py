"""Counts the misses that database locks or unflushed changes cause, and logs a function that loses most of its hits."""

from __future__ import annotations

from ..._node.usage import Usage
from .cures import IGNORE_LOCKS, NO_AUTOFLUSH

MISSES_MIN = 16

# Maps each reason's name in `Usage.note` to a text that continues the words "Most runs".
REASONS = {
    "locked": "are in a transaction that has locked or written, while one of their tables was written in the last ten "
    "seconds or another caller was running the function. A stored result might be older than the lock. "
    f"{IGNORE_LOCKS}",
    "serializable": f"are in a SERIALIZABLE transaction, whose reads the database must see. {IGNORE_LOCKS}",
    "unflushed": "are made while a session has unflushed changes to one of their tables, which a query might flush. "
    f"{NO_AUTOFLUSH}",
}


def loses_most_hits(usage: Usage) -> bool:
    """Return whether the REASONS explain more misses than there were hits. One large batch is not enough."""
    lost = sum(usage.notes.get(reason, 0) for reason in REASONS)
    return min(lost, usage.runs + 1) >= MISSES_MIN and lost > usage.totals().hits


def note(usage: Usage, name: str, reason: str, count: int) -> None:
    """Count misses of the function or view `name` for one of the REASONS."""
    usage.note(reason, count)
    if loses_most_hits(usage):
        cause = REASONS[reason].replace("`", "").removesuffix(".")
        opening = "Unflushed changes cost" if reason == "unflushed" else "Database locks cost"
        usage.report(f"{opening} {name} most of its hits: its calls {cause}", is_about_some=True)

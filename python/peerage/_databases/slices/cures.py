"""Chooses the fix that `peerage explain` suggests for a query that has row dependencies, or could have them."""

from __future__ import annotations

import fnmatch

from ..._monitoring.diagnosis.rows import WHOLE
from . import reasons
from .keys import NO_KEY

# This lists the reasons for reading a whole table, by the name of their advice in
# _monitoring/diagnosis/table_advice.py. The first match counts. For any other reason, `peerage explain` has no fix.
_CURED_BY = {
    "restrict": [reasons.UNRESTRICTED],
    "fewer_values": [reasons.MANY_VALUES],
    "enclose_or": [reasons.DOUBTFUL.format("an OR without parentheses")],
    "name_once": [reasons.MENTIONED],
    "load_inside": [reasons.EARLIER_ROWS],
    "use_orm": [reasons.UNEXPLAINED, reasons.DOUBTFUL, reasons.INDIRECT],
    "add_key": [NO_KEY, reasons.NOT_A_KEY],
    "add_index": [reasons.NO_INDEX],
    "query_apart": [reasons.UNTIED, reasons.TOO_MANY_JOINED, reasons.LOOKUP_FAILED],
    "bound_runs": [reasons.LONG_LIST],
    "query_once": [reasons.MANY_SEARCHES, reasons.MANY_LOOKUPS],
}


def cure_of(reads: str) -> str | None:
    """Return the name of the fix for what a query reads, "" if there is none, or None if another query is at fault."""
    if reads == WHOLE + reasons.READ_WHOLE:
        return None
    if not reads.startswith(WHOLE):
        return "narrow_writes"
    return next(
        (
            cure
            for cure, texts in _CURED_BY.items()
            for text in texts
            if fnmatch.fnmatchcase(reads, WHOLE + text.replace("{}", "*"))
        ),
        "",
    )

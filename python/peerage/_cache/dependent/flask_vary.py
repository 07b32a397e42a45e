"""Finds the reads of Flask that a cache's `vary` does not cover.

A `vary` covers a value if it reads it, and returns it or its id. Reading is not enough: `g.user.shop_id` does not tell
two users apart. The functions of `vary` are called once more for this, and only after a run that has read something.
"""

from __future__ import annotations

import dis
import itertools
import uuid
from collections.abc import Callable, Collection, Iterator

from ..._base.interruptions import ignoring
from ..._keys.vary.variation import Variation
from .flask_reads import CONTAINER, PRESENCE, Read, diverting

# A `vary` returns the best match of these, and not all languages that the visitor accepts.
LOCALES = Read("request", ".accept_languages"), Read("g", "._flask_babel")
CURRENT_USER = Read("g", "._login_user")  # Flask-Login's
IDS = "id", "pk", "get_id"


def uncovered(reads: Collection[Read], variation: Variation | None) -> list[Read]:
    """Return the reads of the current run that its key lacks, in a fixed order."""
    covered: set[Read] = set()
    for function in variation.functions if variation else ():
        with ignoring(Exception):
            covered.update(_covered_by(function))
    opened = {read.holder for read in reads if read.view != CONTAINER}
    return sorted(
        read
        for read in reads
        if covered.isdisjoint([read, Read(read.holder, read.part), Read(read.holder)])
        # Code in C can read a container unseen. So one counts as a whole if nothing was seen.
        and not (read.view == CONTAINER and read.holder in opened)
    )


def name_of(reads: list[Read]) -> str:
    """Return one of these reads as the application spells it. Loading the user reads much else."""
    if any(read[:2] == CURRENT_USER[:2] for read in reads):
        return "Flask-Login's current_user"
    return f"Flask's {reads[0].holder}{reads[0].part}"


def _covered_by(vary: Callable[[], object]) -> Iterator[Read]:
    reads: dict[Read, object] = {}
    parts = list(_parts_of(diverting(reads, vary)))
    found: dict[Read, set[int]] = {}  # the positions of the parts that stand for each read
    for read, value in _values_of(reads):
        ids = list(_ids_of(value, read, vary))
        found[read] = {at for at, part in enumerate(parts) if _stands_for(part, value, ids)}
    for read, positions in found.items():
        # If the user 1 is in the shop 1, a single 1 does not show which of the two is returned.
        rivals = {other[:2] for other in found if found[other] & positions}
        if read in LOCALES or (positions and len(rivals) <= len(positions)):
            yield read


def _values_of(reads: dict[Read, object]) -> Iterator[tuple[Read, object]]:
    """Yield each read with its value. That of a missing key is None."""
    for read, value in reads.items():
        plain = Read(read.holder, read.part)
        yield (plain if read.view == CONTAINER else read), value
        if read.view == PRESENCE and not value and plain not in reads:
            yield plain, None


def _parts_of(result: object) -> Iterator[object]:
    if type(result).__name__ == "LocalProxy":
        result = result._get_current_object()  # type: ignore[attr-defined]
    yield result
    if isinstance(result, tuple | list) or type(result) is dict:
        for part in result.values() if type(result) is dict else result:
            yield from _parts_of(part)


def _ids_of(value: object, read: Read, vary: Callable[[], object]) -> Iterator[object]:
    """Yield the ids of a value that the code of `vary` spells, as in `g.user.id`. Equality alone may be chance."""
    if (code := getattr(vary, "__code__", None)) is None:
        return
    owner = "current_user" if read == CURRENT_USER else read.part.strip(".[']")
    words = [step.argval for step in dis.get_instructions(code) if type(step.argval) is str]
    for name in {second for first, second in itertools.pairwise(words) if first == owner}.intersection(IDS):
        found = value.get(name) if type(value) is dict else getattr(value, name, None)
        yield found() if callable(found) else found


def _stands_for(part: object, value: object, ids: list[object]) -> bool:
    """Return whether a part of a result is this very value or its id. An equal text may be the result of `lower`."""
    if part is value or any(type(part) is type(each) and part == each for each in ids):
        return True
    return type(part) is str and any(type(each) in (int, uuid.UUID) and part == str(each) for each in (value, *ids))

"""Finds the reads of Flask's request that a cache's `vary` does not cover.

A `vary` covers a value if it reads the value and returns it or its id. Reading is not enough: `g.user.shop_id` does not
tell two users apart. Nor is equality, since user 1 may be in shop 1, so the source of `vary` must show what it returns.
The functions of `vary` are called once more for this, and only after a run that has read something.
"""

from __future__ import annotations

import enum
import sys
import uuid
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Any

from ..._base.interruptions import ignoring
from ..._keys.vary.variation import Variation
from .reads import CONTAINER, LANGUAGES, PRESENCE, Read, diverting
from .returned import CHOICE, IN, Path, Place, paths_of

BABEL = Read("g", "._flask_babel")  # Flask-Babel remembers the visitor's locale and time zone there
ACCEPT_LANGUAGE = Read("request.headers", "['accept-language']")
CURRENT_USER = Read("g", "._login_user")  # Flask-Login keeps its user there
IDS = "id", "pk", "get_id"


def uncovered(reads: Collection[Read], variation: Variation | None) -> list[Read]:
    """Return the reads of the current run that its key lacks, in a fixed order."""
    covered: set[Read] = set()
    returned: list[object] = []
    for function in variation.functions if variation else ():
        with ignoring(Exception):
            own_reads: dict[Read, object] = {}
            parts = dict(_parts_of(diverting(own_reads, function), ()))
            returned += parts.values()
            covered.update(_covered_by(function, own_reads, parts))
    if BABEL in covered and not _has_locale(returned):
        covered.remove(BABEL)
    if ACCEPT_LANGUAGE in covered:
        covered.add(LANGUAGES)
    opened = {read.holder for read in reads if read.view != CONTAINER}
    return sorted(
        read
        for read in reads
        if covered.isdisjoint([read, Read(read.holder, read.part), Read(read.holder)])
        # Code in C can read a container unnoticed. So the whole container counts as read if no read of a key was seen.
        and not (read.view == CONTAINER and read.holder in opened)
    )


def name_of(reads: list[Read]) -> str:
    """Return the name of one of these reads for the log, as the application spells it.

    Flask-Login's user comes first, because loading it causes many other reads.
    """
    if any(read[:2] == CURRENT_USER[:2] for read in reads):
        return "Flask-Login's current_user"
    if reads[0][:2] == BABEL[:2]:
        return "Flask-Babel's get_locale() or get_timezone()"
    return f"Flask's {reads[0].holder}{reads[0].part}"


def _covered_by(vary: Callable[[], object], reads: dict[Read, object], parts: dict[Place, object]) -> Iterator[Read]:
    """Yield those reads of a `vary` function that a part of its result represents."""
    found: dict[Read, set[Place]] = {}  # the places of the parts that stand for each read
    code = getattr(vary, "__code__", None)
    paths = paths_of(code, code.co_filename) if code else frozenset()
    has_choice = any(path == CHOICE for _, path in paths)
    for read, value in _values_of(reads):
        found[read] = {
            at for at, shown in _shown_of(value, read, paths) if at in parts and _stands_for(parts[at], shown)
        }
        if not (has_choice or _is_shared(value)):  # a helper may have returned this very object
            found[read] |= {at for at, part in parts.items() if part is value}
    for read, places in found.items():
        # If user 1 is in shop 1, a single 1 in the result does not show which of the two ids was returned.
        rivals = {other[:2] for other in found if found[other] & places}
        if read == BABEL or (places and len(rivals) <= len(places)):
            yield read


def _has_locale(parts: Iterable[object]) -> bool:
    """Return whether the key has the locale and the time zone that Flask-Babel has selected for this visitor."""
    flask: Any = sys.modules["flask"]
    selected = diverting({}, flask.g.get, "_flask_babel")
    has_zones = getattr(flask.current_app.extensions.get("babel"), "timezone_selector", True) is not None
    needed = getattr(selected, "babel_locale", None), getattr(selected, "babel_tzinfo", None) if has_zones else None
    return all(each is None or str(each) in map(str, parts) for each in needed)


def _values_of(reads: dict[Read, object]) -> Iterator[tuple[Read, object]]:
    """Yield each read with its value. The value of a missing key is None."""
    for read, value in reads.items():
        plain = Read(read.holder, read.part)
        yield (plain if read.view == CONTAINER else read), value
        if read.view == PRESENCE and not value and plain not in reads:
            yield plain, None


def _parts_of(result: object, place: Place) -> Iterator[tuple[Place, object]]:
    if type(result).__name__ == "LocalProxy":
        result = result._get_current_object()  # type: ignore[attr-defined]
    yield place, result
    if isinstance(result, tuple | list) or type(result) is dict:
        for at, part in enumerate(result.values() if type(result) is dict else result):
            yield from _parts_of(part, (*place, at))


def _shown_of(value: object, read: Read, paths: Collection[tuple[Place, Path]]) -> Iterator[tuple[Place, object]]:
    """Yield the value of a read, or its id, for each path of `vary` that returns it, with its place in the result."""
    own = [read.holder.rpartition(".")[2], read.part.strip(".[']")] if read != CURRENT_USER else ["current_user"]
    if read.view == PRESENCE:
        own.append(IN)
    for place, path in paths:
        words = [word.lower() for word in path] if read.holder == "request.headers" else list(path)
        if words[-len(own) :] == own:
            yield place, value
        elif words[-len(own) - 1 : -1] == own and words[-1] in IDS:
            yield place, _id_of(value, words[-1])


def _id_of(value: Any, name: str) -> object:
    if not hasattr(value, name) and hasattr(value, "keys"):
        return dict(value).get(name)
    found = getattr(value, name, None)
    return found() if callable(found) else found


def _is_shared(value: object) -> bool:
    """Return whether Python interns this value, so that all equal values are the same object."""
    return value is None or isinstance(value, int | enum.Enum) or (isinstance(value, str | bytes) and len(value) < 2)


def _stands_for(part: object, value: object) -> bool:
    """Return whether a part of what `vary` returns is this value, or this value as a string."""
    if part is value or (type(part) is type(value) and part == value):
        return True
    return type(part) is str and type(value) in (int, uuid.UUID) and part == str(value)

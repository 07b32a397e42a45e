"""Finds the arguments that hold more than the call's key shows: objects with `__cache_key__`, and parts of rows."""

from __future__ import annotations

import functools
import itertools
import logging
import sys
from collections.abc import Container, Iterable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from ..._adapters.keys import is_lazy
from ..._base.interruptions import ignoring
from ..._keys.key_values import ATOMS, has_row
from ..._keys.proxies import has_members, may_be_proxy, members_of, unwrapped
from .classes import CURE, model_of

if TYPE_CHECKING:
    from .models import Model
    from .prefetches import Watch

log = logging.getLogger("peerage")

SIBLINGS_MANY = 50  # a key that covers a row's siblings is reported if it has this many rows


class Objects(NamedTuple):
    """Lists the objects among a call's arguments that hold more than the key shows."""

    declared: list[Any]  # rows and other objects with `__cache_key__`
    deferred: list[tuple[Any, frozenset[str]]]  # other rows, each with the columns that it has not loaded
    left_out: list[Watch]  # the prefetched collections that the key leaves out
    opened: set[str]  # the function's set of the prefetched collections that its runs have read
    siblings: str  # a log text if the key covers many siblings of a row, or else empty

    @classmethod
    def among(cls, values: Iterable[Any], text: bytes, opened: set[str], covered: Container[str]) -> Objects | None:
        """Collect such objects from the values, or return None if there are none.

        `covered` is what `opened` was when the key was written. If the key's `text` has a row, also search what
        `__cache_key__` returns, which may be that row.
        """
        declared: list[Any] = []
        versioned: dict[int, Any] = {}
        left_out: dict[tuple[int, str], tuple[Any, str]] = {}
        siblings = ""
        for found in search(values, opens_keys=has_row(text), opens_proxies=True):
            if hasattr(type(found), "__cache_key__"):
                declared.append(found)
            elif id(found) not in versioned:
                if _model(found).is_record:
                    _announce_context(type(found).__name__)
                version = _model(found).version(found, covered)
                version.find_rows()
                versioned.update((id(row), row) for row in version.rows)
                left_out.update({(id(row), name): (row, name) for row, name in version.left_out()})
                if version.siblings and len(version.rows) >= SIBLINGS_MANY:
                    siblings = (
                        f"the key of a {type(found).__name__} covers all its siblings in {version.siblings}, so a loop "
                        f"over them reads each row at each call. {CURE}"
                    )
        deferred = [(row, lacking) for row in versioned.values() if (lacking := _model(row).unloaded(row))]
        watches = [_model(row).watch(row, name) for row, name in left_out.values()]
        holds_more = declared or deferred or watches or siblings
        if not holds_more:
            return None
        return cls(declared, deferred, watches, opened, siblings)

    @property
    def needs_check(self) -> bool:
        """Whether anything must be checked or reported after the run."""
        return bool(self.deferred or self.left_out or self.siblings)

    def has_opened(self) -> bool:
        """Return whether a finished run has read a collection that its key leaves out. Later keys then cover it."""
        names = [watch.full_name for watch in self.left_out if watch.was_opened()]
        self.opened.update(names)
        return bool(names)

    def why_uncached(self) -> str:
        """Return why the call must run uncached, or "". A `__cache_key__` with None would be equal for unsaved rows."""
        for found in self.declared:
            model = model_of(type(found))
            if model is not None and model.is_unsaved(found) and _holds_none(found.__cache_key__()):
                return (
                    f"the __cache_key__() of an unsaved {type(found).__name__} holds None, as that of other unsaved "
                    "rows may. Save it first, or remove that method, so that the row counts by its columns"
                )
        return ""

    def why_unshared(self) -> str:
        """Return why the result of a finished run must not be shared, or "". That is so if the run has loaded a
        deferred column, because an edit of that column would change no key."""
        for row, lacking in self.deferred:
            if loaded := lacking.intersection(vars(row)):
                if min(loaded) in _model(row).columns:
                    what = "deferred field"
                else:
                    what = "field"
                return f"it loads the {what} {type(row).__name__}.{min(loaded)}. Load that with the row. {CURE}"
        return ""


def _model(row: Any) -> Model:
    return cast("Model", model_of(type(row)))


@functools.cache
def _announce_context(name: str) -> None:
    log.info(
        "Rows of %s with equal fields share no results if they differ in their database, or if only one is saved "
        "or has a session, because a function may load other data through each",
        name,
    )


def _holds_none(key: Any) -> bool:
    kind = cast("Any", type(key))
    if has_members(kind) and not is_lazy(kind):
        return any(map(_holds_none, members_of(key)))
    return key is None or (isinstance(key, str) and "None" in key)


def record_rows(values: Iterable[Any]) -> list[tuple[Any, Model]]:
    """Return the rows among these values that are records and have no `__cache_key__`, each with its Model."""
    found: Iterable[Any] = ()
    if "sqlalchemy.orm" in sys.modules:
        found = search(values, opens_proxies=True)
    return [(row, _model(row)) for row in found if not hasattr(type(row), "__cache_key__") and _model(row).is_record]


def search(
    values: Iterable[Any], *, opens_keys: bool = False, opens_proxies: bool = False, values_max: int = 1 << 22
) -> Iterator[Any]:
    """Yield the rows and the objects with `__cache_key__` among these values, also inside collections and records.

    With `opens_keys`, also search what `__cache_key__` returns. No lazy object is evaluated, and a proxy only with
    `opens_proxies`.
    """
    waiting = [value for value in values if type(value) not in ATOMS]
    seen: dict[int, Any] = {}
    while waiting and values_max > 0:
        value = waiting.pop()
        cls: Any = type(value)
        if id(value) in seen:
            continue
        seen[id(value)] = value
        members: list[Any] = []
        if hasattr(cls, "__cache_key__"):
            yield value
            members = [value.__cache_key__()] if opens_keys else []
        elif model_of(cls) is not None:
            yield value
        elif has_members(cls):
            with ignoring(RuntimeError):  # another thread is changing the collection
                members = list(itertools.islice(members_of(value), values_max))
        elif opens_proxies and may_be_proxy(cls):
            members = [unwrapped(value)]
        values_max -= len(members) + 1
        if not ATOMS.issuperset(map(type, members)):
            waiting += [member for member in members if type(member) not in ATOMS]

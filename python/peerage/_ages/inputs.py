"""Finds the ages of the arguments that a call's key does not cover, and keeps the results that only they may have."""

from __future__ import annotations

import sys
import time
import weakref
from typing import Any, NamedTuple

from .._changes import Item, Place
from .._native import Hit, Node, decode
from .._values.rows.arguments import Objects, search
from .._values.rows.models import behind, model_of
from .._values.rows.versions import ATOMS, RELATED_MAX
from ..keys import MARKS
from ..terms import Terms
from . import own, requests, rows
from .moments import Moments, add_node, moments
from .rows import Age
from .withheld import Withheld

IGNORED_VALUES_MAX = 10_000     # the most values of ignored arguments that are searched for rows

_first_moments: Moments = {}        # when each node got its first function that needs ages
_modules_seen = 0


def watch(node: Node) -> None:
    """Begin to note ages, for a function that may be given rows, declared objects or ignored arguments."""
    if weakref.ref(node) not in _first_moments:
        add_node(node)
        _first_moments.update({**moments(), **_first_moments})
    own.is_needed = True
    requests.watch()
    rows.watch()


def inputs_of(node: Node, objects: Objects | None, ignored: list[Any]) -> Inputs | None:
    """Return the inputs of a call, or None if nothing is known to be older than its run.

    Call it in the caller's context, before the run. `objects` come from the arguments that are part of the key."""
    global _modules_seen
    if _modules_seen != len(sys.modules) or weakref.ref(node) not in _first_moments:
        _modules_seen = len(sys.modules)
        watch(node)     # the program may have imported a library since
    found = Inputs(objects, ignored)
    return found if found.matter else None


class _WithheldResult(NamedTuple):
    """Holds a result that only calls with the same objects may get."""

    node: Node
    item: Item
    made_of: list[Any]
    made: float
    moment: int     # up to then, the node knows of no invalidation after the run began


class Inputs:
    """Holds the ages of the arguments that one call's key does not cover."""

    def __init__(self, objects: Objects | None, ignored: list[Any]) -> None:
        self.objects, self._request, self._own = objects, requests.current(), own.mine.get()
        self._ages: list[Age] = []
        self._others: list[Any] = []        # the arguments that are no rows, and so are as old as the request
        given = [behind(value, evaluates=False) for value in ignored if value is not None]
        found = [*(objects.declared if objects else ()), *search(given, values_max=IGNORED_VALUES_MAX)]
        if found:
            self._add_rows([row for row in found if model_of(type(row))])
        if self._request is not None:
            self._others = [value for value in (*given, *found) if not model_of(type(value))]

    @property
    def matter(self) -> bool:
        """Whether anything has to be checked before the call's result is shared."""
        return bool(self._ages or self._others or (self.objects and self.objects.deferred))

    def _add_rows(self, found: list[Any]) -> None:
        """Note the ages of rows, and of the related rows that they hold, which may be older."""
        given, seen = len(found), set(map(id, found))
        for at, row in enumerate(found):
            model: Any = model_of(type(row))
            if (age := self._age_of(row, model, is_given=at < given)) is not None:
                self._ages.append(age)
            if len(found) <= given + RELATED_MAX:
                related = {id(other): other for other in model.related(row)[:RELATED_MAX] if id(other) not in seen}
                seen.update(related)
                found += [other for other in related.values() if model_of(type(other))]

    def _age_of(self, row: Any, model: Any, *, is_given: bool) -> Age | None:
        """Return the age of a row, or None if it counts as fresh.

        A row without an age, such as a copy, gets that of the request. Outside of one, it may have been loaded before
        its class was dated."""
        state, cls = model.state(row), type(row)
        if state is None or model.is_expired(row):
            return None
        if (age := rows.age_of(state)) is not None:
            return age
        since = None if self._request is None else self._request.since
        if is_given:
            was_dated_early = hasattr(cls, "__cache_key__") and cls in rows.dated
            if since is None and not was_dated_early and not model.is_new(row):
                since = dict(_first_moments)
            rows.date(cls)
        if since is None:
            return None
        made = rows.ages[state] = Age(since)
        return made

    def is_overtaken(self, node: Node, terms: Terms, place: Place, tags: bytes, load_id: int) -> bool:
        """Return whether somebody else has invalidated the call since its oldest argument was loaded."""
        times = [age.since for age in self._ages] + ([self._request.since] if self._request and self._others else [])
        if not times:
            return False
        reference = weakref.ref(node)
        since = min(each.get(reference, 0) for each in times)
        if not node.invalidated_since(*place, tags, since, load_id):
            return False
        own_until = own.sole_invalidator_until(node, _names_of(terms, place, tags), since, own.mine.get() or self._own)
        return own_until == since or node.invalidated_since(*place, tags, own_until, load_id)

    # -- withheld results ----------------------------------------------------------------------------

    def _results(self) -> Withheld:
        """Return where this call's withheld results are kept: with its request, or else with its first row.

        Nothing that a row's age holds may refer to the row, or the row would never be freed."""
        if self._request and self._others:
            return self._request.results
        return self._ages[0].results if self._ages else Withheld()

    def keep(self, node: Node, key: bytes, item: Item, moment: int) -> None:
        """Remember a result for calls with these very objects. `moment` is when its run began."""
        result = _WithheldResult(node, item, [*self._ages, *self._others], time.monotonic(), moment)
        self._results().add(key, result, len(item.content))

    def recall(self, node: Node, terms: Terms, place: Place) -> Hit | None:
        """Return the result that was withheld for these very objects, if it is still good."""
        results = self._results()
        found, made_of = results.get(place[0]), [*self._ages, *self._others]
        if found is None or found.node is not node or len(found.made_of) != len(made_of):
            return None
        moment, item = node.moment(), found.item
        if not all(map(_are_same, found.made_of, made_of)) or item.ttl_ms <= (time.monotonic() - found.made) * 1000:
            return None
        if node.invalidated_since(b"", b"", b"", found.moment, 0) and node.invalidated_since(
            *place, item.tags, found.moment, 0
        ):
            return None
        results[place[0]] = found._replace(moment=moment)       # the node forgets old invalidations
        try:
            return Hit((decode(item.value_type, item.content, terms.pickle), "local", 0, False))
        except Exception:       # then the function runs again
            return None


def _are_same(value: Any, other: Any) -> bool:
    return value is other or (type(value) is type(other) and type(value) in ATOMS and value == other)


def _names_of(terms: Terms, place: Place, tags: bytes) -> list[Place]:
    """Return the names that can invalidate a result: its key, channel, cache, function and tags."""
    key, channel = place
    marks = terms.names.prefix, b",".join(key.split(b":")[:2]), *filter(None, tags.split(b","))
    return [(key, b""), *([(channel, channel)] if channel else []), *((name, MARKS) for name in marks)]

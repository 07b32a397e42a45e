"""Finds out how old a call's arguments are, where the call's key does not cover their content.

If the arguments are outdated, the call's result is kept only for further calls with the same arguments.
"""

from __future__ import annotations

import functools
import sys
import time
import weakref
from collections.abc import Callable, Iterable
from typing import Any, cast

from ..._adapters.keys import behind
from ..._base.patches import failures
from ..._cache.isolation import own_invalidations
from ..._cache.terms import Terms
from ..._keys import seams
from ..._keys.key_values import ATOMS
from ..._native import Hit, Node
from ..._node.writes import Item, Place
from .. import libraries
from ..keys.arguments import Objects
from ..keys.classes import ADAPTERS, model_of
from ..keys.models import Model
from ..keys.versions import RELATED_MAX
from ..moments import first_moments, note_first
from . import requests, rows
from .ignored_arguments import search
from .withheld_results import Age, Result

GLANCE_VALUES_MAX = 32  # each miss searches at most this many values of an ignored argument for rows
IGNORED_VALUES_MAX = 10_000  # the limit of a second search, which is made only if the call was ever invalidated

_modules_seen = 0
_unwatched = requests.WATCHERS | {module: functools.partial(rows.watch, name) for module, name in ADAPTERS.items()}


def watch(node: Node) -> None:
    """Begin to record when rows are loaded and requests begin, because a cached function may need to know."""
    note_first(node)
    own_invalidations.is_needed = True
    for module in list(_unwatched):
        if module in sys.modules and (start := _unwatched.pop(module, None)):
            start()


def inputs_of(
    node: Node, objects: seams.Objects | None, ignored: list[object], session: object = None
) -> Inputs | None:
    """Return the ages of a call's arguments, or None if no argument is known to be older than the call.

    Call it in the caller's context, before the run. `objects` come from the arguments that are part of the key.
    `session` is the plain session that `session=` names."""
    global _modules_seen
    if _modules_seen != len(sys.modules) or weakref.ref(node) not in first_moments:
        _modules_seen = len(sys.modules)
        watch(node)  # the program may have imported a database library or framework since the last call
    found = Inputs(cast("Objects | None", objects), ignored, session)
    return found if found.need_check else None


def _sessions() -> libraries.SessionAdapter[Any] | None:
    """Return the adapter for SQLAlchemy's sessions, or None if the program has none."""
    adapter: Any = libraries.BY_NAME[libraries.SQLALCHEMY].ages
    return None if "sqlalchemy.sessions" in failures else adapter


class Inputs:
    # True once tables are watched. A result then depends on the table of each row among its arguments.
    needs_rows = False

    def __init__(self, objects: Objects | None, ignored: list[object], session: object = None) -> None:
        self.objects = objects
        self._request = requests.current()
        self._own = own_invalidations.mine.get()
        self._ages: dict[Age, str] = {}  # the age of each row and session, with the name of its class for the log
        self._rows: list[Any] = []  # the rows whose ages are in `_ages`
        self.loaded_rows: list[Any] = []  # with `needs_rows`, all rows that were loaded from the database
        self._others: list[Any] = []  # the other arguments, which count as loaded when the request began
        self._large: list[Any] = []  # the ignored arguments that were too large to search completely
        found = list(objects.declared) if objects else []
        for value in (behind(value, evaluates=False) for value in ignored if value is not None):
            if type(value) not in ATOMS:
                inside, is_whole = search(value, GLANCE_VALUES_MAX)
                found += [each for each in inside if each is not value]
                if not is_whole:
                    self._large.append(value)
            found.append(value)
        self._add(found)
        if session is not None and (sessions := _sessions()) and sessions.has_rows(session):
            self._ages[sessions.age_of(session) or Age(dict(first_moments))] = type(session).__name__
        self.need_check = bool(
            self._ages or self.loaded_rows or self._others or self._large or (objects and objects.needs_check)
        )

    def _add(self, values: list[object], *, is_late: bool = False) -> None:
        """Record the ages of these arguments.

        `is_late` means that only the second, deeper search has found them, so their classes may have gone unwatched."""
        if found := [value for value in values if model_of(type(value))]:
            self._add_rows(found, is_late=is_late)
        if self._request is not None:
            self._others += [value for value in values if not (model_of(type(value)) or self._add_session(value))]

    def _add_session(self, value: object) -> bool:
        """Record when a session began. Return False for any other value, and for a session whose start is unknown."""
        if type(value) in ATOMS or (sessions := _sessions()) is None or not sessions.is_session(value):
            return False
        session = sessions.behind(value, opens=False)
        if session is None or sessions.is_empty(session):
            return True
        if (age := sessions.age_of(session)) is not None:
            self._ages[age] = type(session).__name__
        return age is not None

    def _add_rows(self, found: list[object], *, is_late: bool) -> None:
        """Record when these rows were loaded, and also the related rows that they hold, which may be older."""
        given = len(found)
        seen = set(map(id, found))
        for at, row in enumerate(found):
            model: Any = model_of(type(row))
            if (age := self._age_of(row, model, is_given=at < given, is_late=is_late)) is not None:
                self._ages[age] = type(row).__name__
                self._rows.append(row)
            if self.needs_rows and model.state(row) is not None and not (model.is_new(row) or model.is_expired(row)):
                self.loaded_rows.append(row)
            if len(found) <= given + RELATED_MAX:
                related = {id(other): other for other in model.related(row)[:RELATED_MAX] if id(other) not in seen}
                seen.update(related)
                found += [other for other in related.values() if model_of(type(other))]

    def _age_of(self, row: object, model: Model, *, is_given: bool, is_late: bool) -> Age | None:
        """Return when a row was loaded, or None if it counts as up to date."""
        state = model.state(row)
        if state is None or model.is_expired(row):
            return None
        if (age := rows.age_of(state)) is not None:
            return age
        since = None
        if self._request is not None:
            since = self._request.age.since
        if is_given:
            if not model.is_new(row) and self._counts_as_old(row, is_late=is_late):
                since = dict(first_moments)
            rows.date(type(row))
        if since is None:
            return None
        made = Age(since)
        rows.ages[state] = made
        return made

    def _counts_as_old(self, row: object, *, is_late: bool) -> bool:
        """Return whether a saved row whose load was not recorded must count as loaded before recording began.

        Otherwise it counts as loaded when the request began."""
        number = rows.dated.get(type(row))
        request = self._request
        if request is None and (number is None or not hasattr(type(row), "__cache_key__")):
            return True
        is_newly_dated = number is None or (request is not None and number > request.number)
        return any(each.was_loaded_unseen(row, may_predate=is_late or is_newly_dated) for each in rows.adapters())

    def _finish_search(self, node: Node, place: Place, tags: bytes, load_id: int) -> None:
        """Search the large arguments for rows if the call was ever invalidated. Otherwise no row can be outdated."""
        if self._large and node.invalidated_since(*place, tags, first_moments.get(weakref.ref(node), 0), load_id):
            self._search_large()

    def _search_large(self) -> None:
        large, self._large = self._large, []
        self._add([found for value in large for found in search(value, IGNORED_VALUES_MAX)[0]], is_late=True)

    def oldest_moment(self, node: Node, *, is_thorough: bool = False) -> int | None:
        """Return when the oldest argument was loaded, or None if none is older than the call.

        Large arguments that have not been searched for rows yet are included only with `is_thorough`."""
        if is_thorough and self._large:
            self._search_large()
        ages: Iterable[Age]
        if self._request and self._others:
            ages = [*self._ages, self._request.age]
        else:
            ages = self._ages
        return min((age.since.get(weakref.ref(node), 0) for age in ages), default=None)

    def is_overtaken(self, node: Node, terms: Terms, place: Place, tags: bytes, load_id: int) -> bool:
        """Return whether somebody else has invalidated the call since its oldest argument was loaded."""
        self._finish_search(node, place, tags, load_id)
        since = self.oldest_moment(node)
        if since is None or not node.invalidated_since(*place, tags, since, load_id):
            return False
        # A row that lacks a value which the database computed at its save is outdated, even if the caller saved it.
        if any(map(rows.awaits_refresh, self._rows)):
            return True
        own = own_invalidations.mine.get() or self._own
        return own_invalidations.by_others(node, terms, since, own, place, tags, load_id)

    # -- withheld results ----------------------------------------------------------------------------

    def keep(self, node: Node, terms: Terms, place: Place, item: Item, load_id: int, moment: int) -> None:
        """Keep a result for further calls with the same outdated objects. `moment` is when its run began.

        The result is stored with the request if that began before the invalidation, and otherwise with the oldest row
        or session. It must not refer to that row, or the weak dictionary of ages would never free the row."""
        reference = weakref.ref(node)

        @functools.cache
        def is_outdated(since: int) -> bool:
            return node.invalidated_since(*place, item.tags, since, load_id)

        ages = sorted(
            (age for age in self._ages if is_outdated(age.since.get(reference, 0))),
            key=lambda age: age.since.get(reference, 0),
        )
        if self._request and self._others and is_outdated(self._request.age.since.get(reference, 0)):
            home = self._request.age
            others = self._others
            name = ""
            sessions = _sessions()
            if sessions and any(map(sessions.is_session, others)):
                # Record the ages of sessions from now on, so that a later session need not count as old as its request.
                sessions.watch_sessions()
        elif ages:
            home = ages[0]
            others = None
            name = self._ages[ages[0]]
        else:
            return
        home.add(place[0], Result(node, item, ages, others, time.monotonic(), moment))
        home.count_call(terms, name)

    def recall(self, node: Node, terms: Terms, place: Place, tags: Callable[[], bytes]) -> Hit | None:
        """Return the result that `keep` has kept for these same outdated objects, if it is still valid."""
        # Search the large arguments before the function runs. It may read an old row and then reload it, after which
        # the row would look current.
        if self._large:
            self._finish_search(node, place, tags(), 0)
        for home, name in [(self._request.age, ""), *self._ages.items()] if self._request else self._ages.items():
            found = home.results.get(place[0])
            if found and found.is_for(node, self._ages, self._others) and (hit := home.read(found, terms, place)):
                home.count_call(terms, name)
                return hit
        return None

"""Implements the seam `databases` of `_keys`: adds an ignored argument's database to the key (_keys/sources.py)."""

from __future__ import annotations

import contextvars
import operator
import weakref
from collections.abc import Callable
from typing import Any

from ..._base.interruptions import expected
from ..._keys.sources import ANY_SESSION, CLASSES_MAX, Addresser, Reader, Sources, Users, digest_of
from ..._native import collecting
from .attributes import may_hold
from .chosen_databases import Chooser, note_database
from .databases import addresser_of
from .holders import addresser_for, paths_in

# This holds the function name and the sessions of the last call that may return detached rows (../rows/homes.py).
last_given: contextvars.ContextVar[tuple[str, Users]] = contextvars.ContextVar("peerage.given", default=("", {}))


class DatabaseSources(Sources):
    """Finds the databases of an argument that is a session, connection or engine, or that holds one."""

    def __init__(self) -> None:
        super().__init__()
        self._seen: set[bytes] = set()  # the digests of the first two databases that were seen
        # This maps each class to the attribute paths at which its objects have held databases.
        self._paths: dict[type, set[str]] = {}

    def clear(self) -> None:
        super().clear()
        self._paths.clear()
        self.addressers.clear()

    def _entry_for(self, cls: type) -> bytes | Reader:
        if cls is object:
            return self._only_database
        if addresser := addresser_of(cls):
            return self._reader(cls, addresser)
        if may_hold(cls):
            return self._search_first
        return b""

    def users(self, value: object) -> Users:
        found: Users = {}
        for path in self._paths.get(type(value), ("",)):
            place = f"{self.parameter}.{path}" if path else self.parameter
            try:
                found[place] = weakref.ref(operator.attrgetter(path)(value) if path else value)
            except expected(Exception):  # the attribute is missing, or is not a session
                found[place] = type(None)
        return found

    def search(self, value: object) -> None:
        if type(value) in self._paths:
            self.has_changed |= self._add_paths(value)

    def _search_first(self, value: object) -> bytes:
        self._add_paths(value)
        return self.text(value)

    def _add_paths(self, holder: object) -> bool:
        """Put the databases that this object holds into the keys of its class. Return whether a path is new."""
        known = self._paths.get(type(holder))
        paths = paths_in(holder).union(known or ())
        if paths == known:
            return False
        self._paths[type(holder)] = paths
        self[type(holder)] = self._reader(type(holder), addresser_for(paths)) if paths else b""
        return True

    def _reader(self, cls: type, addresser: Addresser) -> Reader:
        self.addressers[cls] = addresser
        current_run = collecting.get
        texts = {"": b""}  # by address
        function_name = self.function_name
        is_user = cls not in self._paths and cls.__weakrefoffset__ != 0  # this saves a hit the call of `users`

        def read_database(value: object) -> bytes:
            if function_name:
                name, earlier = last_given.get()  # `earlier` has the sessions of the call's other parameters
                users: Users = {self.parameter: weakref.ref(value)} if is_user else self.users(value)
                last_given.set((function_name, earlier | users if name is function_name else users))
            try:
                address = addresser(value)
            except expected(Exception):  # the value is closed or unbound, or picks its database for each query
                return b""
            if current_run() is not None and address:
                note_database(current_run(), address, Chooser.INNER_KEY)
            try:
                return texts[address]
            except KeyError:
                text = self._text_of_database(address)
            if len(texts) < CLASSES_MAX:
                texts[address] = text
            return text

        return read_database

    def _text_of_database(self, address: str) -> bytes:
        text = digest_of(address)
        if len(self._seen) < 2:
            self._seen.add(text)
        return text

    def _only_database(self, value: object) -> bytes:
        """Return the text for an argument that was left out, if all calls of this process have had one database."""
        if value is ANY_SESSION and len(self._seen) == 1:
            return next(iter(self._seen))
        return b""


class SessionSources(DatabaseSources):
    """Finds the database of the session that `session=` names: a scoped session, or an attribute of the argument."""

    def __init__(self, find_session: Callable[[Any], object]) -> None:
        super().__init__()
        self._find_session = find_session

    def _entry_for(self, cls: type) -> bytes | Reader:
        return self._only_database if cls is object else self._reader(cls, self._address)

    def _address(self, holder: object) -> str:
        session = self._find_session(holder)
        cls: type = type(session)
        if (addresser := addresser_of(cls)) is None:
            raise TypeError("no session")
        return addresser(session)


class HolderSources(DatabaseSources):
    """Finds the databases that the `self` of a method holds. None stands for a `self` that was left out."""

    def _entry_for(self, cls: type) -> bytes | Reader:
        if cls is type(None):
            return lambda _: self._only_database(ANY_SESSION)
        return super()._entry_for(cls)


class Databases:
    of_argument = DatabaseSources
    of_self = HolderSources
    of_session = SessionSources

    def may_be_session(self, cls: type) -> bool:
        return not any(hasattr(cls, mark) for mark in ("_sa_class_manager", "__cache_key__"))

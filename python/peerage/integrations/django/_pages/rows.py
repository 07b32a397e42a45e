"""Makes a page with `tables=True` depend on the rows among its inputs, which were loaded before its view ran.

If an input's digest names a row, the page also varies on that row's version, as a function does with an argument. Any
other row, as behind a `__cache_key__`, may differ among the visitors who share the page. The page depends on that row's
tables instead.
"""

from __future__ import annotations

import hashlib
import itertools
from collections.abc import Iterable, Mapping
from types import ModuleType
from typing import Any

from django.conf import settings
from django.db.models import Model, QuerySet
from django.http import HttpRequest
from django.utils.functional import LazyObject
from django.views import View

from ...._adapters.django.settings import SKIP_TABLES
from ...._adapters.keys import behind
from ...._base.checks import table_names
from ...._base.interruptions import ignoring
from ...._databases.catalog.typed_names import matcher_of
from ...._databases.keys.classes import model_of
from ...._databases.keys.versions import Version
from ...._databases.tables import earlier_rows
from ...._keys.key_values import ATOMS
from ...._keys.variants import UNKNOWN
from ...._values.unwrapping import DICTS, attributes_of
from .digests import OPAQUE, UNREAD, is_lazy
from .input_names import GIVEN, ROWS

SEARCHED_MAX = 1000  # the most objects in one input that are searched for further rows
DEPTH = 4


class PageRows:
    """Holds the rows in the inputs of one request."""

    def __init__(self, skip_tables: tuple[str, ...]) -> None:
        self._skip_tables = skip_tables
        self._versions: dict[str, str | None] = {}
        self._found: dict[str, list[Any]] = {}
        self._covered: dict[str, set[int]] = {}  # the ids of the rows that each input's version covers

    def version(self, name: str, value: object) -> str | None:
        """Return a digest of the data in the rows that an input names, as they were at the first call."""
        if name not in self._versions:
            versions = {id(row): _version_of(row) for row in _named_rows(value) if not self._is_skipped(row)}
            known = {number: version for number, version in versions.items() if not version.startswith(UNKNOWN)}
            self._covered[name] = set(known)
            self._versions[name] = hashlib.sha256(b"".join(known.values())).hexdigest()[:32] if known else None
        return self._versions[name]

    def _is_skipped(self, row: Model) -> bool:
        of_site = table_names(SKIP_TABLES, getattr(settings, SKIP_TABLES, ()))
        skipped = matcher_of((*self._skip_tables, *of_site))
        return bool(skipped and skipped.match(row._meta.db_table.casefold()))

    def keep(self, inputs: Mapping[str, object]) -> None:
        """Note the rows of all inputs before the view runs, which may load more of them."""
        for name, value in inputs.items():
            if type(value) not in ATOMS and (rows := _all_rows(value)):
                self._found[name] = rows
                self.version(name, value)

    def follow(self, names_read: Iterable[str], varies: Mapping[str, str | None]) -> dict[str, str | None]:
        """Return the versions on which the page must vary too, and add the tables of all other rows to its run."""
        versions = {}
        covered: set[int] = set()
        used = self._found.keys() & {GIVEN, *names_read, *varies}
        for name in used:
            if self._versions[name] and (name == GIVEN or varies.get(name) not in (None, OPAQUE, UNREAD)):
                versions[ROWS + name] = self._versions[name]
                covered |= self._covered[name]
        if others := [row for name in used for row in self._found[name] if id(row) not in covered]:
            earlier_rows.follow(others)
        return versions


def _version_of(row: Model) -> bytes:
    model: Any = model_of(type(row))
    return Version(row, model, ()).digest()


def _named_rows(value: Any, depth: int = DEPTH) -> list[Model]:
    """Return the rows that digests.py writes by their primary keys."""
    value = behind(value, evaluates=False)
    cls: type = type(value)
    if issubclass(cls, Model):
        return [value]
    if not depth or not (cls in DICTS or cls in (list, tuple)):
        return []
    return [row for part in _parts_of(value) if type(part) not in ATOMS for row in _named_rows(part, depth - 1)]


def _all_rows(value: object) -> list[Any]:
    rows = []
    level = [value]
    for _ in range(DEPTH + 1):
        level = [behind(each, evaluates=False) for each in level if type(each) not in ATOMS]
        rows += [each for each in level if model_of(type(each))]
        parts = (part for each in level if not model_of(type(each)) for part in _parts_of(each))
        level = list(itertools.islice(parts, SEARCHED_MAX))
    return rows


def _parts_of(holder: Any) -> list[object]:
    """Return what an object holds. Skip requests and views, because reads through them are separate inputs."""
    cls: Any = type(holder)
    if issubclass(cls, dict):
        return list(dict.values(holder))
    for container in list, tuple, set, frozenset:
        if issubclass(cls, container):
            return list(container.__iter__(holder))
    if issubclass(cls, QuerySet):
        return list(holder._result_cache or ())
    if issubclass(cls, LazyObject):
        return [vars(holder).get("_wrapped")]
    if not (is_lazy(cls) or callable(holder) or issubclass(cls, (HttpRequest, View, ModuleType))):
        with ignoring(Exception):
            held = attributes_of(holder)
            if "parser_context" not in held:  # only REST framework's request has this attribute
                return list(held.values())
    return []

"""Resolves the table names that a user gives for an invalidation. A command has no catalog, and asks the workers."""

from __future__ import annotations

import contextlib
import functools
import json
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ..._base import checks, greenlets
from ..._native import Error
from ..._node.node import Node
from ..catalog import typed_names
from ..catalog.refresh import catalogs_of, databases_of
from ..catalog.touched_tables import ALL, HIDDEN, Catalog
from ..sql.names import names_for
from .invalidation import sites

QUESTION = "table"
QUESTION_BYTES_MAX = 1000


class Named(NamedTuple):
    """Holds the tables that a list of user-typed names stands for."""

    tables: frozenset[str]  # it is ALL if a name is unknown, because any table may have been meant
    unknown: list[str]  # the unknown names, each with the closest known name
    is_checked: bool = True  # false if no process has read a catalog

    @property
    def warning(self) -> str:
        return f"no known table or view is named {', '.join(self.unknown)}, so all tables are invalidated"


class _Answer(NamedTuple):
    tables: list[str]
    nearest: str | None


def find(node: Node, tables: Iterable[str]) -> Named:
    """Look names up in this process's catalogs, or else in those of the workers. Raise ValueError for a pattern."""
    given = checks.table_names("tables", tables)
    if patterns := [name for name in given if not set(name).isdisjoint("*?[")]:
        raise ValueError(
            f"invalidate_tables takes names, and no pattern such as {checks.shown(patterns[0])}; "
            "name each table, or none to invalidate all"
        )
    found = {HIDDEN}
    unknown = []
    is_checked = True
    own = [
        reading.catalog
        for site in list(sites.values())
        for database in databases_of(site)
        if (reading := database.current()) is not None
    ]
    for batch in _batches(given):
        answers = [_look_up(batch, own)] if own else []
        # One catalog that knows all names is enough, so only an unknown name waits for a stalled worker.
        for one_is_enough in True, False:
            if any(all(each.tables for each in answer) for answer in answers):
                break
            told = [
                each
                for asker in list(sites) or [node]
                for each in _ask_workers(asker, batch, one_is_enough=one_is_enough)
            ]
            if not told:
                break
            answers += told
        is_checked &= bool(answers)
        for name, *said in zip(batch, *answers, strict=True):
            found.update(names_for(name), *(each.tables for each in said))
            if said and not any(each.tables for each in said):
                unknown.append(typed_names.with_suggestion(name, max(each.nearest or "" for each in said)))
    return Named(frozenset(found if given and not unknown else {ALL}), unknown, is_checked)


def _batches(names: Sequence[str]) -> list[Sequence[str]]:
    """Split names into lists that each fit into a request."""
    if len(names) <= 1 or len(json.dumps(names)) < QUESTION_BYTES_MAX:
        return [names] if names else []
    return _batches(names[::2]) + _batches(names[1::2])


def _look_up(names: Iterable[str], catalogs: Sequence[Catalog]) -> list[_Answer]:
    found = {name: sorted(typed_names.meaning_of(name, catalogs).tables) for name in names}
    return [
        _Answer(tables, None if tables else typed_names.nearest_table(name, catalogs)) for name, tables in found.items()
    ]


def _ask_workers(node: Node, names: Sequence[str], *, one_is_enough: bool) -> list[list[_Answer]]:
    """Return the answers of the other workers that have read a catalog. It blocks for up to PEER_TIMEOUT."""
    listed = json.dumps(names)
    if len(listed) >= QUESTION_BYTES_MAX:  # no table has such a long name
        return [[_Answer([], None)]]
    with contextlib.suppress(Error):
        if node.enabled:
            node.ready()
            _, *others = greenlets.run_blocking(
                functools.partial(node.native.inquire, f"{QUESTION} {listed}", b"", True, one_is_enough)
            )
            return [[_Answer(*each) for each in json.loads(said)] for _, said in others if said]
    return []


def answer(node: Node, names: str) -> bytes | None:
    """Answer another process's request to resolve table names. Return None if no catalog has been read here."""
    catalogs = catalogs_of(sites[node]) if node in sites else []
    if not catalogs:
        return None
    return json.dumps(_look_up(json.loads(names), catalogs)).encode()

"""Asks the database which values the joined columns of a query have, in one statement for all its ties.

The statement has one step for each cut that others are tied to. A step reads the rows of its cut, whose values are a
parameter or come from an earlier step. It does the application no harm:

    - A step reads at most ROWS_MAX + 1 rows, by an index or from a small table.
    - Under SERIALIZABLE, it reads nothing, because a wider read could make another transaction fail.
    - In a transaction, it has a savepoint, so the transaction outlives its failure.
    - It uses a cursor of the driver, so the ORM's events and counts of queries don't see it.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Hashable, Iterator, Sequence
from typing import Any

from ..._interruptions import expected
from ..._warnings import warn_once
from ..catalog.facts import read_with
from ..drivers import Driver, LostConnection
from . import reasons
from .cuts import Cut, Joined
from .keys import READ_VALUES_MAX
from .returning import NOT_SERIALIZABLE

ROWS_MAX = READ_VALUES_MAX
SMALL_BYTES = 256 << 10  # a table of this size holds fewer than ROWS_MAX rows, so a step may scan it
PAUSE_S = 60.0
PAUSES_MAX = 10_000

PLACEHOLDERS = {"numeric_dollar": "${}", "format": "%s", "pyformat": "%s"}  # by the driver's paramstyle


def _chain(values: frozenset[str] | Joined) -> Iterator[Joined]:
    """Yield all that must be looked up to know these values, in that order."""
    if isinstance(values, Joined):
        yield from _chain(values.source.values)
        yield values


class Pauses:
    """Remembers the useless steps of one database's lookups for PAUSE_S, so that each miss does not repeat them."""

    def __init__(self) -> None:
        self._paused: dict[int, tuple[float, str]] = {}  # until when and why, by a hash of the step

    def reason_for(self, joined: Joined) -> str:
        """Return why these values are not looked up for now, or "" if they may be."""
        if self._paused:
            for step, *_ in _chain(joined):
                for key in _hash_of_rows(step), _hash_of_column(step):
                    until, reason = self._paused.get(key, (0.0, ""))
                    if until > time.monotonic():
                        return reason
        return ""

    def add(self, step: Cut, reason: str, *, for_all_values: bool = False) -> str:
        """Pause a step, and return the reason."""
        if len(self._paused) >= PAUSES_MAX:
            self._paused = {}
        if for_all_values:
            key = _hash_of_column(step)
        else:
            key = _hash_of_rows(step)
        self._paused[key] = time.monotonic() + PAUSE_S, reason
        return reason


def _hash_of_column(cut: Cut) -> int:
    return hash((cut.spelling, cut.column, cut.is_indexed))


def _hash_of_rows(cut: Cut) -> int:
    values = cut.values
    origin: Hashable
    if isinstance(values, Joined):
        origin = _hash_of_rows(values.source), values.column
    else:
        origin = values
    return hash((_hash_of_column(cut), origin))


class Lookup:
    """Holds the statement that finds the values of some joined columns."""

    def __init__(self, wanted: Collection[Joined], pauses: Pauses) -> None:
        self._wanted = list(dict.fromkeys(wanted))
        self._pauses = pauses
        self._columns = list(dict.fromkeys(each for joined in wanted for each in _chain(joined)))
        self._steps = list(dict.fromkeys(each.source for each in self._columns))

    def send(self, driver: Driver, placeholder: str) -> dict[Joined, frozenset[str] | str]:
        """Return the values of each wanted column, or the reason why they are unknown. May raise LostConnection."""
        text, parameters = self._statement(placeholder)
        try:
            rows = read_with(lambda rows: rows(text, *parameters), driver, is_in_transaction=bool(driver.is_inside()))
        except expected() as error:
            if driver.is_lost(error):
                raise LostConnection(error) from None
            warn_once(f"A joined table counts whole, because the lookup of its keys raised {type(error).__name__}")
            return {each: self._pauses.add(each.source, reasons.LOOKUP_FAILED) for each in self._wanted}
        if rows:
            return self._values_in(rows[0])
        return dict.fromkeys(self._wanted, reasons.SERIALIZABLE)

    def _statement(self, placeholder: str) -> tuple[str, list[str]]:
        """Return the SQL and its parameters. Its row has each step's count, and then each wanted column's values."""
        steps = []
        parameters = []
        for number, step in enumerate(self._steps):
            if isinstance(step.values, Joined):
                values = f"peerage_values_{self._columns.index(step.values)}"
                guards = [f"peerage_count_{self._steps.index(step.values.source)} <= {ROWS_MAX}"]
            else:
                parameters.append("{" + ",".join(step.values) + "}")
                kind = _type_of(is_uuid=step.table.keys[step.column].is_uuid)
                values = f"CAST({placeholder.format(len(parameters))} AS text)::{kind}[]"
                guards = []
            steps.append(self._step(number, values, guards))
        outputs = [f"peerage_count_{number}" for number in range(len(steps))]
        outputs += [
            f"array_to_string(peerage_values_{at}, ' ') AS peerage_values_{at}"
            for at in map(self._columns.index, self._wanted)
        ]
        return f"SELECT {', '.join(outputs)} FROM {', '.join(steps)} WHERE {NOT_SERIALIZABLE}", parameters

    def _step(self, number: int, values: str, guards: list[str]) -> str:
        """Return a step as a part of the FROM. Its count is NULL if the table has no index and is not small."""
        step = self._steps[number]
        columns = {at: each for at, each in enumerate(self._columns) if each.source is step}
        if step.is_indexed:
            # Given an order and a limit that it can't foresee, the planner takes the index, however common a value is.
            before = ""
            count = "count(*)"
            search = f'= ANY ({values}) ORDER BY "{step.column}" LIMIT (SELECT {ROWS_MAX + 1})'
        else:
            is_small = f"peerage_small_{number}"
            name = step.spelling.replace("\\", "\\\\").replace("'", "''")
            before = f"(SELECT pg_relation_size(E'{name}') <= {SMALL_BYTES} AS {is_small}) size_{number}, "
            count = f"CASE WHEN {is_small} THEN count(*) END"
            guards = [*guards, is_small]
            search = f"IN (SELECT unnest({values}))"
        where = " AND ".join([*guards, f'"{step.column}" {search}'])
        selected = ", ".join(
            f'"{each.column}"::{_type_of(is_uuid=each.is_uuid)} AS peerage_{at}' for at, each in columns.items()
        )
        arrays = ", ".join(f"array_agg(peerage_{at}) AS peerage_values_{at}" for at in columns)
        return (
            f"{before}LATERAL (SELECT {count} AS peerage_count_{number}, {arrays} "
            f"FROM (SELECT {selected} FROM {step.spelling} WHERE {where}) found) step_{number}"
        )

    def _values_in(self, row: Sequence[Any]) -> dict[Joined, frozenset[str] | str]:
        useless = {}
        for step, count in zip(self._steps, row, strict=False):
            if count is None:
                reason = reasons.NO_INDEX.format(f"{step.table.name}.{step.column}")
                useless[step] = self._pauses.add(step, reason, for_all_values=True)
            elif int(count) > ROWS_MAX:
                useless[step] = self._pauses.add(step, reasons.TOO_MANY_JOINED.format(step.table.name))
        found: dict[Joined, frozenset[str] | str] = {}
        for joined, listed in zip(self._wanted, row[len(self._steps) :], strict=True):
            reason = next((useless[each.source] for each in _chain(joined) if each.source in useless), "")
            text = listed or ""
            found[joined] = reason or frozenset((text.replace("-", "") if joined.is_uuid else text).split())
        return found


def _type_of(*, is_uuid: bool) -> str:
    return "uuid" if is_uuid else "int8"

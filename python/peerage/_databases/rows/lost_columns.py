"""Distinguishes a column that a row has lost from a column that the row's query has not selected.

A row loses a column by `Session.expire`, or when a flush leaves the column's value to the server. Callers expect to
read such a column, but on the detached row of a hit that read would raise. SQLAlchemy lists both kinds of column as
expired, so a patch notes each loss.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import Any

from ..._base.patches import install

# The name of the flag in the `__dict__` of a row's state. It is never stored, because a state pickles only SQLAlchemy's
# own entries.
KEY = "_peerage_has_lost"


@functools.cache
def watch() -> int | None:
    """Install the patch that notes losses, and return a query id that is lower than those of all later queries.

    Return None if the patch fails.
    """
    number = None
    with install("sqlalchemy.expiry") as patch:
        from sqlalchemy.orm import InstanceState, loading

        patch.wrap(InstanceState, "_expire_attributes", _noting)
        number = int(loading._new_runid())  # type: ignore[attr-defined, unused-ignore]
    return number


def _noting(expire: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(expire)
    def expire_attributes(state: Any, *args: Any, **kwargs: Any) -> None:
        setattr(state, KEY, True)
        expire(state, *args, **kwargs)

    return expire_attributes


def lacking_columns(state: Any) -> list[str]:
    """Return the names of the columns that a row lacks.

    Deferred columns and the columns of subclasses don't count, because a query need not load them.
    """
    lacking = state.expired_attributes.difference(state.dict)
    columns: Iterable[Any] = ()
    if lacking:
        columns = state.mapper.base_mapper.column_attrs
    return [column.key for column in columns if column.key in lacking and not column.deferred]


def has_lost_column(state: Any) -> bool:
    """Return whether a row may have lost a column: it lacks one, and its query may have selected that column."""
    if not lacking_columns(state):
        return False
    first = watch()
    query = state.runid
    return first is None or type(query) is not int or query < first or KEY in vars(state)

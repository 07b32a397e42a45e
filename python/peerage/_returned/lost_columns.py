"""Tells a column that a row has lost from one that its query has not selected.

A row loses a column by `Session.expire`, or when a flush leaves its value to the server. Callers expect to read such a
column, which would raise on a detached hit. SQLAlchemy lists both kinds as expired, so a patch notes each loss.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from .._patches import install

KEY = "_peerage_has_lost"       # in the state's `__dict__`, of which pickle takes only SQLAlchemy's own entries


@functools.cache
def watch() -> int | None:
    """Note losses from now on. Return the number after which SQLAlchemy counts later queries, or None if it fails."""
    number = None
    with install("sqlalchemy.expiry") as patch:
        from sqlalchemy.orm import InstanceState, loading

        patch.wrap(InstanceState, "_expire_attributes", _noting)
        number = int(loading._new_runid())      # type: ignore[attr-defined, unused-ignore]
    return number


def _noting(expire: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(expire)
    def expire_attributes(state: Any, *args: Any, **kwargs: Any) -> None:
        setattr(state, KEY, True)
        expire(state, *args, **kwargs)

    return expire_attributes


def has_lost_column(state: Any) -> bool:
    """Return whether a row lacks a column, unless it is certain that its query has not selected that one.

    No query is expected to load a deferred column, or that of a subclass."""
    lacking = state.expired_attributes.difference(state.dict)
    if not lacking or not any(
            column.key in lacking and not column.deferred for column in state.mapper.base_mapper.column_attrs):
        return False
    first, query = watch(), state.runid
    return first is None or type(query) is not int or query < first or KEY in vars(state)

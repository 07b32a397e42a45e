"""Describes the options of a SQLAlchemy query that affect what its rows load later.

A row keeps the options of its query, such as `with_loader_criteria` or `lazyload(Blog.posts.and_(...))`, and applies
them to each relationship that it loads. A key represents a filter by its SQL and parameters.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from typing import Any

from sqlalchemy.orm.interfaces import UserDefinedOption
from sqlalchemy.orm.util import LoaderCriteriaOption

from ..._base.bounded import BoundedDict
from ..._base.interruptions import expected
from ..._keys.variants import UncachedError

NO_LOAD = ("lazy", "noload")  # the strategy that leaves a relationship empty
COMPILED_MAX = 1024

# This maps SQLAlchemy's cache key, which covers all of a filter but its parameters, to the compiled filter.
_compiled: dict[Any, list[Any]] = BoundedDict(COMPILED_MAX)


def steering(state: Any) -> list[Any]:
    """Return the objects that steer the later loads of a row. `described` converts each to plain values."""
    found = []
    for option in state.load_options:
        if isinstance(option, (LoaderCriteriaOption, UserDefinedOption)):
            found.append(option)
        elif steps := getattr(option, "context", None):
            found += filter(_steers, steps.values() if isinstance(steps, dict) else steps)
        else:  # in SQLAlchemy 1.4
            found += filter(_steers, getattr(option, "_to_bind", ()))
    # The loader of a lazy relationship has this query's parameters, while an option may have an earlier query's.
    loaders = state.callables.values() if state.callables else ()
    return found + [loader for loader in loaders if getattr(loader, "extra_criteria", None) is not None]


def _steers(step: Any) -> bool:
    return bool(getattr(step, "_extra_criteria", None)) or NO_LOAD in (getattr(step, "strategy", None) or ())


def described(part: Any) -> Any:
    """Return plain values for an object that `steering` has found."""
    if isinstance(part, UserDefinedOption):
        return [type(part), getattr(part, "payload", None)]
    if isinstance(part, LoaderCriteriaOption):
        return [part.include_aliases, _filter(part, lambda: _conditions_of(part))]
    if hasattr(part, "extra_criteria"):
        place = [part.key]
        conditions = part.extra_criteria
        if not isinstance(conditions, tuple):
            conditions = [conditions]
    else:
        place = [*map(_name_of, getattr(part.path, "path", part.path)), part.strategy]
        conditions = part._extra_criteria
    return [place, [_filter(each, lambda each=each: {"": each}) for each in conditions]]  # type: ignore[misc]


def _name_of(step: Any) -> str:
    """Return the name of a class or relationship in a path. An alias's own name would contain a memory address."""
    if isinstance(step, str):
        return step
    name: str = getattr(step, "key", None) or step.class_.__qualname__
    return name


def _conditions_of(option: Any) -> dict[str, Any]:
    """Return the condition that `with_loader_criteria` puts on each class."""
    found = {}
    for mapper in option._all_mappers():
        condition = option.where_criteria
        with contextlib.suppress(AttributeError):  # a lambda for a mixin may not fit each of its classes
            if option.deferred_where_criteria:
                found[mapper.class_.__qualname__] = condition._resolve_with_args(mapper.entity)
            else:
                found[mapper.class_.__qualname__] = condition
    return found


def _filter(part: Any, conditions: Callable[[], dict[str, Any]]) -> list[Any]:
    """Return the SQL and the parameters of an option or an expression. Each kind of filter is compiled only once."""
    key = part._generate_cache_key()
    if key is None:  # the filter has a construct that SQLAlchemy can't cache either
        return _compile(conditions(), set())
    if (compiled := _compiled.get(key.key)) is None:
        compiled = _compile(conditions(), {parameter.key for parameter in key.bindparams})
        _compiled[key.key] = compiled
    return [compiled, [parameter.effective_value for parameter in key.bindparams]]


def _compile(conditions: dict[str, Any], variable: set[str]) -> list[Any]:
    """Return the SQL of each condition, with the values of its parameters other than the `variable` ones."""
    found: list[Any] = []
    for name in sorted(conditions):
        try:
            sql = conditions[name].compile()
        except expected(Exception):  # a custom construct may compile only for the application's own dialect
            raise UncachedError("a filter that can't be compiled") from None
        found += name, str(sql), [each.effective_value for each in sql.bind_names if each.key not in variable]
    return found

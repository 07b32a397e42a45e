"""Finds the conditions of a WHERE that compare one column with given values, for rule 13 of slices/__init__.py."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator
from typing import Any

from django.core.exceptions import EmptyResultSet, FullResultSet
from django.db.models.expressions import Col
from django.db.models.lookups import In, Lookup, YearLookup

from ..slices.occurrences import COMPARED_MAX, Comparison

_PLAIN = re.compile(r'(NOT )?(?:"?\w+"?\.)+("\w+")( (?:=|[<>]=?) %s| BETWEEN %s AND %s| IN \(%s(?:, %s)*\)|)')


def comparisons_of(compiler: Any, conjuncts: Iterable[Any], alias: str) -> Iterator[Comparison]:
    for each in conjuncts:
        if _compares_column_of(each, alias):
            with contextlib.suppress(EmptyResultSet, FullResultSet):
                text, values = compiler.compile(each)
                if found := _PLAIN.fullmatch(text):
                    yield Comparison("".join(found.groups("")).replace("%s", "{}"), values)


def _compares_column_of(condition: Any, alias: str) -> bool:
    if not isinstance(condition, Lookup) or not type(condition).__module__.startswith("django."):
        return False
    if not condition.rhs_is_direct_value() or (isinstance(condition, In) and len(condition.rhs) > COMPARED_MAX):
        return False
    column = condition.lhs
    if isinstance(condition, YearLookup):  # Django turns a year into a range of the column
        column = column.lhs
    return type(column) is Col and column.alias == alias

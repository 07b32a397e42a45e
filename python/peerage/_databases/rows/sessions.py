"""Checks the option `session=`, and finds the session of each call. The rows of a hit join that session."""

from __future__ import annotations

import functools
import inspect
from typing import Any

from ..._base import checks
from ..._base.signatures import POSITIONAL
from ..._base.suggestions import advice
from ..._cache import seams
from ..._cache.loading.work import Work
from ..._cache.terms import Terms
from ..._keys.call_keys import Signature
from ..._native import READING_READONLY, Node
from ..other_databases import tag_result
from ..plugin import load


def _check_terms(terms: Terms, called: str) -> None:
    """Raise ValueError unless each caller can get rows of its own under these terms."""
    if not terms.pickle:
        raise ValueError(f"{called}: session= needs pickle=True, because rows are stored as pickles; add it")
    if terms.reading & READING_READONLY:
        raise ValueError(f"{called}: session= gives each caller rows of its own, so pass readonly=False")


class SessionOption:
    def __init__(self, named: Any, signature: Signature, terms: Terms, *, at_owner: bool) -> None:
        self._named = named
        self._called = terms.function_name
        _check_terms(terms, self._called)
        self._visit_class = load().watch_sessions()
        if at_owner:
            raise ValueError(f"{self._called}: the caller's session is not at the owner; leave at_owner= out")
        if not isinstance(named, str):
            if not self._visit_class.is_session(named):
                raise TypeError(
                    f"{self._called}: session= takes the name of a parameter, such as 'db' or 'self.db', "
                    f"or a scoped session, not {checks.kind(named)}"
                )
            return
        self._name, *self._path = named.split(".")
        found = {
            each.name: each for each in signature.parameters if each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
        }
        if self._name not in found:
            raise ValueError(
                f"{self._called}: session= names {checks.shown(self._name)}, which is no parameter"
                f"{advice(self._name, found, 'its parameters')}"
            )
        self._parameter = found[self._name]
        self._at = None
        if self._parameter.kind in POSITIONAL:
            self._at = signature.parameter_names.index(self._name)

    def visit(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> seams.Visit:
        if not isinstance(self._named, str):
            return self._visit_class(self._named, self._called)
        is_positional = self._at is not None and self._at < len(args)
        if is_positional:
            given = args[self._at or 0]
        else:
            given = kwargs.get(self._name, self._parameter.default)
        if given is inspect.Parameter.empty:
            raise TypeError(f"{self._called}: missing a required argument: {self._name!r}")
        try:
            return self._visit_class(functools.reduce(getattr, self._path, given), self._called)
        except AttributeError as error:
            raise TypeError(f"{self._called}: session= names {self._named}, but {checks.line(str(error))}") from error


def visit_of_loader(node: Node, work: Work, given: object) -> seams.Visit:
    _check_terms(work.terms, "get_or_load()")
    visit_class = load().watch_sessions()
    seams.databases.current.expect_objects(node)
    visit = visit_class(given, "get_or_load()")
    tag_result(work, visit.session)
    work.inputs = seams.databases.current.inputs_of(node, None, [], visit.session)
    return visit

"""Reads from a wrapper's source which arguments it passes with values that don't come from its caller.

A literal such as `language="cs"` is the same for all callers, and so does not count.
"""

from __future__ import annotations

import ast
import builtins
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import NamedTuple

ANY = "*"  # stands for names that the source does not spell out; "*name" says which variable holds them

Pair = tuple[ast.expr | None, ast.expr]  # a keyword and its value, or None and a mapping of unknown keywords


class Added(NamedTuple):
    """The arguments that a wrapper may add to a call."""

    names: frozenset[str] = frozenset()
    leading: frozenset[int] = frozenset()  # the positions of the added arguments in front of `*args`
    # The positions of those behind `*args`, not counting the caller's positional arguments.
    trailing: frozenset[int] = frozenset()


def added_by(wrapper: ast.FunctionDef | ast.AsyncFunctionDef, calls: list[ast.Call], *, is_method: bool) -> Added:
    """Return what the wrapper may add to these calls of the function that it wraps."""
    source = _Source(wrapper)
    if is_method:  # what the decorator holds does not come from the caller
        source.parameters -= {first.arg for first in (*wrapper.args.posonlyargs, *wrapper.args.args)[:1]}
    leading: set[int] = set()
    trailing: set[int] = set()
    for call in calls:
        is_behind, own = False, 0
        for at, value in enumerate(call.args):
            if isinstance(value, ast.Starred) and not is_behind:
                is_behind, own = True, own + 1
            elif not source.origins_of(value) <= source.parameters:
                (trailing if is_behind else leading).add(at - own if is_behind else at)
            elif isinstance(value, ast.Name) and value.id in source.parameters:
                own += 1
    return Added(_names_in(wrapper, source, calls), frozenset(leading), frozenset(trailing))


def _names_in(
    wrapper: ast.FunctionDef | ast.AsyncFunctionDef, source: _Source, calls: list[ast.Call]
) -> frozenset[str]:
    pairs = [pair for call in calls for pair in source.keywords_of(call)]
    for parameter in (*wrapper.args.posonlyargs, *wrapper.args.args, *wrapper.args.kwonlyargs):
        pairs += [(ast.Constant(parameter.arg), value) for value in source.assigned[parameter.arg]]
    names = set()
    for keyword, value in pairs:
        if source.origins_of(value) <= source.parameters:
            continue
        if isinstance(keyword, ast.Constant):
            names.add(str(keyword.value))
        elif source.parameters.isdisjoint(source.origins_of(keyword or value)):
            names.add(ANY + (keyword.id if isinstance(keyword, ast.Name) else ""))
    return frozenset(names)


class _Source:
    """Knows what a wrapper assigns to each of its variables."""

    def __init__(self, wrapper: ast.FunctionDef | ast.AsyncFunctionDef) -> None:
        self._nodes = list(ast.walk(wrapper))
        self._searched: set[str] = set()
        self.parameters = {node.arg for node in ast.walk(wrapper.args) if isinstance(node, ast.arg)}
        self.assigned: dict[str, list[ast.expr]] = defaultdict(list)
        for target, value in _assignments(self._nodes):
            for node in ast.walk(target):
                if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                    self.assigned[node.id].append(value)

    def origins_of(self, value: ast.expr) -> set[str]:
        """Return the parameters and outer variables from which a value is computed, without the builtins."""
        names: set[str] = set()
        pending = [value]
        while pending:
            found = {node.id for node in ast.walk(pending.pop()) if isinstance(node, ast.Name)} - names
            names |= found
            pending += [each for name in found for each in self.assigned[name]]
        return {
            name for name in names if name in self.parameters or not (self.assigned[name] or name in vars(builtins))
        }

    def keywords_of(self, call: ast.Call) -> Iterator[Pair]:
        for keyword in call.keywords:
            if keyword.arg is None:
                yield from self._entries_of(keyword.value)
            else:
                yield ast.Constant(keyword.arg), keyword.value

    def _entries_of(self, mapping: ast.expr) -> Iterator[Pair]:
        match mapping:
            case ast.Name(id=name):
                yield from self._stored_in(name)
            case ast.Dict(keys=keys, values=values):
                for key, value in zip(keys, values, strict=True):
                    yield from self._entries_of(value) if key is None else [(key, value)]
            case ast.BinOp(left=left, right=right) | ast.IfExp(body=left, orelse=right):
                yield from self._entries_of(left)
                yield from self._entries_of(right)
            case ast.Call(func=ast.Name(id="dict")):
                yield from self._merged_by(mapping)
            case ast.Attribute(value=bound, attr="kwargs"):  # of `inspect.BoundArguments`
                yield from self._stored_in(f"{ast.unparse(bound)}.arguments")
                yield None, mapping
            case _:
                yield None, mapping

    def _merged_by(self, call: ast.Call) -> Iterator[Pair]:
        """Yield the entries of a call of `dict` or `update`."""
        for argument in call.args:
            yield from self._entries_of(argument)
        yield from self.keywords_of(call)

    def _stored_in(self, variable: str) -> Iterator[Pair]:
        """Yield the entries that the wrapper puts into the dict in this variable."""
        if variable in self._searched:
            return
        self._searched.add(variable)
        for value in self.assigned[variable]:
            yield from self._entries_of(value)
        for target, value in _assignments(self._nodes):
            if isinstance(target, ast.Subscript) and ast.unparse(target.value) == variable:
                yield target.slice, value
        for call in (node for node in self._nodes if isinstance(node, ast.Call)):
            called = ast.unparse(call.func)
            if called == f"{variable}.update":
                yield from self._merged_by(call)
            elif called == f"{variable}.setdefault" and len(call.args) == 2:
                yield call.args[0], call.args[1]


def _assignments(nodes: Iterable[ast.AST]) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Yield the target and the value of each assignment, loop and `with` among these nodes."""
    for node in nodes:
        if isinstance(node, ast.Assign):
            yield from ((target, node.value) for target in node.targets)
        elif isinstance(node, ast.AugAssign | ast.AnnAssign | ast.NamedExpr) and node.value:
            yield node.target, node.value
        elif isinstance(node, ast.For | ast.AsyncFor | ast.comprehension):
            yield node.target, node.iter
        elif isinstance(node, ast.withitem) and node.optional_vars:
            yield node.optional_vars, node.context_expr

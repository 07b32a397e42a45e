"""Reads from a function's source which values it returns, apart from constants, or which keys its dict has.

A *path* is the words of a plain lookup: `g.user.id` and `g.get("user")["id"]` both have ("g", "user", "id").
"""

from __future__ import annotations

import ast
import functools
import linecache
from collections.abc import Iterable, Iterator
from types import CodeType

from ..._base.interruptions import expected

Path = tuple[str, ...]
Place = tuple[int, ...]  # the indexes that lead to a part of a result
CHOICE: Path = ()  # stands where the function returns one of several values
COMPUTED: Path = ("",)
IN = " in"  # ends the path of a test such as `"user" in session`


@functools.lru_cache(maxsize=256)
def paths_of(code: CodeType, filename: str) -> frozenset[tuple[Place, Path]]:
    """Return the place and the path of each part of a function's result. Without a source, return an empty set.

    Code objects of two files can be equal, so the name of the file is an argument.
    """
    if (function := _source_of(code, filename)) is None:
        return frozenset()
    return frozenset(_Reader(list(ast.walk(function))).one_of(_results_of(function), ()))


@functools.lru_cache(maxsize=256)
def has_fixed_keys(code: CodeType, filename: str) -> bool:
    """Return whether a function's source shows that it gives every caller a dict with the same keys."""
    function = _source_of(code, filename)
    found = set(map(_keys_of, _results_of(function))) if function else set()
    return len(found) == 1 and None not in found


def _keys_of(result: ast.expr) -> frozenset[object] | None:
    """Return the keys of a dict that spells all of them out, or else None."""
    keys: list[object] = [None]
    match result:
        case ast.Dict():
            keys = [key.value if isinstance(key, ast.Constant) else None for key in result.keys]
        case ast.Call(func=ast.Name(id="dict"), args=[]):
            keys = [keyword.arg for keyword in result.keywords]
    return None if None in keys else frozenset(keys)


def _source_of(code: CodeType, filename: str) -> ast.Lambda | ast.FunctionDef | None:
    try:
        tree = ast.parse("".join(linecache.getlines(filename)))
    except expected(SyntaxError, ValueError):
        return None
    found = [node for node in ast.walk(tree) if isinstance(node, ast.Lambda | ast.FunctionDef) and _has(node, code)]
    return found[0] if len(found) == 1 else None


def _results_of(function: ast.Lambda | ast.FunctionDef) -> list[ast.expr]:
    if isinstance(function, ast.Lambda):
        return [function.body]
    return [node.value for node in ast.walk(function) if isinstance(node, ast.Return) and node.value]


def _has(node: ast.Lambda | ast.FunctionDef, code: CodeType) -> bool:
    """Return whether this syntax node is the source of the code object. One line may have several lambdas."""
    if isinstance(node, ast.FunctionDef):
        first = node.decorator_list[0] if node.decorator_list else node
        return (node.name, first.lineno) == (code.co_name, code.co_firstlineno)
    if ("<lambda>", node.lineno) != (code.co_name, code.co_firstlineno):
        return False
    if hasattr(code, "co_positions"):
        start, end = (node.lineno, node.col_offset), (node.end_lineno, node.end_col_offset)
        return all(start <= (line, column) <= end for line, _, column, _ in code.co_positions() if column)
    named = {getattr(each, "id", None) or getattr(each, "attr", None) for each in ast.walk(node)}
    texts = {each.value for each in ast.walk(node) if isinstance(each, ast.Constant)}
    return named >= {*code.co_names} and texts >= {each for each in code.co_consts if type(each) is str}


class _Reader:
    """Finds the paths in the expressions of one function."""

    def __init__(self, nodes: list[ast.AST]) -> None:
        stored = [node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)]
        self._variables = {  # the variables that are assigned only once
            target.id: node.value
            for node in nodes
            if isinstance(node, ast.Assign)
            for target in node.targets
            if isinstance(target, ast.Name) and stored.count(target.id) == 1
        }

    def one_of(self, alternatives: Iterable[ast.expr], place: Place) -> Iterator[tuple[Place, Path]]:
        variable = [each for each in alternatives if not _is_no_id(each)]
        yield from self._parts_of(variable[0], place) if len(variable) == 1 else [(place, CHOICE)] if variable else []

    def _parts_of(self, result: ast.expr, place: Place) -> Iterator[tuple[Place, Path]]:
        match result:
            case ast.Tuple(elts=parts) | ast.List(elts=parts) | ast.Dict(values=parts):
                for at, part in enumerate(parts):
                    yield from self._parts_of(part, (*place, at))
            case ast.IfExp():
                yield from self.one_of([result.body, result.orelse], place)
            case ast.BoolOp():  # the other operands of `and` are returned only if they are empty
                yield from self.one_of(result.values if isinstance(result.op, ast.Or) else result.values[-1:], place)
            case ast.Call(func=ast.Name(id="str"), args=[value]):
                yield from self._parts_of(value, place)
            case ast.Name(id=name) if name in self._variables:
                yield from self._parts_of(self._variables[name], place)
            case _:
                yield place, self._path_of(result)

    def _path_of(self, value: ast.expr) -> Path:
        match value:
            case ast.Name(id=name):
                return self._path_of(self._variables[name]) if name in self._variables else (name,)
            case ast.Attribute(value=owner, attr=word) | ast.Subscript(value=owner, slice=ast.Constant(str(word))):
                return *self._path_of(owner), word
            case ast.Call(func=ast.Attribute(value=owner, attr="get"), args=[ast.Constant(str(word)), *default]) | (
                ast.Call(func=ast.Name(id="getattr"), args=[owner, ast.Constant(str(word)), *default])
            ):
                default += [keyword.value for keyword in value.keywords if keyword.arg == "default"]
                is_constant = all(isinstance(each, ast.Constant) for each in default[:1])
                return (*self._path_of(owner), word) if is_constant else CHOICE
            case ast.Call(args=[], keywords=[]):
                return self._path_of(value.func)
            case ast.Compare(left=ast.Constant(str(word)), ops=[ast.In()], comparators=[owner]):
                return *self._path_of(owner), word, IN
        return COMPUTED


def _is_no_id(value: ast.expr) -> bool:
    """Return whether an expression is a constant such as None, 0 or "anonymous", which can't identify a visitor."""
    return isinstance(value, ast.Constant) and (not value.value or type(value.value) is str)

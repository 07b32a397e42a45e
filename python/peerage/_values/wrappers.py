"""The parameters that the callers of a wrapped function fill.

`functools.wraps` shows the signature of the inner function, even if the wrapper calls `inner(db, *args)`. A caller's
first argument would then pass for `db`. A wrapper may also have defaults of its own. Only its source tells.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import inspect
import textwrap
from collections.abc import Iterable, Iterator
from enum import Enum
from inspect import Parameter
from types import CodeType, FunctionType
from typing import Any, NamedTuple

from .signatures import signature_of

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
# These call a function with the arguments that follow it.
CALLERS = {"partial", "to_thread", "run_in_executor", "run_in_threadpool", "run_sync", "submit"}


class Outer(NamedTuple):
    signature: inspect.Signature            # without the positional parameters that wrappers supply
    is_certain: bool = True                 # that they supply no others
    filled: frozenset[str] = frozenset()    # parameters that a wrapper may fill if the caller leaves them out


def outer_signature(function: Any) -> Outer:
    if not hasattr(function, "__wrapped__") or hasattr(function, "__signature__"):
        return Outer(signature_of(function))
    if type(function) is not FunctionType:
        return Outer(signature_of(function), False)
    inner = outer_signature(vars(function)["__wrapped__"])
    supplied, filled = _read_source(function.__code__, _name_of_inner(function))
    defaults = _defaults(function)
    kept = [
        one.replace(default=defaults[one.name]) if one.name in defaults and one.default is not one.empty else one
        for at, one in enumerate(inner.signature.parameters.values())
        if at not in (supplied or ()) or one.kind not in POSITIONAL
    ]  # fmt: skip
    is_certain = inner.is_certain and supplied is not None
    return Outer(inner.signature.replace(parameters=kept), is_certain, (filled | inner.filled).difference(defaults))


def _defaults(wrapper: FunctionType) -> dict[str, Any]:
    names = wrapper.__code__.co_varnames[: wrapper.__code__.co_argcount]
    return dict(zip(names[::-1], (wrapper.__defaults__ or ())[::-1], strict=False)) | (wrapper.__kwdefaults__ or {})


def settings_of(wrapper: Any) -> dict[str, Any]:
    """The plain values that its decorator was given."""
    variables = _variables(wrapper) if type(wrapper) is FunctionType else ()
    return {name: value for name, value in variables if issubclass(type(value), str | bytes | int | float | Enum)}


def _name_of_inner(wrapper: Any) -> str:
    return next((name for name, value in _variables(wrapper) if value is wrapper.__wrapped__), "")


def _variables(wrapper: FunctionType) -> list[tuple[str, Any]]:
    found = []
    for name, cell in zip(wrapper.__code__.co_freevars, wrapper.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):       # nothing is in it yet
            found.append((name, cell.cell_contents))
    return found


@functools.lru_cache(maxsize=256)
def _read_source(wrapper: CodeType, inner: str) -> tuple[frozenset[int] | None, frozenset[str]]:
    """Returns the positions that the wrapper fills when it calls `inner` (None: unknown), and the keywords that it
    may fill."""
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(wrapper))).body[0]
    except (OSError, SyntaxError, IndexError):
        return None, frozenset()
    if not isinstance(tree, ast.FunctionDef | ast.AsyncFunctionDef):
        return None, frozenset()
    return _supplied(tree, inner), frozenset(_filled(tree, tree.args.kwarg.arg) if tree.args.kwarg else ())


def _supplied(tree: ast.FunctionDef | ast.AsyncFunctionDef, inner: str) -> frozenset[int] | None:
    own = [one.arg for one in tree.args.posonlyargs + tree.args.args]
    if rest := tree.args.vararg:
        own.append(f"*{rest.arg}")
    found = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and f"*{node.id}" in own:
            return None
        if isinstance(node, ast.Call) and (passed := _passed(node, inner)) is not None:
            found.add(_added(own, passed))
    return found.pop() if len(found) == 1 else None


def _passed(call: ast.Call, inner: str) -> list[str] | None:
    """The positional arguments for `inner`, if this calls it."""
    called, arguments = ast.unparse(call.func), list(map(ast.unparse, call.args))
    if called == inner:
        return arguments
    if called.rpartition(".")[2] in CALLERS and inner in arguments:
        return arguments[arguments.index(inner) + 1 :]
    return None


def _added(own: list[str], passed: list[str]) -> frozenset[int] | None:
    if [one for one in passed if one in own or one[0] == "*"] != own or any(one[0] == "*" for one in passed[:-1]):
        return None
    return frozenset(at for at, one in enumerate(passed) if one not in own)


def _filled(tree: ast.AST, keywords: str) -> Iterator[str]:
    """The literal names that a wrapper sets or pops in its `**keywords`. Computed names mostly come from a dependency
    injector. If those counted as any parameter, `f.invalidate(1, page=1)` would miss the result of `f(1)`."""
    for node in ast.walk(tree):
        match node:
            case ast.Subscript(ast.Name(name), key, ast.Store()) if name == keywords:
                yield from _texts([key])
            case ast.Call(ast.Attribute(ast.Name(name), "setdefault" | "pop"), [key, *_]) if name == keywords:
                yield from _texts([key])
            case ast.Call(ast.Attribute(ast.Name(name), "update"), _, given) if name == keywords:
                yield from (one.arg for one in given if one.arg)
            case ast.Dict(keys, values) if keywords in map(ast.unparse, values) and None in keys:
                yield from _texts(keys)


def _texts(nodes: Iterable[ast.expr | None]) -> list[str]:
    return [one.value for one in nodes if isinstance(one, ast.Constant) and isinstance(one.value, str)]

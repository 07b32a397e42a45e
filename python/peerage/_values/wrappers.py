"""The parameters that the callers of a wrapped function fill.

`functools.wraps` shows the signature of the inner function, even if the wrapper calls `inner(db, *args)`. A caller's
first argument would then pass for `db`. Only the wrapper's source tells.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import inspect
import textwrap
from inspect import Parameter
from types import CodeType, FunctionType
from typing import Any

from .signatures import signature_of

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)


def outer_signature(function: Any) -> tuple[inspect.Signature, bool]:
    """Without the positional parameters that wrappers supply. And: is it certain that they supply no others?"""
    if not hasattr(function, "__wrapped__") or hasattr(function, "__signature__"):
        return signature_of(function), True
    if type(function) is not FunctionType:
        return signature_of(function), False
    inner, is_certain = outer_signature(vars(function)["__wrapped__"])
    supplied = _supplied(function.__code__, _name_of_inner(function))
    if supplied is None:
        return inner, False
    kept = [one for at, one in enumerate(inner.parameters.values()) if at not in supplied or one.kind not in POSITIONAL]
    return inner.replace(parameters=kept), is_certain


def _name_of_inner(wrapper: Any) -> str:
    for name, cell in zip(wrapper.__code__.co_freevars, wrapper.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):       # nothing is in it yet
            if cell.cell_contents is wrapper.__wrapped__:
                return str(name)
    return ""


@functools.lru_cache(maxsize=256)
def _supplied(wrapper: CodeType, inner: str) -> frozenset[int] | None:
    """The positions that it fills in each of its calls of `inner`. None: unknown."""
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(wrapper))).body[0]
    except (OSError, SyntaxError, IndexError):
        return None
    if not isinstance(tree, ast.FunctionDef | ast.AsyncFunctionDef):
        return None
    own = [one.arg for one in tree.args.posonlyargs + tree.args.args]
    if rest := tree.args.vararg:
        own.append(f"*{rest.arg}")
    found = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and f"*{node.id}" in own:
            return None
        if isinstance(node, ast.Call) and ast.unparse(node.func) == inner:
            found.add(_added(own, list(map(ast.unparse, node.args))))
    return found.pop() if len(found) == 1 else None


def _added(own: list[str], passed: list[str]) -> frozenset[int] | None:
    if [one for one in passed if one in own or one[0] == "*"] != own or any(one[0] == "*" for one in passed[:-1]):
        return None
    return frozenset(at for at, one in enumerate(passed) if one not in own)

"""Works out which parameters the callers of a decorated function pass, and which its wrappers supply.

`functools.wraps` shows the signature of the inner function, even if the wrapper calls `inner(db, *args)`. A caller's
first argument would then pass for `db`. A wrapper may also have defaults of its own. Only the source shows this.
"""

from __future__ import annotations

import ast
import functools
import inspect
import textwrap
from collections.abc import Iterable, Iterator
from enum import Enum
from types import CellType, CodeType, FunctionType
from typing import Any

from .._base.interruptions import expected
from .._base.signatures import POSITIONAL, Outer, closure_of, signature_of
from .added_keywords import ANY, Added, added_by
from .seams import frameworks

# Functions of these names call their argument with the arguments that follow it.
CALLERS = {"partial", "to_thread", "run_in_executor", "run_in_threadpool", "run_sync", "submit"}
INJECTOR = "dependency_injector.wiring"  # its decorator supplies each parameter whose default is one of its markers
LRU_CACHE = type(functools.cache(len))
VARIABLE = inspect.CO_VARARGS | inspect.CO_VARKEYWORDS
LOGGERS = {"print", "log", "debug", "info", "warning", "error", "exception"}


def outer_signature(function: Any, around: tuple[Any, ...] = ()) -> Outer:
    """Return the signature that a decorated function's callers see, and what its wrappers supply.

    `around` has the wrappers that lead to this function, because they may call each other in a cycle.
    """
    around = *around, function
    if not hasattr(function, "__wrapped__"):
        return _without_wraps(function, around)
    package = _maker(function).partition(".")[0]
    is_known = package == "contextlib" or type(function) is LRU_CACHE or frameworks.current.adds_no_argument(package)
    if hasattr(function, "__signature__") or type(function) is not FunctionType:
        inner = outer_signature(function.__wrapped__, around)
        signature = signature_of(function)
        keywords, placed = inner.keywords, inner.placed
        if type(function) is FunctionType:  # the wrapper's own signature hides what it supplies
            keywords |= {name for name in inner.signature.parameters if name not in signature.parameters}
        elif not is_known:
            for wrapper, added in _added_by_object(function):
                keywords |= _names_among(added.names, wrapper, inner.signature)
                placed |= _placed_among(added, inner.signature)
        return Outer(signature, hasattr(function, "__signature__"), not is_known or inner.may_fill, keywords, placed)
    inner = outer_signature(vars(function)["__wrapped__"], around)
    supplied, passes_on, added = _read_source(function.__code__, _maker(function), _name_of_inner(function))
    defaults = _defaults(function)
    kept = [
        parameter.replace(default=defaults[parameter.name])
        if parameter.name in defaults and parameter.default is not parameter.empty
        else parameter
        for at, parameter in enumerate(inner.signature.parameters.values())
        if at not in (supplied or ()) or parameter.kind not in POSITIONAL
    ]
    is_certain = inner.is_certain and supplied is not None
    has_other_names = not defaults.keys() - (function.__kwdefaults__ or ()) <= inner.signature.parameters.keys()
    may_fill = inner.may_fill or (not is_known and (supplied is None or not passes_on or has_other_names))
    keywords = inner.keywords
    if not is_known:
        keywords |= _names_among(added.names, function, inner.signature) | _marked_in(inner.signature)
        if supplied is None:  # the wrapper may replace an omitted argument, as in `inner(page, user or current())`
            keywords |= {name for _, name in _placed_among(Added(leading=added.leading), inner.signature)}
    # The signature already lacks what is surely supplied.
    placed = inner.placed if is_known else inner.placed | _placed_among(Added(trailing=added.trailing), inner.signature)
    return Outer(inner.signature.replace(parameters=kept), is_certain, may_fill, keywords, placed)


def _marked_in(signature: inspect.Signature) -> set[str]:
    return {name for name, each in signature.parameters.items() if type(each.default).__module__ == INJECTOR}


def _without_wraps(function: Any, around: tuple[Any, ...]) -> Outer:
    """Return the outer signature of a function that has no `__wrapped__`.

    If it has variable parameters, it counts as a wrapper of each function in its closure to which it passes them. A
    function that it calls by that function's own name is only a helper, as in an application's factory.
    """
    outer = Outer(signature_of(function))
    if type(function) is not FunctionType or not function.__code__.co_flags & VARIABLE:
        return outer
    for name, held in closure_of(function).items():
        if type(held) is not FunctionType or held in around or _is_helper(held, name, function):
            continue
        if (added := _read_unmarked(function.__code__, _maker(function), name)) is not None:
            inner = outer_signature(held, around)
            keywords = inner.keywords | _names_among(added.names, function, inner.signature)
            keywords = keywords.union(inner.signature.parameters) if ANY in keywords else keywords
            hidden = {(None, each) for each in signature_of(held).parameters if each not in inner.signature.parameters}
            placed = inner.placed | hidden | _placed_among(added, inner.signature)
            outer = outer._replace(keywords=outer.keywords | keywords - {ANY}, placed=outer.placed | placed)
    return outer


def _is_helper(held: FunctionType, name: str, caller: FunctionType) -> bool:
    """Return whether `held` is defined under this name, either beside its caller or in a module."""
    is_sibling = held.__qualname__ == f"{caller.__qualname__.rpartition('.')[0]}.{name}"
    return is_sibling or (held.__qualname__ == name and held.__globals__.get(name) is held)


def _added_by_object(decorated: Any) -> Iterator[tuple[FunctionType, Added]]:
    """Yield the function that a call of this object runs, with what it adds. That is wrapt's wrapper or `__call__`."""
    wrapper: Any = getattr(decorated, "_self_wrapper", type(decorated).__call__)
    is_wrapt, is_bound = hasattr(decorated, "_self_wrapper"), inspect.ismethod(wrapper)
    if type(wrapper := wrapper.__func__ if is_bound else wrapper) is not FunctionType:
        return
    code = wrapper.__code__
    if is_wrapt:
        names = list(code.co_varnames[is_bound:][:1])
    else:
        held = [name for name, value in getattr(decorated, "__dict__", {}).items() if value is decorated.__wrapped__]
        names = [f"{first}.{name}" for first in code.co_varnames[:1] for name in held]
    if tree := _tree_of(code, _maker(wrapper)):
        for name in names:
            yield wrapper, added_by(tree, _calls_of(tree, name), is_method=is_bound or not is_wrapt)


def _placed_among(added: Added, inner: inspect.Signature) -> set[tuple[int | None, str]]:
    """Return the parameters that these arguments fill, as in `Outer.placed`."""
    names = [name for name, parameter in inner.parameters.items() if parameter.kind in POSITIONAL]
    leading = {(None, name) for at, name in enumerate(names) if at in added.leading}
    return {(at - ahead, name) for ahead in added.trailing for at, name in enumerate(names) if at >= ahead} | leading


def _names_among(added: Iterable[str], wrapper: FunctionType, inner: inspect.Signature) -> set[str]:
    """Return those names from `added_by` that the inner function takes. A decorator's argument may hold the name."""
    held = {ANY + variable: value for variable, value in settings_of(wrapper).items() if type(value) is str}
    names = {held.get(name, ANY) if name.startswith(ANY) else name for name in added}
    if any(parameter.kind is parameter.VAR_KEYWORD for parameter in inner.parameters.values()):
        return names
    return names & {ANY, *inner.parameters}


def _maker(wrapper: Any) -> str:
    """Return the name of the module that defines the decorator.

    With wrapt, the wrapper is an object with a function.
    """
    wrapper = getattr(wrapper, "_self_wrapper", wrapper)
    if type(wrapper) is FunctionType:
        return str(wrapper.__globals__.get("__name__"))
    return type(wrapper).__module__


def _defaults(wrapper: FunctionType) -> dict[str, Any]:
    names = wrapper.__code__.co_varnames[: wrapper.__code__.co_argcount]
    return dict(zip(names[::-1], (wrapper.__defaults__ or ())[::-1], strict=False)) | (wrapper.__kwdefaults__ or {})


def settings_of(wrapper: Any) -> dict[str, Any]:
    """Return the plain values in a wrapper's closure, which are the arguments of its decorator."""
    if type(wrapper) is not FunctionType:
        return {}
    plain = str | bytes | int | float | Enum
    return {name: value for name, value in closure_of(wrapper).items() if issubclass(type(value), plain)}


def _name_of_inner(wrapper: Any) -> str:
    return next((name for name, value in closure_of(wrapper).items() if value is wrapper.__wrapped__), "")


@functools.lru_cache(maxsize=256)
def _read_source(wrapper: CodeType, module: str, inner: str) -> tuple[frozenset[int] | None, bool, Added]:
    """Return which positional arguments the wrapper adds when it calls `inner`, or None if that is unknown.

    Also return whether it passes on the other arguments unchanged, and which ones don't come from its caller.
    """
    if (tree := _tree_of(wrapper, module)) is None:
        return None, False, Added()
    calls = _calls_of(tree, inner)
    return _supplied(tree, calls), _only_passes_on(tree, inner), added_by(tree, calls, is_method=False)


def _read_unmarked(wrapper: CodeType, module: str, inner: str) -> Added | None:
    """Return what a function adds when it passes its `*args` or `**kwargs` to `inner`, or None if it never does."""
    if (tree := _tree_of(wrapper, module)) is None:
        return None
    variable = {f"{stars}{each.arg}" for stars, each in (("*", tree.args.vararg), ("**", tree.args.kwarg)) if each}
    calls = [call for call in _calls_of(tree, inner) if variable & {*map(ast.unparse, [*call.args, *call.keywords])}]
    return added_by(tree, calls, is_method=False) if calls else None


@functools.lru_cache(maxsize=64)
def _tree_of(wrapper: CodeType, module: str) -> ast.FunctionDef | ast.AsyncFunctionDef | None:
    # The code is wrapped in a function, since for bare code `inspect` would search all modules and import lazy ones.
    function = FunctionType(wrapper, {"__name__": module}, closure=tuple(CellType() for _ in wrapper.co_freevars))
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(function))).body[0]
    except expected(OSError, SyntaxError, IndexError):
        return None
    return tree if isinstance(tree, ast.FunctionDef | ast.AsyncFunctionDef) else None


def _calls_of(tree: ast.AST, inner: str) -> list[ast.Call]:
    """Return the calls of `inner`, each with only the arguments that reach `inner`."""
    return [
        ast.Call(node.func, node.args[len(node.args) - len(passed) :], node.keywords)
        for node in ast.walk(tree)
        if isinstance(node, ast.Call) and (passed := _passed(node, inner)) is not None
    ]


def _supplied(tree: ast.FunctionDef | ast.AsyncFunctionDef, calls: list[ast.Call]) -> frozenset[int] | None:
    own = [parameter.arg for parameter in tree.args.posonlyargs + tree.args.args]
    if rest := tree.args.vararg:
        own.append(f"*{rest.arg}")
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and f"*{node.id}" in own:
            return None
    found = {_added(own, list(map(ast.unparse, call.args))) for call in calls}
    return found.pop() if len(found) == 1 else None


def _passed(call: ast.Call, inner: str) -> list[str] | None:
    """Return the source of the positional arguments that this call passes to `inner`, or None for any other call."""
    called = ast.unparse(call.func)
    arguments = list(map(ast.unparse, call.args))
    if called == inner:
        return arguments
    if called.rpartition(".")[2] in CALLERS and inner in arguments:
        return arguments[arguments.index(inner) + 1 :]
    return None


def _added(own: list[str], passed: list[str]) -> frozenset[int] | None:
    """Return the positions in `passed` that are not the wrapper's `own` parameters, or None if that is uncertain."""
    passes_all_in_order = [text for text in passed if text in own or text[0] == "*"] == own
    unpacks_before_last = any(text[0] == "*" for text in passed[:-1])
    if not passes_all_in_order or unpacks_before_last:
        return None
    return frozenset(at for at, text in enumerate(passed) if text not in own)


def _only_passes_on(tree: ast.FunctionDef | ast.AsyncFunctionDef, inner: str) -> bool:
    """Return whether the wrapper only logs its `*args` and `**kwargs` and passes them to `inner`."""
    variable = {parameter.arg for parameter in (tree.args.vararg, tree.args.kwarg) if parameter}
    harmless: set[ast.AST] = set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and _passed(node, inner) is not None:
            unpacked = [keyword.value for keyword in node.keywords if keyword.arg is None]
            if not variable.issuperset(map(ast.unparse, unpacked)):
                return False
            harmless.update(unpacked, (argument.value for argument in node.args if isinstance(argument, ast.Starred)))
        elif isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in LOGGERS:
            harmless.update(ast.walk(node))
    return all(node in harmless for node in ast.walk(tree) if isinstance(node, ast.Name) and node.id in variable)

"""Tells whether a database router may choose by the caller, as a router for tenants does.

A router can't if its code uses nothing but the model, the kind of statement, constants and `random.choice`. Any other
router may.
"""

from __future__ import annotations

import builtins
import dis
import functools
import random
from types import CodeType, FunctionType

METHODS = "db_for_read", "db_for_write", "get_bind"  # of Django's routers, and of SQLAlchemy's sessions
# These implementations of `get_bind` look the model up in the session's own binds.
BY_BINDS = "sqlalchemy.orm.session", "flask_sqlalchemy.session"
ATTRIBUTES = {
    *("_meta", "app_label", "model_name", "db_table", "label", "label_lower", "__name__", "__module__", "startswith"),
    *("class_", "__tablename__", "_flushing", "is_select", "is_dml", "get_bind", "sync_engine", "choice"),
}
DEFAULT_ALIAS = "DEFAULT_DB_ALIAS"  # Django's constant. Any other global text may be the current tenant
FUNCTIONS = random, random.choice, isinstance, issubclass


@functools.lru_cache(maxsize=256)
def may_choose_by_caller(router: type) -> bool:
    """Return whether a router of Django, or a session of SQLAlchemy, may give two callers different databases."""
    methods = [vars(base)[name] for base in router.__mro__ for name in METHODS if name in vars(base)]
    own = [method for method in methods if getattr(method, "__module__", "") not in BY_BINDS]
    return not all(type(method) is FunctionType and _uses_only_constants(method, router) for method in own)


def _uses_only_constants(method: FunctionType, router: type) -> bool:
    code = method.__code__
    if method.__defaults__ and any(method.__defaults__):
        return False
    if {*code.co_freevars} - {"__class__"} and not all(
        _is_constant(_content(cell)) for cell in method.__closure__ or ()
    ):
        return False
    for step in dis.get_instructions(code):
        name = step.argval
        if step.opname == "LOAD_GLOBAL":
            is_allowed = name == DEFAULT_ALIAS or _is_constant(method.__globals__.get(name, vars(builtins).get(name)))
        elif step.opcode in dis.hasname:
            is_allowed = name in ATTRIBUTES or _is_constant(getattr(router, name, None))
        else:
            is_allowed = type(name) is not CodeType
        if not is_allowed:
            return False
    return True


def _content(cell: object) -> object:
    try:
        return cell.cell_contents  # type: ignore[attr-defined]
    except ValueError:  # the variable has no value yet
        return None


def _is_constant(value: object) -> bool:
    """Return whether a value that a router reads can't name the current tenant.

    A text can, and so can a list or dict of texts.
    """
    if type(value) in (set, frozenset, tuple) or issubclass(type(value), type):
        return True
    if any(value is function for function in FUNCTIONS):
        return True
    if type(value) is dict:
        value = list(value.values())
    engines = value if type(value) is list else [value]
    return bool(engines) and all(type(each).__name__ in ("Engine", "AsyncEngine") for each in engines)

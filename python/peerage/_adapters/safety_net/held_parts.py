"""Tells `held.py` how to read the objects of each class: by their attributes, by selected parts, or not at all."""

from __future__ import annotations

import copyreg
import functools
import hashlib
import io
import operator
import pickle
import re
import struct
import sys
from array import array
from collections import defaultdict, deque
from collections.abc import Callable, Container
from types import (
    BuiltinFunctionType,
    ClassMethodDescriptorType,
    CodeType,
    FunctionType,
    GetSetDescriptorType,
    MappingProxyType,
    MemberDescriptorType,
    MethodDescriptorType,
    MethodType,
    MethodWrapperType,
    ModuleType,
    SimpleNamespace,
    WrapperDescriptorType,
)
from typing import Any

from ..._native import CachedFunction, CacheMethod
from ..._values.library_types import form_of
from ..._values.modules import HEAP_TYPE, IMMUTABLE_TYPE, module_name, package_of
from ..._values.unwrapping import CONTENTS, attributes_of, zone_name
from ..values import LibraryValues
from .constructors import assigned
from .memos import getters, names_in

# peerage's own attributes on an engine or a session are skipped, because they differ between processes.
NOTES = (*LibraryValues.bookkeeping, "_peerage_")
# This module and tools.py describe the objects of these libraries. Other installed packages may be the application.
KNOWN_LIBRARIES = {
    "botocore",
    "dateutil",
    "django",
    "jinja2",
    "msgspec",
    "numpy",
    "pandas",
    "peerage",
    "pydantic_core",
    "pytz",
    "sqlalchemy",
    "werkzeug",
    "yarl",
}
# Objects of these classes have no key. Rows and queries depend on more than they show, and reading a lazy object would
# run the application's code.
REFUSED = {
    "django.db.models.base.Model",
    "django.db.models.manager.BaseManager",
    "django.db.models.query.QuerySet",
    "django.utils.functional.LazyObject",
    "django.utils.functional.Promise",
    "sqlalchemy.orm.query.Query",
    "sqlalchemy.sql.selectable.SelectBase",
    "werkzeug.local.LocalProxy",
}
# Objects of these packages keep state outside their attributes, even if they are written in Python.
SYSTEM_PACKAGES = {"anyio", "asyncio", "gevent", "multiprocessing", "socket", "ssl", "trio", "unittest"}
PROXIES = {"BaseConnectionProxy", "ContextVar", "Local", "_local"}
PICKLED_MIN = 1000  # an array with this many objects is pickled, because reading them one by one is too slow


def _of_function(function: FunctionType) -> Any:
    cells = [cell.cell_contents for cell in function.__closure__ or ()]
    defaults = function.__defaults__, function.__kwdefaults__
    scope = function.__globals__
    is_made = scope is not getattr(sys.modules.get(scope.get("__name__", "")), "__dict__", None)  # as by `eval`
    given = {name: scope[name] for name in sorted(names_in(function.__code__)) if is_made and name in scope}
    return module_name(function), function.__code__, cells, defaults, vars(function), given


def _of_alias(alias: Any) -> Any:
    """Return the parts that represent a generic alias, such as `list[int]`."""
    return alias.__origin__, alias.__args__, getattr(alias, "__metadata__", None)


def _of_array(numbers: Any) -> Any:
    if numbers.dtype.hasobject:
        contents = _of_cells(numbers)
    else:
        contents = hashlib.sha256(numbers.tobytes()).digest()
    return str(numbers.dtype), numbers.shape, contents


def _of_cells(cells: Any) -> Any:
    if cells.size < PICKLED_MIN:
        return cells.tolist()
    return hashlib.sha256(pickle.dumps(cells.tolist(), 5)).digest()


def _of_buffer(file: Any) -> Any:
    contents = file.getvalue()
    if isinstance(contents, str):
        data = contents.encode("utf-8", "surrogatepass")
    else:
        data = contents
    return hashlib.sha256(data).digest(), file.tell()


def _of_frame(frame: Any) -> Any:
    """Return the parts that represent a DataFrame or Series of pandas."""
    if frame.ndim == 1:
        columns = [frame]
    else:
        columns = [column for _, column in frame.items()]
    return [list(axis.names) for axis in frame.axes], list(map(_of_column, (*frame.axes, *columns))), frame.attrs


def _of_column(column: Any) -> Any:
    """Return the parts that represent a column or index of pandas, with its cells as an array if possible.

    `asi8` gives times as numbers.
    """
    dtype = column.dtype
    if hasattr(dtype, "hasobject"):
        cells = column.to_numpy()
    else:
        cells = getattr(column.array, "asi8", None)
    order = None
    if hasattr(dtype, "categories"):
        order = list(dtype.categories), dtype.ordered
    return column.name, str(dtype), order, _of_cells(column) if cells is None else cells


def _of_clause(clause: Any) -> Any:
    compiled = clause.compile()
    options = getattr(clause, "_execution_options", {})
    return str(compiled) or str(clause), compiled.params, dict(options)


def _of_jinja(page: Any) -> Any:
    code = [function.__code__ for function in (page.root_render_func, *page.blocks.values())]
    return page.name, code, dict(page.globals), page.environment


# These functions return the parts that represent an object of a class written in C.
PARTS: dict[type, Callable[[Any], Any]] = {
    re.Pattern: operator.attrgetter("pattern", "flags"),
    FunctionType: _of_function,
    CodeType: operator.attrgetter("co_name", "co_code", "co_names", "co_consts"),
    MethodType: operator.attrgetter("__func__", "__self__"),
    **dict.fromkeys((BuiltinFunctionType, MethodWrapperType), operator.attrgetter("__name__", "__self__")),
    **dict.fromkeys(
        (
            ClassMethodDescriptorType,
            GetSetDescriptorType,
            MemberDescriptorType,
            MethodDescriptorType,
            WrapperDescriptorType,
        ),
        operator.attrgetter("__objclass__", "__name__"),
    ),
    **dict.fromkeys((classmethod, staticmethod), operator.attrgetter("__func__")),
    ModuleType: operator.attrgetter("__name__"),
    functools.partial: operator.attrgetter("func", "args", "keywords"),
    type(functools.cache(len)): operator.attrgetter("__wrapped__"),
    **dict.fromkeys(
        (operator.attrgetter, operator.itemgetter, operator.methodcaller, slice), operator.methodcaller("__reduce__")
    ),
    **dict.fromkeys((complex, type(...)), repr),
    **dict.fromkeys((type({}.keys()), type({}.values()), type({}.items())), list),
    bytearray: bytes,
    **dict.fromkeys((io.BytesIO, io.StringIO), _of_buffer),
    array: lambda value: (value.typecode, value.tobytes()),
    MappingProxyType: dict,
    memoryview: lambda view: (view.format, view.shape, view.tobytes()),
    property: operator.attrgetter("fget"),
    struct.Struct: operator.attrgetter("format"),
    **dict.fromkeys((CachedFunction, CacheMethod), operator.attrgetter("definition.name")),
}
# These functions do the same for classes of libraries and their subclasses. The attributes of most of these objects
# change with use.
PARTS_BY_NAME: dict[str, Callable[[Any], Any]] = {
    **dict.fromkeys(
        ("_blake2.blake2b", "_blake2.blake2s", "_hashlib.HASH"), lambda value: (value.name, value.digest())
    ),
    "_json.Scanner": attributes_of,
    "datetime.tzinfo": lambda zone: zone_name(zone) or zone.utcoffset(None),
    "logging.Logger": operator.attrgetter("name"),
    "django.template.base.Template": operator.attrgetter("name", "source"),
    "django.template.backends.django.Template": operator.attrgetter("template"),
    "jinja2.environment.Template": _of_jinja,
    "msgspec.Struct": lambda record: [getattr(record, name) for name in record.__struct_fields__],
    "numpy.generic": _of_array,
    "numpy.ma.MaskedArray": operator.attrgetter("data", "mask"),
    "numpy.ma.core.MaskedArray": operator.attrgetter("data", "mask"),
    "numpy.ndarray": _of_array,
    "pandas._libs.missing.NAType": repr,
    "pandas.core.generic.NDFrame": _of_frame,
    "peerage.Cache": operator.attrgetter("_names"),
    **dict.fromkeys(("peerage._node.node.Node", "peerage.Peers", "peerage._coordination.leases.leases.Leases"), type),
    "sqlalchemy.engine.row.Row": lambda row: (row._fields, tuple(row)),
    "sqlalchemy.engine.row.RowMapping": dict,
    "sqlalchemy.orm.attributes.QueryableAttribute": str,
    "sqlalchemy.sql.elements.ClauseElement": _of_clause,
    **dict.fromkeys(("types.GenericAlias", "typing._GenericAlias"), _of_alias),
    "weakref.ReferenceType": lambda reference: reference(),
    "yarl.URL": str,
}
# These functions leave out the attributes that a subclass adds, so the reader must add them.
SUBCLASSED = set(PARTS_BY_NAME.values())
# For some of the functions above, this table estimates how many bytes they would read.
SIZES: dict[Callable[[Any], Any], Callable[[Any], int]] = {
    _of_array: operator.attrgetter("nbytes"),
    _of_buffer: lambda file: len(file.getvalue()),
    _of_frame: lambda frame: frame.size * 8,
}


def own_attributes(value: Any, fields: Container[str] = ()) -> dict[str, Any]:
    """Return an object's attributes, except for `fields` and those that appear merely because the object is used."""
    cls: Any = type(value)
    lazy = _lazy_names(cls)
    return {
        name: held
        for name, held in attributes_of(value).items()
        if name not in fields and name not in lazy and not name.startswith(NOTES)
    }


def added_attributes(value: Any) -> dict[str, Any]:
    """Return the attributes that an application's subclass has added to those of its library's class."""
    cls: Any = type(value)
    inherited = _inherited(cls)
    held = {}
    if inherited is not None:
        held = dict(getattr(value, "__dict__", ()))
    return {name: attribute for name, attribute in held.items() if name not in (inherited or ())}


@functools.lru_cache(maxsize=1024)
def _inherited(cls: Any) -> set[str] | None:
    """Return the names of the attributes that a class inherits from libraries, or None for a library's own class."""
    theirs = [base for base in cls.__mro__ if package_of(base) in KNOWN_LIBRARIES | sys.stdlib_module_names]
    if cls in theirs:
        return None
    return _lazy_names(cls).union(*map(assigned, theirs))


@functools.lru_cache(maxsize=1024)
def _lazy_names(cls: Any) -> set[str]:
    """Return the names of the cached properties, except those that a record's own methods assign."""
    names = set(getters(cls))
    if names and is_record(cls):
        return names - assigned(cls)
    return names


def is_record(cls: type) -> bool:
    return any(hasattr(cls, mark) for mark in ("__pydantic_private__", "__dataclass_fields__", "__attrs_attrs__"))


@functools.lru_cache(maxsize=1024)
def stand_in_for(cls: Any) -> Callable[[Any], Any] | None:
    if issubclass(cls, BuiltinFunctionType) or cls in PARTS:
        return PARTS.get(cls, PARTS[BuiltinFunctionType])
    if form := form_of(cls):
        return form.contents
    return next(filter(None, (PARTS_BY_NAME.get(_name(base)) for base in cls.__mro__)), None)


@functools.lru_cache(maxsize=1024)
def is_refused(cls: Any) -> bool:
    return hasattr(cls, "_sa_class_manager") or not REFUSED.isdisjoint(map(_name, cls.__mro__))


def _name(cls: type) -> str:
    return f"{cls.__module__}.{cls.__name__}"


@functools.lru_cache(maxsize=1024)
def shows_state(cls: Any) -> bool:
    """Return whether the objects of this class keep all their state in their attributes or contents.

    A class written in C may have hidden state.
    """
    is_plain = cls is not object and package_of(cls) not in SYSTEM_PACKAGES
    return is_plain and all(map(_adds_nothing_hidden, cls.__mro__))


def _adds_nothing_hidden(cls: Any) -> bool:
    if cls in CONTENTS or cls in (object, defaultdict, deque, SimpleNamespace) or cls.__module__ == "typing":
        return True
    is_python = cls.__basicsize__ == cls.__base__.__basicsize__ or any(
        name in vars(cls) for name in ("__slots__", "__dict__", "__weakref__")
    )
    return bool(is_python and cls.__flags__ & (HEAP_TYPE | IMMUTABLE_TYPE) == HEAP_TYPE)


@functools.lru_cache(maxsize=1024)
def is_proxy(cls: Any) -> bool:
    """Return whether one object of this class forwards to many, as Django's `connection` does."""
    return any(base.__name__ in PROXIES for base in cls.__mro__)


def pickled_state(value: Any) -> Any:
    """Return the state that an object of a class written in C gives to pickle. Raise if it has no such state."""
    cls = type(value)
    if package_of(cls) in (*SYSTEM_PACKAGES, "itertools"):  # pickling an object of itertools warns
        raise TypeError
    found: Any
    if cls in copyreg.dispatch_table:
        found = copyreg.dispatch_table[cls](value)
    else:
        found = value.__reduce_ex__(4)
    if isinstance(found, str):  # pickle refers to this object by its global name
        return found
    return found[:3], [list(members or ()) for members in found[3:5]], dict(getattr(value, "__dict__", ()))

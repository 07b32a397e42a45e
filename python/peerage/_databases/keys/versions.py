"""Computes the version of a row, which is a digest of all that the row has loaded.

The digest covers every attribute, including annotations and cached properties, of the row and of each related row that
it holds. Any other object is represented by its pickled state, or by its `__cache_key__`. Reading runs no query.
prefetches.py says which related rows are left out.
"""

from __future__ import annotations

import copyreg
import hashlib
from collections.abc import Container
from types import FunctionType
from typing import TYPE_CHECKING, Any

from ..._base.checks import KEY_TEXT_MAX
from ..._base.interruptions import expected, ignoring
from ..._keys import variants
from ..._keys.key_values import ATOMS
from ..._keys.variants import UncachedError
from ..._native import TooBigError, encode
from ..._values.modules import module_name
from .classes import CURE, model_of
from .prefetches import PREFETCHED, choose

if TYPE_CHECKING:
    from .models import Model

# These are keys in the result of `Model.loaded`. No attribute has such a name.
DATABASE = "(database)"
IS_NEW = "(is new)"
RELATED = "."  # the key prefix for a row that a Django foreign key leads to

RELATED_MAX = 1000  # the most related rows that one row may hold, directly or not
VALUES_MAX = 1 << 18  # the most values in a row's collections and other objects
OBJECT_VALUES = 16  # reading one object takes as long as reading this many values
NO_CLASSES: dict[type, Any] = {}


class Version:
    """Computes the version of one row. Afterwards, `rows` has that row and then the related rows that were found.

    `opened` names the prefetched collections to include although they are reached through a foreign key.
    """

    __slots__ = ("_behind", "_model", "_name", "_numbers", "_opened", "_others", "_values", "rows", "siblings")

    def __init__(self, row: Any, model: Model, opened: Container[str]) -> None:
        self.rows = [row]
        self._opened = opened
        self.siblings = ""  # names a collection of a related row that holds this row
        self._behind: set[int] = set()  # the ids of the rows that a foreign key has led to
        self._numbers = {id(row): 0}  # by id: the position of each row in `rows`
        self._others: dict[int, tuple[int, Any]] = {}  # by id: each other object's number, and the object
        self._values = 0
        # These two name the attribute that is being read.
        self._model = model
        self._name = ""

    def digest(self, *, of_context: bool = False) -> bytes:
        """Return the row's version, or a unique digest (`variants.unknown`) if calls with it must share no result.

        With `of_context`, leave out the row's attributes.
        """
        row = self.rows[0]
        name = type(row).__name__
        if not of_context and self._model.is_expired(row):
            return variants.unknown(
                f"a {name} is expired, as after a commit. Refresh it, or set expire_on_commit=False"
            )
        try:
            parts = [self._read_row(each, of_context and each is row) for each in self.rows]
            packed = encode(parts, False, NO_CLASSES, KEY_TEXT_MAX)[1]
        except _TooManyRowsError:
            return variants.unknown(f"a {name} has loaded more than {RELATED_MAX:,} related rows. {CURE}")
        except UncachedError as error:
            return variants.unknown(f"{self._place()} holds {error}, which has no key. {CURE}")
        except (_TooManyValuesError, RecursionError, TooBigError):
            return variants.unknown(f"a {name} holds too much for a key. {CURE}")
        except expected(Exception) as error:  # another thread may be changing the row
            return variants.unknown(f"a {name} holds a value that can't be read ({type(error).__name__}). {CURE}")
        return _hashed(packed)

    def find_rows(self) -> None:
        """Walk the row and its related rows as `digest` does, but compute no digest.

        That is enough for a caller that needs only `rows`, `siblings` and `left_out`.
        """
        if not self._model.is_expired(self.rows[0]):
            with ignoring(Exception):  # `digest` has met this error already, and handled it
                for row in self.rows:
                    self._read_row(row, False)

    def left_out(self) -> list[tuple[Any, str]]:
        """Return the row and the name of each prefetched collection that `digest` has left out."""
        parents: list[Any] = [(row, model_of(type(row))) for row in self.rows if id(row) in self._behind]
        return [
            (row, name)
            for row, model in parents
            for name in list(vars(row).get(PREFETCHED, ()))
            if f"{model.table}.{name}" not in self._opened
        ]

    def _place(self) -> str:
        owner = self._model.cls.__name__
        if self._name:
            return f"{owner}.{self._name}"
        return f"a {owner}"

    def _read_row(self, row: Any, only_context: bool) -> list[Any]:
        model: Any = model_of(type(row))
        self._model = model
        self._name = ""
        if only_context:
            held = model.context(row)
        else:
            held = model.loaded(row)
        if PREFETCHED in held:
            collections = held[PREFETCHED]
            is_behind = id(row) in self._behind
            if is_behind:
                held[PREFETCHED] = choose(collections, model.table, self._opened)
            else:
                held[PREFETCHED] = dict(collections)
        names = sorted(held)
        values = list(map(held.get, names))
        if not ATOMS.issuperset(map(type, values)):
            values = [
                value if type(value) in ATOMS else self._read_attribute(name, value)
                for name, value in zip(names, values, strict=True)
            ]
        return [model.name, "\0".join(names), values]

    def _read_attribute(self, name: str, value: Any) -> Any:
        self._name = name
        if value is self.rows[0]:
            return "row", 0
        return self._read(value)

    def _count(self, values: int) -> None:
        self._values += values
        if self._values > VALUES_MAX:
            raise _TooManyValuesError

    def _read(self, value: Any) -> Any:
        """Convert a value to plain data: an atom, a list, a dict, or a tuple that begins with the kind of the value."""
        cls = type(value)
        if cls in ATOMS:
            return value
        if cls is list:
            self._count(len(value))
            if ATOMS.issuperset(map(type, value)):
                return value
            return list(map(self._read, value))
        if cls is dict:
            self._count(len(value))
            if not ATOMS.issuperset(map(type, value)):
                return "pairs", self._read(list(value.items()))
            is_flat = ATOMS.issuperset(map(type, value.values()))
            if is_flat:
                return value
            return dict(zip(value, map(self._read, value.values()), strict=True))
        if cls is tuple:
            return "tuple", self._read(list(value))
        if cls is set or cls is frozenset:
            members = self._read(sorted(value, key=_order_of_rows))
            return cls.__name__, sorted(encode([member], False, NO_CLASSES, KEY_TEXT_MAX)[1] for member in members)
        if model_of(cls) is not None:
            return "row", self._number_of(value)
        if seen := self._others.get(id(value)):
            return "again", seen[0]
        self._others[id(value)] = len(self._others), value
        self._count(OBJECT_VALUES)
        if (stand_in := self._model.stand_in(value)) is not NotImplemented:
            return self._read(stand_in)
        return "object", self._read(_parts_of(value))

    def _number_of(self, row: Any) -> int:
        """Return the position of a related row in `rows`, and queue the row if it is new.

        It is read later, so neither a cycle nor a long chain leads to recursion.
        """
        number = self._numbers.setdefault(id(row), len(self.rows))
        if number == len(self.rows):
            if number > RELATED_MAX:
                raise _TooManyRowsError
            self.rows.append(row)
            if self._name.startswith(RELATED):
                self._behind.add(id(row))
        elif not number:
            self.siblings = self._place()
        return number


def usual_context_digest(model: Model, row: Any) -> bytes:
    """Return a digest of a row's context if that is only its database, or else b"". This saves a fifth of a hit.

    Without a database, a row that has only columns is the same whether it was loaded or constructed."""
    try:
        context = model.context(row)
    except expected(Exception):  # `Version.digest` reports the reason
        return b""
    values = [context[IS_NEW], *context[DATABASE]]
    if values[1] is None and values[2] is None and model.has_only_columns(row):
        values = []
    is_usual = len(context) == 2 and ATOMS.issuperset(map(type, values))
    if not is_usual:
        return b""
    return _hashed(encode(values, False, NO_CLASSES, KEY_TEXT_MAX)[1])


def _hashed(packed: bytes) -> bytes:
    return hashlib.sha256(packed).hexdigest()[:32].encode()


class _TooManyRowsError(Exception): ...


class _TooManyValuesError(Exception): ...


def _order_of_rows(member: Any) -> str:
    """Return the sort key for a set's members, so that rows are numbered regardless of their memory addresses."""
    model = model_of(type(member))
    return ascii(model.identity(member)) if model else ""


def _parts_of(value: Any) -> list[Any]:
    """Return the parts that represent an object that is neither plain nor a row.

    Raise UncachedError if there are none.
    """
    cls: Any = type(value)
    if issubclass(cls, type):
        return [module_name(value), value.__qualname__]
    if hasattr(cls, "__cache_key__"):
        return [cls, value.__cache_key__()]
    if cls is memoryview:  # psycopg2 returns binary columns like this
        return [cls, value.tobytes()]
    if cls is FunctionType:
        variables = [cell.cell_contents for cell in value.__closure__ or ()]
        return [module_name(value), value.__qualname__, value.__code__.co_firstlineno, variables, value.__defaults__]
    is_proxy = any("__class__" in vars(base) for base in cls.__mro__[:-1])
    if cls is not object and not is_proxy:
        with ignoring(Exception):
            return _pickled(value)
    raise UncachedError(f"a {cls.__name__}")


def _pickled(value: Any) -> list[Any]:
    reduce = copyreg.dispatch_table.get(type(value))
    found = reduce(value) if reduce else value.__reduce_ex__(4)
    if isinstance(found, str):  # pickle refers to this object by its global name
        return [getattr(value, "__module__", None), found]
    make, arguments, state, members, items = (*found, None, None, None)[:5]
    if type(state) is dict and all(type(name) is str for name in state):
        state = dict(sorted(state.items()))
    return [type(value), getattr(make, "__name__", None), arguments, state, list(members or ()), list(items or ())]

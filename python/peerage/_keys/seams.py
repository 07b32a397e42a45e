"""Declares the interfaces through which features say how a key represents a library's objects (_base/seam.py).

The body of each method is its default.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from typing import Any, Protocol

from .._base.seam import Seam
from .sources import Sources
from .variants import UncachedError


class Objects(Protocol):
    """Holds the arguments of a call that have more state than its key shows, such as a row with deferred columns."""

    def why_uncached(self) -> str:
        """Return why the call must run uncached, or ""."""


class RecordModel(Protocol):
    """Describes a class of rows that are also records, as those of SQLModel are. A key holds their fields."""

    has_related_fields: bool

    def is_unsaved(self, row: Any, /) -> bool: ...

    def would_flush(self, row: Any, /) -> bool:
        """Return whether a query of the row would first write the unflushed changes of its session."""


class Rows(Protocol):
    """Says how keys, tags and channels represent the rows of an ORM. By default, no object is a row."""

    def is_row(self, _cls: type, /) -> bool:
        return False

    def writer(self, _opened: Container[str] | None, /) -> Callable[[Any], bytes] | None:
        """Return the function that gives the key text of an argument with rows, or None if there can be no rows.

        `opened` names the prefetched collections to include. With None, the text has only a row's table and primary
        key.
        """
        return None

    def objects_among(
        self, _values: Iterable[object], _text: bytes, _opened: set[str], _covered: Container[str], /
    ) -> Objects | None:
        """Return the arguments that hold more than the call's key text shows, or None.

        `covered` is what the function's set `opened` was when the key was written.
        """
        return None

    def record_rows(self, _values: Iterable[object], /) -> Sequence[tuple[Any, RecordModel]]:
        """Return the rows among these values that are records and have no `__cache_key__`."""
        return ()

    def lacks_fields(self, _row: Any, /) -> bool:
        """Return whether a row that is a record can't load one of its fields, so that its usual key is unknown."""
        return False

    def attribute(self, value: Any, name: str, /) -> Any:
        """Return an attribute that a template names. Each row has `pk`, and an empty relation gives None."""
        return getattr(value, name)

    def check_spelling(self, _value: Any, _function: str, _field: str, /) -> None:
        """Raise TypeError, or warn, if this value of a template's field would show a row by its `str`."""
        return


class Databases(Protocol):
    """Finds the database of an argument that a key leaves out (sources.py). By default, no argument has one."""

    def of_argument(self) -> Sources:
        return Sources()

    def of_self(self) -> Sources:
        """Return the sources for the `self` or `cls` of a method."""
        return Sources()

    def of_session(self, _find_session: Callable[[Any], object], /) -> Sources:
        """Return the sources for the session that `session=` names. `_find_session` gets it from an argument."""
        return Sources()

    def may_be_session(self, _cls: type, /) -> bool:
        """Return whether an object of this class counts as the session where `session=` names its parameter."""
        return False


class SafetyNet(Protocol):
    """Infers the state that a key's fields miss (docs/dev/SAFETY_NET.md). By default, such a call runs uncached."""

    def with_held(self, value: Any, _state: Any, /) -> Any:
        """Return an object's state, in a `Record` if the object or its class holds more than the fields show."""
        raise UncachedError(f"{type(value).__name__} needs a method __cache_key__()")

    def class_digest(self, cls: Any, /) -> bytes:
        """Return the digest of a class that a function has made."""
        raise UncachedError(f"a function has made the class {cls.__name__}")

    def digester(self, _values_max: int, /) -> Callable[[Any, dict[str, Any]], bytes]:
        """Return the function that digests what the records in one argument hold besides their fields."""
        raise UncachedError("a record with further attributes needs a method __cache_key__()")


class RequestThread(Protocol):
    """Represents the thread that runs the sync code of an async request, and that may know the request's tenant."""

    async def make(self, make: Callable[[], bytes], probe: Callable[[], Any], /) -> bytes:
        """Return what `make` gives on that thread, unless only the event loop knows a tenant or the thread is busy."""

    async def make_unless_busy(self, make: Callable[[], bytes], /) -> bytes | None:
        """Work like `make`, but return None if the thread is busy."""

    async def ask(self, make: Callable[[], bytes], /) -> bytes | None:
        """Return what `make` gives on that thread, b"" if it raises or there is no thread, or None if that is busy."""


class Frameworks(Protocol):
    """Recognizes the objects of web frameworks among a function's arguments. By default, there are none."""

    def is_lazy(self, _cls: Any, /) -> bool:
        """Return whether the objects of this class compute another object at their first use, and declare no key."""
        return False

    def behind(self, value: Any, /, *, evaluates: bool = True) -> Any:  # noqa: ARG002
        """Return the object behind a lazy object, or else the value itself.

        Evaluating a lazy object may run a query. Without `evaluates`, one that was never used gives a bare `object()`.
        """
        return value

    def is_marker(self, _default: object, /) -> bool:
        """Return whether a default only says what the framework will pass, and is not a value for the function."""
        return False

    def response_classes(self) -> tuple[type, ...]:
        """Return the base classes of the responses that a route may be handed, for its status, headers and cookies."""
        return ()

    def is_response_hint(self, _annotation: object, /) -> bool:
        return False

    def state_of_response(self, _response: Any, /) -> object:
        """Return all that a route can set on such a response, in a form that can be compared."""
        return None

    def adds_no_argument(self, _package: str, /) -> bool:
        """Return whether the decorators of this package are known to pass on only what their callers pass."""
        return False

    def request_thread(self, _last: RequestThread | None, /) -> RequestThread | None:
        """Return the thread of the current task's request, or None if it can't have a tenant.

        `last` is the caller's previous result, for reuse. This call also makes the task's own tenant visible.
        """
        return None


class _NoRows(Rows): ...


class _NoDatabases(Databases): ...


class _NoSafetyNet(SafetyNet): ...


class _NoFrameworks(Frameworks): ...


rows: Seam[Rows] = Seam(_NoRows())
databases: Seam[Databases] = Seam(_NoDatabases())
safety_net: Seam[SafetyNet] = Seam(_NoSafetyNet())
frameworks: Seam[Frameworks] = Seam(_NoFrameworks())

"""Declares the interfaces through which caches call features (_base/seam.py). Each method body is the default."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING, Any, Protocol

from .._base.seam import Seam

if TYPE_CHECKING:
    from .._keys.call_keys import Signature
    from .._keys.seams import Objects
    from .._keys.vary.variation import Variation
    from .._native import Hit, Node
    from .._node.writes import Change
    from .dependent.runs import Run
    from .isolation.calls import Calls
    from .isolation.interface import Isolation
    from .loading.callers import Caller
    from .loading.work import Work
    from .terms import Terms

Inputs = Any  # the arguments that may be older than a call; only its `Isolation` looks into them
Block = AbstractContextManager[None]


def _needs_databases(option: str) -> ImportError:
    return ImportError(f"{option} needs peerage's database layer, which this installation lacks")


class Databases(Protocol):
    """Watches the program's database libraries once a cache needs that. An ordinary miss uses only this seam."""

    def expect_cache(self, node: Node, terms: Terms, *, transactions: bool | None) -> None:
        """Apply the option `transactions` to the terms of a new cache."""
        if transactions:
            raise _needs_databases("transactions=True")

    def expect_dependent(self, terms: Terms) -> None:
        """Prepare for results that the program has declared as dependent."""
        if terms.tables:
            raise _needs_databases("tables=True")

    def expect_runs(self, terms: Terms) -> None:
        """Prepare for the runs of a function that the program has just defined."""
        return

    def expect_objects(self, node: Node) -> None:
        """Begin to record the ages of possible arguments, because a cached function may be given objects."""
        return

    def inputs_of(self, node: Node, objects: Objects | None, ignored: list[object], session: object) -> Inputs | None:
        """Return the arguments that may be older than a call, or None."""
        return None

    def watches_queries(self, terms: Terms) -> bool:
        """Return whether a run under these terms must know which transactions it queries."""
        return False

    def plain_connections(self, given: tuple[Any, ...]) -> Sequence[Any]:
        """Return the connections that a call gives to its function without an ORM."""
        return ()

    async def has_effects(self, connection: Any, *, is_async: bool) -> bool:
        """Return whether the transaction of one of the `plain_connections` has written or locked."""
        return False


class Transactions(Protocol):
    """Knows the caller's open transactions. The first use imports the database layer, so use it only if needed."""

    def isolation(
        self, node: Node, calls: Calls, inputs: Mapping[Hashable, Inputs], outer: Run | None
    ) -> Isolation | None:
        """Return the object that applies the database rules to one attempt, or None if no database affects it."""
        return None

    def has_invalidated(self, terms: Terms, *, everything: bool = False) -> bool:
        """Return whether an open transaction bypasses any result, or with `everything` all results."""
        return False

    def are_open(self, terms: Terms) -> bool:
        """Return whether the caller's context or request has an open transaction."""
        return False

    def sees_uncommitted(self, terms: Terms) -> bool:
        """Return whether an open transaction has rows that others don't see."""
        return False

    def noticing_rollback(self, terms: Terms) -> Block:
        """Raise if the block, which runs a function with its `around`, drops the caller's writes."""
        return nullcontext()

    def repeated(self, node: Node, terms: Terms, changes: list[Change], *, is_wide: bool, is_async: bool) -> Block:
        """Make the open transactions repeat the block's invalidation at their commit."""
        return nullcontext()

    def own_deletes(self, node: Node, terms: Terms, key: bytes) -> Block:
        """Keep the block's deletes from outdating the snapshots of the open transactions."""
        return nullcontext()

    def replacing(self, node: Node, terms: Terms, changes: list[Change], key: bytes) -> Block:
        """Let the block delete a key's shared result, while the open transactions keep their refreshed result."""
        return nullcontext()


class Visit(Protocol):
    """One call with `session=`. The methods that take a cached value return None if the function must run."""

    session: Any

    def join(self, value: Any) -> tuple[Any] | None: ...
    def join_hit(self, hit: Hit) -> Hit | None: ...
    def preview(self, hit: Hit) -> Hit | None: ...
    def storing(self) -> Block: ...
    def watched(self, function: Callable[..., Any], *, is_async: bool) -> Callable[..., Any]: ...
    async def load(
        self, caller: Caller, work: Work, flags: int = ..., verify: Callable[[Work, Hit], Awaitable[None]] | None = None
    ) -> Hit: ...


class SessionOption(Protocol):
    """Finds the session of each call of one function."""

    def visit(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Visit: ...


class Rows(Protocol):
    """Stores the rows of an ORM in pickled results."""

    def watch(self) -> None:
        """Prepare for results with rows, because the program has passed `pickle=True`."""
        return

    def are_possible(self) -> bool:
        """Return whether a result may have rows. Such rows must be told the result's key (`Run.note_packing`)."""
        return False

    def pickled(self, terms: Terms, encode: Callable[[], tuple[int, bytes]]) -> tuple[int, bytes]:
        """Call `encode`, and mark the rows that it pickles as cached."""
        return encode()

    def has_query(self, content: bytes) -> bool:
        """Return whether a pickle has a lazy query, which the pickling may have run."""
        return False

    def checked(self, terms: Terms, value: Any, content: bytes, encode: Callable[[], tuple[int, bytes]]) -> bytes:
        """Return the content to store for a pickled result, or raise if its rows must not be stored."""
        return content

    def together(self, results: list[Any]) -> Block:
        """Load in one query what the rows of these results lack, for the block that packs them."""
        return nullcontext()


class Sessions(Protocol):
    """Merges the rows of a hit into a session: at once with `session=`, and otherwise at their first edit."""

    def bind(self, terms: Terms, value: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        """Tell the detached rows of an answer which call has got them, unless it has unpickled them at once."""
        return

    def session_option(self, named: Any, signature: Signature, terms: Terms, *, at_owner: bool) -> SessionOption:
        """Check the option `session=` of a function."""
        raise _needs_databases("session=")

    def visit_of_loader(self, node: Node, work: Work, session: object) -> Visit:
        """Begin a call of `get_or_load` with this session."""
        raise _needs_databases("session=")


class ChosenDatabases(Protocol):
    """Checks the databases that a run has read (dependent/inputs.py), where another caller might read other ones."""

    def risks(self, terms: Terms) -> list[str]:
        """Return the present risks under these terms (functions/risks.py)."""
        return []

    def lacking(self, used: list[Any], variation: Variation | None) -> str:
        """Return the cause and the fix if the key does not say which database the run has read, or an empty text."""
        return ""

    def pass_on(self, used: object, outer: Run) -> None:
        """Pass an input on to the enclosing run, unless it is a database that the key of that run names."""
        outer.note_input(used)


class Frameworks(Protocol):
    """Knows what web frameworks add to a function: a request that it can read without an argument, and properties."""

    request_module: str = ""  # a run has no such request until this module is imported
    localized_refusal: str = ""  # why a run is not shared if its key lacks the `vary` that an integration has supplied

    def watch_request(self, run: Run) -> Callable[[], None] | None:
        """Note each read of the caller's request as an input of the run, until the returned function is called."""
        return None

    def refusal(self, used: list[Any]) -> str:
        """Return the cause and the fix if the run has had an effect on its request that a hit would skip."""
        return ""

    def lacking(self, used: list[Any], variation: Variation | None) -> str:
        """Return the cause and the fix if the key lacks a part of the request that the run has read."""
        return ""

    def risks(self, function: Callable[..., Any] | None, terms: Terms) -> list[str]:
        """Return the risks that the source of a function shows (functions/risks.py)."""
        return []

    def is_property(self, value: object) -> bool:
        """Return whether this is a framework's own kind of `cached_property`."""
        return False


class _NoDatabases(Databases, Transactions, Rows, Sessions, ChosenDatabases): ...


class _NoFrameworks(Frameworks): ...


databases: Seam[Databases] = Seam(_NoDatabases())
transactions: Seam[Transactions] = Seam(_NoDatabases())
rows: Seam[Rows] = Seam(_NoDatabases())
sessions: Seam[Sessions] = Seam(_NoDatabases())
chosen_databases: Seam[ChosenDatabases] = Seam(_NoDatabases())
frameworks: Seam[Frameworks] = Seam(_NoFrameworks())

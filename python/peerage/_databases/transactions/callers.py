"""Finds the transactions of a caller, and makes them repeat the caller's invalidations at their commit.

A transaction belongs to each context (of `contextvars`) in which it has run a statement. The threads of an ASGI request
get copies of its context, so a middleware gives them one `RequestScope` in common. Without that middleware, a session
may have written in another thread or task than the one that invalidates. So an invalidation whose caller has no
transaction with writes is *unclaimed*, and every session that is open at that time repeats it at its commit.
"""

from __future__ import annotations

import contextlib
import contextvars
import functools
import sys
import threading
import weakref
from collections.abc import Callable, Iterator, Set

from ..._base import greenlets
from ..._base.patches import install
from ..._cache.terms import Terms
from ..._native import Node
from ..._node.writes import Change
from .. import libraries
from ..moments import add_node
from .invalidations import PastInvalidation
from .transaction import (
    RequestScope,
    Transaction,
    entered,
    invalidating,
    numbers,
    present_request,
    unclaimed,
    unflushed,
    watchers,
)

# These are the libraries for which some cache is transaction-aware. Other libraries are watched only so that the option
# `stale` hides no error that has undone a write.
followed: set[str] = set()

_is_testing = False  # true once the program has called `peerage.testing.clean`
_has_middleware = False  # true once the program has made the ASGI middleware `Transactions`


def follow(node: Node, terms: Terms, of_libraries: Set[str]) -> None:
    """Make a cache transaction-aware for these libraries."""
    terms.transactions = of_libraries
    terms.is_aware = True
    add_node(node)
    followed.update(of_libraries)


# -- invalidations ---------------------------------------------------------------------------------------


@contextlib.contextmanager
def repeated(node: Node, terms: Terms, changes: list[Change], *, is_wide: bool = True) -> Iterator[None]:
    """Make the caller's transactions repeat the block's invalidation at their commit."""
    invalidation = PastInvalidation(node, changes, is_wide, next(numbers), terms.set_values)
    mine = []
    if any(change.places for change in changes):
        libraries.watch()
        mine = all_open(terms.transactions)
        for transaction in mine:
            transaction.note_invalidation(invalidation)
        if libraries.SQLALCHEMY in terms.transactions and not any(transaction.has_written() for transaction in mine):
            request = present_request.get()
            if request is not None and request.is_open:
                waiting = request.early
            else:
                waiting = unclaimed
            waiting.append(invalidation)
    with own_deletes(node, mine, []):
        yield


@contextlib.contextmanager
def own_deletes(node: Node, transactions: list[Transaction], names: list[bytes]) -> Iterator[None]:
    """Record that these transactions have made the block's invalidations themselves.

    An invalidation by somebody else makes a transaction's snapshot outdated, but its own does not. The two can be told
    apart only as long as nobody else has invalidated anything since the transaction began."""
    reference = weakref.ref(node)
    checked = {each: (each.began | each.sole_invalidator_until).get(reference, 0) for each in transactions}
    sole = [each for each, since in checked.items() if not node.invalidated_since(b"", b"", b"", since, 0)]
    yield
    for transaction in transactions:
        transaction.invalidated.update(dict.fromkeys(names, next(numbers)))
    for transaction in sole:
        transaction.sole_invalidator_until[reference] = node.moment()


# -- the caller's transactions -------------------------------------------------------------------------


def current(of_libraries: Set[str]) -> list[Transaction]:
    """Return the open transactions that the caller's queries can be part of."""
    return [transaction for transaction in all_open(of_libraries) if transaction.is_in_reach()]


def all_open(of_libraries: Set[str]) -> list[Transaction]:
    """Return all open transactions in the caller's context and request, even if they belong to other threads."""
    if of_libraries:
        for library in libraries.BY_NAME.values():
            if library.transactions is not None:
                library.transactions.enter_open()
            if library.worst_case is not None:
                library.worst_case.enter()
    found = entered.get()
    request = present_request.get()
    if request is not None and request.is_open:
        found = tuple(dict.fromkeys((*found, *request.transactions)))
    if not found:
        return []
    return [transaction for transaction in found if transaction.library in of_libraries and transaction.is_open()]


def invalidators(terms: Terms, *, is_dependent: bool = False) -> list[Transaction]:
    """Return the caller's transactions that have invalidated something. This is quick while the process has none."""
    is_dependent |= terms.dependent
    if not (invalidating and (terms.transactions or is_dependent)):
        return []
    # A dependent result may have used functions of any cache, so the transactions of all libraries count.
    names = libraries.ALL if is_dependent else terms.transactions
    invalidating.difference_update([transaction for transaction in list(invalidating) if not transaction.is_open()])
    return [transaction for transaction in current(names) if transaction.bypasses_anything]


def written_tables() -> frozenset[str]:
    """Return the tables that the caller's transactions have written. This is quick while the process has no writer."""
    if not (writers := [transaction for transaction in list(invalidating) if transaction.tables]):
        return frozenset()
    shared = [each for each in writers if _is_testing and each.library == libraries.SQLALCHEMY and each.is_open()]
    return frozenset().union(*(transaction.tables for transaction in (*current(libraries.ALL), *shared)))


def tables_of_next_flush() -> frozenset[str]:
    """Return the tables that the caller's sessions would write before a query. This is quick while none has changes."""
    if not unflushed:
        return frozenset()
    unflushed.difference_update([each for each in entered.get() if not each.is_open()])
    return frozenset().union(*(each.tables_of_next_flush() for each in current(libraries.ALL) if each.unflushed_writes))


def share_among_callers() -> None:
    """Let the written tables of each open SQLAlchemy transaction count for all callers from now on.

    A test's fixture often runs all requests in one transaction. A request could otherwise get an outdated result before
    its first statement, because only a statement ties that transaction to the request's context."""
    global _is_testing
    _is_testing = True


def renew(terms: Terms, key: bytes) -> None:
    """Let the caller's transactions go on using the result that a `refresh` has just computed for them.

    The refresh ends by invalidating the key, which would otherwise drop that new result too."""
    for transaction in current(terms.transactions):
        result = transaction.results.get(key)
        if result is not None and result.is_refreshed:
            result.number, result.moment, result.is_refreshed = next(numbers), result.node.moment(), False


@functools.cache
def keep_from_new_threads() -> None:
    """Wrap `Thread.start`, so that a new thread begins outside of its starter's transactions.

    In free-threaded Python, a thread begins with a copy of its starter's context. But the thread has a database
    connection of its own, and in a pool it serves other callers. Python has no hook for the start of a thread."""
    if getattr(sys.flags, "thread_inherit_context", False):
        with install("python.threads", fall_back=_turn_cache_off) as patch:
            patch.wrap(threading.Thread, "start", _outside_of_transactions)


def _turn_cache_off() -> None:
    for library in libraries.BY_NAME.values():
        library.turn_cache_off()


def _outside_of_transactions(start: Callable[..., None]) -> Callable[..., None]:
    @functools.wraps(start)
    def start_outside(*args: object, **kwargs: object) -> None:
        context = contextvars.copy_context()
        context.run(entered.set, ())
        context.run(present_request.set, None)
        context.run(watchers.set, ())
        context.run(start, *args, **kwargs)

    return start_outside


def note_middleware() -> None:
    global _has_middleware
    _has_middleware = True


def has_middleware() -> bool:
    return _has_middleware


@contextlib.contextmanager
def request() -> Iterator[None]:
    """Run the block as one request, which begins without transactions."""
    made = RequestScope()
    tokens = present_request.set(made), entered.set(())
    try:
        yield
    finally:
        made.is_open = False
        greenlets.restore(tokens[0])
        greenlets.restore(tokens[1])

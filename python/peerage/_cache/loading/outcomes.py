"""Classifies the exception of a run once, and carries that verdict to all callers who get the exception.

A predicate in `expected` is called where the exception was raised, because a copy may lack what it reads. Its verdict
travels as a heading of the exception's traceback, since earlier releases refuse an exception with a further field.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable

from ..._base.interruptions import is_interruption, is_own_cancellation
from ..._errors import errors
from ..._native import decode, encode
from ..._node.usage import Outcome
from ..terms import Terms

HEADING = "The predicate in expected= has taken this exception for an answer.\n"
TRACEBACK_AT = 3  # the index of the traceback among the fields of an encoded exception

_HEADING_BYTES = HEADING.encode()


class Judge:
    """Classifies the exceptions of one call, and remembers the outcome of the last one."""

    __slots__ = ("_last", "is_own_abort", "terms")

    def __init__(self, terms: Terms) -> None:
        self.terms = terms
        self.is_own_abort: Callable[[BaseException], bool] = is_own_cancellation
        # This holds the exception's id, because the exception itself would form a cycle with the call's frames.
        self._last: tuple[int, Outcome] | None = None

    def judge(self, error: BaseException) -> Outcome:
        """Return the outcome of a run that has just raised this exception."""
        if isinstance(error, Exception):
            outcome = Outcome.ANSWER if self.terms.expected.judge(error) else Outcome.FAILURE
        elif isinstance(error, SystemExit) and not is_interruption(error):
            outcome = Outcome.FAILURE  # otherwise one bad key would stop one process after the other
        elif self.is_own_abort(error):
            outcome = Outcome.ABORT
        else:
            outcome = Outcome.CANCELLED
        self.note(error, outcome)
        return outcome

    def note(self, error: BaseException, outcome: Outcome) -> None:
        """Record an outcome that was determined elsewhere for this exception."""
        self._last = id(error), outcome

    def outcome_of(self, error: BaseException) -> Outcome:
        """Return the outcome of a run's exception: the recorded one, or else a new verdict."""
        if self._last is not None and self._last[0] == id(error):
            return self._last[1]
        return self.judge(error)

    def expects(self, error: BaseException) -> bool:
        """Return whether an exception that the call has raised is an answer. This calls no predicate."""
        if isinstance(error, self.terms.expected.classes):
            return True
        return self._last is not None and self._last == (id(error), Outcome.ANSWER)

    def may_hide(self, error: BaseException) -> bool:
        """Return whether a stale result may take the place of this exception."""
        if isinstance(error, Exception):
            return not self.expects(error)
        return self._last == (id(error), Outcome.ABORT)


def would_cancel(error: BaseException) -> bool:
    """Return whether this exception would silently end a task or greenlet in which it is raised."""
    greenlet_exit = getattr(sys.modules.get("greenlet"), "GreenletExit", asyncio.CancelledError)
    return isinstance(error, (asyncio.CancelledError, greenlet_exit))


def stand_in_for(abort: BaseException) -> errors.RemoteLoadError:
    """Return the exception that other callers get for an abort."""
    return errors.describe(errors.encode(abort))


def mark_as_answer(encoded: bytes) -> bytes:
    """Return an encoded exception with the verdict that it is an answer."""
    fields = decode(errors.PLAIN, encoded, False)
    fields[TRACEBACK_AT] = HEADING + fields[TRACEBACK_AT]
    return encode(fields, False)[1]


def is_marked(encoded: bytes) -> bool:
    """Return whether a predicate has taken an encoded exception for an answer."""
    return encoded.find(_HEADING_BYTES) >= 0 and is_marked_copy(errors.describe(encoded))


def is_marked_copy(copy: BaseException) -> bool:
    """Return whether a predicate has taken a rebuilt exception for an answer."""
    trace = errors.last_cause(copy)
    return isinstance(trace, errors.RemoteTraceback) and str(trace).startswith("\n" + HEADING)

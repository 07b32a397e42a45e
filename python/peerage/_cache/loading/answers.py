"""Defines the answers that the node can give to a caller who looks a key up and is ready to load it."""

from __future__ import annotations

import enum
from typing import NamedTuple

from ... import _native
from ..._errors import (
    errors,
    trees,  # noqa: F401  (a run may fail for lack of descriptors, and then no import works)
)
from ..._errors.throttled import count_down
from ..._native import Failed, Hit, Load
from ..._node.usage import Outcome
from . import outcomes
from .running import Running


class Verdict(enum.Enum):
    UNCACHED = enum.auto()  # run the function as without a cache
    LOADING = enum.auto()  # another caller has the load, and this one did not want to wait
    HELD = enum.auto()  # two runs have ended, but their transactions have kept the results
    OUTDATED = enum.auto()  # there was a dependent result, but something that it has used is invalidated
    UNREADABLE = enum.auto()  # there is a value or an exception that this process can't decode
    INCOMPLETE = enum.auto()  # there is a value that has lost one of its pieces


class Failure(NamedTuple):
    """The exception of an earlier run. Equal exceptions have the same `encoded`."""

    error: BaseException
    encoded: bytes = b""
    is_kept: bool = True  # False if the caller has waited for that run, instead of finding its stored exception

    def note_in(self, judge: outcomes.Judge) -> BaseException:
        """Tell the call's `judge` whether the exception is an answer or an abort, and return the exception."""
        if outcomes.is_marked(self.encoded) if self.encoded else outcomes.is_marked_copy(self.error):
            judge.note(self.error, Outcome.ANSWER)
        elif not isinstance(self.error, (Exception, SystemExit)):
            judge.note(self.error, Outcome.ABORT)
        return self.error


Answer = Hit | Load | Failure | Verdict

_VERDICTS = {_native.PASS: Verdict.UNCACHED, _native.LOADING: Verdict.LOADING, _native.MISS: Verdict.UNREADABLE}


def decode(said: object, at_owner: bool = False) -> Answer:
    """Turn the engine's reply into an Answer. The value of a Hit may still be a manifest (a list of pieces)."""
    if type(said) is Hit or type(said) is Load:
        return said
    if type(said) is not Failed:
        return _VERDICTS[said]
    if said.encoded == _native.HELD:
        return Verdict.HELD
    if said.encoded == _native.OUTDATED:
        return Verdict.OUTDATED
    error: BaseException | None
    if said.exception is None:
        error = errors.rebuild(said.encoded, may_truncate=at_owner)
        if error is None:
            errors.log_not_rebuilt(said.encoded)
    else:
        error = None if said.exception.claim() else errors.copy_if_consumable(said.encoded)
        if error is None:
            error = _as_it_failed(said.exception.error)
    if error is None and at_owner:  # this process can't run the function to get the real exception
        error = errors.describe(said.encoded)
    if error is None:
        return Verdict.UNREADABLE
    count_down(error)
    return Failure(error, said.encoded, said.is_kept)


def _as_it_failed(error: BaseException) -> BaseException:
    """Return the exception of another caller's load, without the frames of the callers that have raised it since."""
    trace = error.__traceback__
    while trace is not None and trace.tb_frame.f_code is not Running.run.__code__:
        trace = trace.tb_next
    return error.with_traceback(trace)

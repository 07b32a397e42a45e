"""Tells an ASGI application that it lacks the middleware `Transactions`.

Without it, a route does not know what its dependencies have written in other threads, and gets a result from before.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from types import FrameType

from ...processes._event_loops import running_loops, task_frames
from ...processes._stacks import local, search
from ...terms import Terms
from ..transactions import callers
from .unfollowed import report

FIRST_RUNS = 16     # a search takes long, so after so many runs, only those at powers of two look for a request

_runs = itertools.count(1)
_has_reported = False


def check(terms: Terms) -> None:
    """Report once that a run has begun during an ASGI request, although the process has no such middleware."""
    global _has_reported
    if _has_reported or callers.has_middleware():
        return
    number = next(_runs)
    if (number <= FIRST_RUNS or number.bit_count() == 1) and _serves_asgi():
        _has_reported = True
        report(terms.usage, (
            f"{terms.function_name} can't follow the writes of its own request: it has tables=True, and the ASGI "
            "application lacks the middleware Transactions. Until the commit, a route may get a result from before its "
            "dependency's write. Add Transactions from peerage.integrations.sqlalchemy"))


def _serves_asgi() -> bool:
    """Return whether an ASGI request is being handled. A route in a thread has it in a task that waits."""
    loops = running_loops()
    return bool(loops) and (bool(search(_has_request)) or any(_has_request(task_frames(loop)) for loop in loops))


def _has_request(frames: Iterable[FrameType]) -> bool:
    """Return whether one of the frames is a call of an application, with the parameters that ASGI specifies."""
    for frame in frames:
        code = frame.f_code
        if code.co_varnames[: code.co_argcount][-3:] == ("scope", "receive", "send"):
            if isinstance(scope := local(frame, "scope"), dict) and scope.get("type") in ("http", "websocket"):
                return True
    return False

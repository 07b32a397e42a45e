"""Decides whether the response of a write waits until the application returns.

A dependency may commit after the response, so pages must be deleted when the application returns. If the client has
its response by then, it may already have had the page rendered again, and that rendering is lost. So the response
waits, but only for HOLD_S: an application that goes on for longer runs background tasks.

No timer fires while such a task blocks the event loop. So each worker remembers the endpoints that have gone on for
longer, and sends their responses at once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from ..asgi import Message, Scope

HOLD_S = 0.02
SHARED_S = 0.005        # responses within this time share a timer, which costs a third of what a small route does
MESSAGES_MAX = 3        # the start, the body, and the empty end that `BaseHTTPMiddleware` adds
PROMPT_RETURNS = 20     # after this many in a row, the responses of a slow endpoint wait again
ENDPOINTS_MAX = 4096


class Endpoints:
    """Remembers which endpoints return promptly after their response. Starlette names the endpoint in the scope.
    Elsewhere, the whole application counts as one."""

    def __init__(self) -> None:
        self._owed: dict[int, int] = {}     # the prompt returns that each has yet to show

    def may_wait(self, scope: Scope, start: Message) -> bool | None:
        """Return whether this response may wait, or None if its endpoint has not answered before. A stream may not,
        since its client expects each part at once."""
        headers = start.get("headers")
        if start["status"] != 204 and not (type(headers) is list and b"content-length" in dict(headers)):
            return False
        owed = self._owed.get(id(scope.get("endpoint")))
        return None if owed is None else not owed

    def note(self, scope: Scope, seconds: float) -> None:
        """Note for how long the application has gone on after the start of its response."""
        endpoint = id(scope.get("endpoint"))
        if (owed := self._owed.get(endpoint)) is None and len(self._owed) >= ENDPOINTS_MAX:
            self._owed.clear()
        self._owed[endpoint] = PROMPT_RETURNS if seconds > HOLD_S else owed - 1 if owed else 0


class Timer:
    """A timer that several responses share. After HOLD_S, it calls the functions that are still in `waiting`."""

    def __init__(self, loop: asyncio.AbstractEventLoop, now: float) -> None:
        self.waiting: set[Callable[[], None]] = set()
        self.loop, self.shared_until = loop, now + SHARED_S
        loop.call_later(HOLD_S, self._fire)

    def _fire(self) -> None:
        self.shared_until = 0
        while self.waiting:
            self.waiting.pop()()

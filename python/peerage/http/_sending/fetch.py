"""The steps of a fetch that wait for its body, or that follow from a failure (native/core/http/exchange.h).

Most libraries never say whether their caller streams. So a body that is read ahead is awaited for at most READ_AHEAD_S.
"""

from __future__ import annotations

import asyncio
import math
import time
from typing import Any

from ..._adapters.http.headers import Headers
from ..._adapters.http.limits import is_limit, windows_of
from ..._base.interruptions import is_interruption
from ..._errors.throttled import ThrottledError
from ..._throttles._slots import FAILED, NEITHER, SUCCEEDED
from .._model.bodies import PART_BYTES
from .._model.calls import Fault, Reply
from .._model.views import ResponseView
from . import stated_limits
from .pauses import Pause, pause_of
from .refusals import is_of_sdk, refusal_of
from .streams import Stream
from .throttling import Limits

READ_AHEAD_S = 1.0
GLANCE_S = 0.05  # a body of unknown length that ends within this time is not a stream, and holds no slot while unread

_VERDICTS = NEITHER, SUCCEEDED, FAILED  # by `enum http_verdict`


class Fetch(Limits):
    """The latest request that a call has sent. It ends with a `refusal`, or else a response, an `error` or both."""

    refusal: ThrottledError | None = None
    refused_by = ""  # the name of the throttle that has refused the request
    error: Exception | None = None
    is_limited = False  # the response is a rate limit, whichever status carries it
    is_declared = False  # the option `failed` has returned true for the response
    _has_spent_window = False  # the headers show an exhausted limit, so the option `failed` may declare a rate limit
    _early_pause: Pause | None = None  # the pause that the headers have begun, before the body was read

    def forget_fetch(self) -> None:
        """Prepare for a further request."""
        self.refusal = self.error = self._early_pause = None
        self.is_limited = self.is_declared = False

    # Failures.

    def refuse(self, error: Exception, turn_index: int) -> tuple[Reply, str]:
        """Return the response and the reason for a throttle's refusal. Raise any other exception again."""
        if not isinstance(error, ThrottledError) or is_interruption(error):
            raise error
        self.refusal = error
        self.refused_by = self.turns[turn_index].name
        return refusal_of(error, self.call), error.reason

    def note_error(self, error: Exception) -> tuple[int, bool, bool]:
        """Keep an exception of the library, and return it as a `struct http_error`."""
        call = self.call
        self.error = error
        fault = Fault.OTHER if is_interruption(error) else call.errors.fault_of(error)
        if fault is Fault.UPSTREAM and call.is_in_pool_queue:
            fault = Fault.LOCAL
        return fault.value, isinstance(error, call.errors.unsent), fault is Fault.UPSTREAM and self._is_cut_short()

    def _is_cut_short(self) -> bool:
        """Return whether a wait has left the request too little time, although the upstream may be healthy."""
        call = self.call
        timeout_s = call.capped_s(call.read_timeout_s)
        if call.has_queued_in_pool and timeout_s and isinstance(self.error, asyncio.TimeoutError):
            return self.have_succeeded_within(2 * timeout_s)
        if not timeout_s or not call.head_timeout_s or call.head_timeout_s == timeout_s:
            return False
        if time.time() - call.sent_at <= call.head_timeout_s / 2:  # the error came too early for a timeout
            return False
        return call.is_repeat if call.has_awaited_fetch else self.have_succeeded_within(2 * timeout_s)

    def failure(self) -> tuple[Exception | None, bool, bool, bool]:
        """Return for the counts: the exception, whether it is a refusal, `is_limited` and `is_declared`."""
        return self.refusal or self.error, self.refusal is not None, self.is_limited, self.is_declared

    def failure_name(self) -> str:
        """Return what has gone wrong, for the log and the monitors. It contains nothing from the request."""
        if self.is_declared:
            return "a declared failure"
        if self.error is not None:
            return self.call.errors.name_of(self.error)
        return f"HTTP {self.call.status}" if self.call.status else "ThrottledError"

    # Pauses.

    async def heed_head(self) -> tuple[bool, bool]:
        """Begin a pause that the headers ask for. Return whether they show a limit, and whether the body might."""
        status = self.call.status
        headers = self.headers
        self.is_limited = is_limit(status, headers)
        has_predicate = any(turn.has_predicate for turn in self.turns)
        self._has_spent_window = has_predicate and any(each.is_spent for each in windows_of(headers))
        may_state_limit = self._has_spent_window or stated_limits.may_be_stated(self.call, status, headers)
        # Only the body distinguishes one API key's limit from an outage, and AWS's throttling from other limits.
        if not (may_state_limit and (status >= 500 or is_of_sdk(self.call))):
            self._early_pause = pause_of(status, headers)
            await self.obey(self._early_pause, headers)
        return self.is_limited, may_state_limit

    async def heed_body(self, may_be_declared: bool) -> bool:
        """Begin a pause that the body asks for, and return whether the response is a limit."""
        status = self.call.status
        headers = self.headers
        stated_s = stated_limits.pause_s(self.call, status, headers, self.call.content or b"")
        self.is_limited |= stated_s is not None
        if self._early_pause is None or stated_s is not None:
            is_judged = may_be_declared and self._has_spent_window and stated_s is None
            is_declared = is_judged and self.declares_failure(self.view())
            await self.obey(pause_of(status, headers, stated_s, is_declared=is_declared), headers)
        return self.is_limited

    # The body.

    async def read(self, length: int | None, bytes_max: int | None, needs_content: bool, is_short: bool) -> Any:
        """Wait for as much of the body as the caller allows. If reading fails, the caller gets that error later."""
        call = self.call
        body = call.incoming
        if call.sending is not None:
            body.watcher = call.sending
        counts_streams = any(turn.counts_streams for turn in self.turns)
        if needs_content or not body.arrives_unread:
            if length == 0:
                await body.read_ahead(math.inf)
            elif call.reads_all():
                await body.read_ahead(math.inf, on_wait=self.note_progress)
            elif bytes_max is not None:
                wait_s = READ_AHEAD_S if needs_content or counts_streams else GLANCE_S
                await body.read_ahead(bytes_max, wait_s, self.note_progress)
            elif counts_streams and is_short:
                await body.read_ahead(PART_BYTES, GLANCE_S)
        if body.error is not None:
            return False, None, body.bytes_ahead, self.note_error(body.error)
        return body.is_whole, body.content() if body.is_whole and needs_content else None, body.bytes_ahead, None

    async def note_progress(self) -> None:
        """Do nothing before a wait for the body. `Waiter` overrides this, because only a read may have waiters."""

    def follow(self) -> None:
        """Let the streaming body hold the request's slots."""
        Stream(Limits(self.call), self.headers).follow(self.call.incoming)

    async def end_turns(self, verdict: int, is_aborted: bool, refunds: bool, settles: bool) -> None:
        """Settle the cost, and give the slots back."""
        if refunds:
            self.refund()
        if settles:
            self.settle(self.view())
        outcome = _VERDICTS[verdict]
        await self.leave(outcome, self.failure_name() if outcome == FAILED else "", is_aborted=is_aborted)

    async def close(self) -> None:
        """Drop the upstream's response, which its caller does not get."""
        try:
            await self.call.close()
        finally:
            if self.call.opened_body is not None:
                await self.call.opened_body.end()

    @property
    def headers(self) -> Headers:
        return self.call.response_headers

    def view(self) -> ResponseView:
        return ResponseView(self.call, self.call.status, self.headers, self.call.content or b"")

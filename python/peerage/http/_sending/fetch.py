"""Carries out the steps of an exchange that concern the upstream and the throttles (native/core/http/exchange.h).

Most libraries never say whether their caller streams. So a body that is read ahead is awaited for at most READ_AHEAD_S.
"""

from __future__ import annotations

import asyncio
import math
import time
from typing import Any

from ..._adapters.http.headers import Headers
from ..._adapters.http.limits import is_limit, windows_of
from ..._base.interruptions import expected, is_interruption
from ..._errors.throttled import ThrottledError
from ..._native import Sending, is_event_stream
from ..._node.writes import new_tuple
from ..._throttles._slots import FAILED, NEITHER, SUCCEEDED
from .._model.bodies import PART_BYTES, Body, Progress
from .._model.calls import Call, Fault
from .._model.records import Reply, lowered
from .._model.views import ResponseView
from . import stated_limits
from .aws_errors import is_of_sdk
from .pauses import Pause, pause_of
from .refusals import refusal_of
from .streams import Stream
from .throttling import Limits

READ_AHEAD_S = 1.0
GLANCE_S = 0.05  # a body without a length that ends in this time is no stream, so it holds no slot while it is unread

_VERDICTS = NEITHER, SUCCEEDED, FAILED  # by `enum http_verdict`


class Fetch:
    """The latest request that a call has sent. In the end it has a `refusal`, or else a `reply`, an `error` or both."""

    call: Call
    limits: Limits
    on_progress: Progress | None = None  # it is called before each wait for the body
    refusal: ThrottledError | None = None
    sending: Sending | None = None  # while the monitors see the fetch
    reply: Reply | None = None
    error: Exception | None = None
    sent_at: float | None = None  # by `time.time`
    has_failed = True  # until the exchange says otherwise
    is_limited = False  # the response is a rate limit, whichever status carries it
    is_declared = False  # the option `failed` has returned true for the response
    _has_ended = False  # the upstream has sent all of the body
    _has_spent_window = False  # the option `failed` may take the response for a limit
    _early_pause: Pause | None = None  # the one that the headers have begun

    def forget_fetch(self) -> None:
        """Prepare for a further request."""
        self.refusal = self.reply = self.error = self.sent_at = self._early_pause = None
        self.is_limited = self.is_declared = self._has_ended = False
        self.has_failed = True

    async def enter_and_send(self, conditions: Headers) -> tuple[Any, ...]:
        """Wait for the request's turn, and send it with these further headers."""
        call = self.call
        limits = self.limits
        try:
            await limits.enter()
        except expected(ThrottledError) as refusal:
            self.refusal = refusal
            return refusal_of(refusal, call), None, refusal.reason
        self.sent_at = time.time()
        if self.sending is not None:
            self.sending.sent()
        if call.method not in ("GET", "HEAD") and not call.may_be_stored:
            call.waited_s = 0.0  # a write keeps its whole timeout, after which nobody would know its outcome
        try:
            reply = await call.send(conditions)
        except Exception as error:  # `raise_error` raises it
            return None, self._note_error(error), ""
        self.reply = reply
        if self.sending is not None:
            self.sending.head(reply.status, is_event_stream(reply.headers))
        of_library = call.can_read_ahead, limits.are_set and call.can_flow
        of_limits = limits.are_set, limits.settles, limits.has_predicate
        is_graphql = call.method == "POST" and stated_limits.is_graphql(call, reply.status)
        return reply, None, "", self.sent_at, time.time(), *of_library, *of_limits, is_graphql

    def _note_error(self, error: Exception) -> tuple[int, bool, bool]:
        """Keep an exception of the library, and return it as a `struct http_error`."""
        call = self.call
        self.error = error
        fault = Fault.OTHER if is_interruption(error) else call.errors.fault_of(error)
        if fault is Fault.UPSTREAM and call.is_in_pool_queue:
            fault = Fault.LOCAL
        return fault.value, isinstance(error, call.errors.unsent), fault is Fault.UPSTREAM and self._is_cut_short()

    def _is_cut_short(self) -> bool:
        """Return whether a wait has left the request too little time, while the upstream may be well."""
        call = self.call
        timeout_s = call.capped_s(call.read_timeout_s)
        if call.has_queued_in_pool and timeout_s and isinstance(self.error, asyncio.TimeoutError):
            return self.limits.have_succeeded_within(2 * timeout_s)
        if not timeout_s or not call.head_timeout_s or call.head_timeout_s == timeout_s:
            return False
        assert self.sent_at is not None
        if time.time() - self.sent_at <= call.head_timeout_s / 2:  # it was no timeout
            return False
        return call.is_repeat if call.has_awaited_fetch else self.limits.have_succeeded_within(2 * timeout_s)

    # Pauses.

    async def heed_head(self) -> tuple[bool, bool]:
        """Begin a pause that the headers ask for. Return whether they show a limit, and whether the body may."""
        assert self.reply is not None
        status = self.reply.status
        headers = self.headers
        self.is_limited = is_limit(status, headers)
        self._has_spent_window = self.limits.has_predicate and any(each.is_spent for each in windows_of(headers))
        may_state_limit = self._has_spent_window or stated_limits.may_be_stated(self.call, status, headers)
        # Only the body tells one key's limit from an outage, and AWS's throttling from other limits.
        if not (may_state_limit and (status >= 500 or is_of_sdk(self.call))):
            self._early_pause = pause_of(status, headers)
            await self.limits.obey(self._early_pause, headers)
        return self.is_limited, may_state_limit

    async def heed_body(self, may_be_declared: bool) -> bool:
        """Begin a pause that the body asks for, and return whether the response is a limit."""
        assert self.reply is not None
        status = self.reply.status
        headers = self.headers
        stated_s = stated_limits.pause_s(self.call, status, headers, self.reply.body)
        self.is_limited |= stated_s is not None
        if self._early_pause is None or stated_s is not None:
            is_judged = may_be_declared and self._has_spent_window and stated_s is None
            is_declared = is_judged and self.limits.declares_failure(self.view())
            await self.limits.obey(pause_of(status, headers, stated_s, is_declared=is_declared), headers)
        return self.is_limited

    # The body.

    async def read(self, length: int | None, bytes_max: int | None, needs_content: bool, is_short: bool) -> Any:
        """Read as much of the body as its caller allows. An error in it is left for that caller to meet."""
        body = self.call.incoming
        if not needs_content and (length == 0 or body.has_arrived(length)):
            self._has_ended = True
            return True, None, 0, None
        if self.sending is not None:
            body.watcher = self.sending
        counts_streams = self.limits.counts_streams
        if needs_content or not body.arrives_unread:
            if length == 0 or (bytes_max is not None and body.has_arrived(length)):
                await body.read_ahead(math.inf)
            elif self.call.reads_all():
                await body.read_ahead(math.inf, on_wait=self.on_progress)
            elif bytes_max is not None:
                wait_s = READ_AHEAD_S if needs_content or counts_streams else GLANCE_S
                await body.read_ahead(bytes_max, wait_s, self.on_progress)
            elif counts_streams and is_short:
                await body.read_ahead(PART_BYTES, GLANCE_S)
        if body.error is not None:
            return False, None, body.bytes_ahead, self._note_error(body.error)
        self._has_ended = body.is_whole
        content = None
        if body.is_whole and needs_content:
            assert self.reply is not None
            content = body.content()
            self.reply = new_tuple(Reply, (*self.reply[:4], content))
        return body.is_whole, content, body.bytes_ahead, None

    def follow(self) -> None:
        """Let the flowing body hold the request's slots."""
        assert self.reply is not None
        Stream(self.call, self.limits, self.reply.status, self.headers).follow(self.call.incoming)

    async def leave(self, verdict: int, is_aborted: bool, refunds: bool, settles: bool) -> None:
        """Settle the cost, and give the slots back."""
        limits = self.limits
        if refunds:
            limits.refund()
        if settles:
            limits.settle(self.view())
        outcome = _VERDICTS[verdict]
        await limits.leave(outcome, self.failure_name() if outcome == FAILED else "", is_aborted=is_aborted)

    async def hang_up(self) -> None:
        await self.call.close()

    async def close(self, sends_again: bool) -> None:
        """Drop the upstream's response, which its caller does not get."""
        try:
            await self.call.close()
        finally:
            await self.call.incoming.end()
        if sends_again:
            self.call.incoming = Body()

    # What others see of it.

    @property
    def headers(self) -> Headers:
        """The reply's headers, with their names in lower case."""
        return [] if self.reply is None else lowered(self.reply.headers)

    @property
    def is_flowing(self) -> bool:
        """Whether the upstream may still be sending the body."""
        return self.reply is not None and self.error is None and not self._has_ended

    def view(self) -> ResponseView:
        assert self.reply is not None
        return ResponseView(self.call, self.reply.status, self.headers, self.reply.body)

    def failure_name(self) -> str:
        """Return what has gone wrong, for the log and the monitors. It has nothing of the request."""
        if self.is_declared:
            return "a declared failure"
        if self.error is not None:
            return self.call.errors.name_of(self.error)
        return "ThrottledError" if self.reply is None else f"HTTP {self.reply.status}"

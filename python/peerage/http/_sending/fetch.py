"""Sends one request within its throttles, and tells the circuit breaker how that has ended.

The body is read ahead only if somebody besides its caller needs its content or its end. Most libraries never say
whether their caller streams, so we then wait for it for at most READ_AHEAD_S.
"""

from __future__ import annotations

import asyncio
import math
import time

from ..._adapters.http.headers import Headers
from ..._adapters.http.limits import is_limit, windows_of
from ..._base.interruptions import expected, is_interruption
from ..._errors.throttled import ThrottledError
from ..._node.writes import new_tuple
from ..._throttles._slots import FAILED, NEITHER, SUCCEEDED
from .._model import cache_rules
from .._model.bodies import PART_BYTES, Progress
from .._model.cache_rules import Reply, is_failure
from .._model.cache_status import CacheStatus
from .._model.calls import Call, Fault
from .._model.views import ResponseView
from . import stated_limits
from .answers import Answer, own_answer, refused_answer
from .aws_errors import is_of_sdk
from .pauses import pause_of
from .refusals import refusal_of
from .streams import Stream
from .throttling import Limits

# These stay unread, because their caller may need the socket: for another protocol, or for its authentication.
UNREAD_STATUSES = 101, 401, 407
READ_AHEAD_S = 1.0
GLANCE_S = 0.05  # a body without a length that ends in this time is no stream, so it holds no slot while it is unread


class Fetch:
    """One request to the upstream. After `run`, it has a `refusal`, or else a `reply`, an `error` or both.

    An error in the body is not raised here. The caller meets it when it reads the body, as with a bare client."""

    def __init__(self, call: Call, limits: Limits, *, is_write: bool = False) -> None:
        self._needs_end = is_write or limits.are_set
        self._has_ended = False  # the upstream has sent all of the body
        self._may_state_limit = False  # the body may decide on a pause
        self._stated_s: float | None = None  # the pause for a limit that its body states
        self.call = call
        self.limits = limits
        self.refusal: ThrottledError | None = None
        self.reply: Reply | None = None
        self.headers: Headers = []  # the reply's headers, with their names in lower case
        self.length: int | None = None  # the length that those headers state, if anybody needs the body
        self.is_whole = False  # the reply has all of the body. Otherwise it has none of it
        self.error: Exception | None = None
        self.fault: Fault | None = None  # whose fault the error is
        self.has_failed = True  # until a reply has come that is no failure
        self.sent_at: float | None = None  # by `time.time`

    async def close(self) -> None:
        """Drop the upstream's response, which its caller does not get."""
        try:
            await self.call.close()
        finally:
            await self.call.incoming.end()

    async def run(self, conditions: Headers, on_progress: Progress | None = None) -> None:
        """Send the request with these further headers. `on_progress` is called before each wait for the body."""
        try:
            try:
                await self.limits.enter()
            except expected(ThrottledError) as refusal:
                self.refusal = refusal
            else:
                await self._exchange(conditions, on_progress)
            await self._leave()
        except GeneratorExit:  # nothing may be awaited now, and the slot goes back when it is freed
            raise
        except BaseException:
            try:
                await self.close()
            finally:
                await self.limits.leave(NEITHER, is_aborted=True)
            raise

    async def _exchange(self, conditions: Headers, on_progress: Progress | None) -> None:
        self.sent_at = time.time()
        if self.call.method not in ("GET", "HEAD") and not self.call.may_be_stored:
            self.call.waited_s = 0.0  # a write keeps its whole timeout, after which nobody would know its outcome
        try:
            reply = await self.call.send(conditions)
        except Exception as error:  # `answer` raises it
            self._note_error(error)
            return
        self.reply = reply
        self.headers = cache_rules.lowered(reply.headers)
        self.has_failed = reply.status >= 400 and (is_failure(reply.status) or self.is_limited)
        if (
            reply.status < 400
            and not self.limits.has_predicate
            and not stated_limits.is_graphql(self.call, reply.status)
        ):
            await self._take_body(reply, conditions, on_progress)
        else:
            await self._take_body_and_pause(reply, conditions, on_progress)

    async def _take_body_and_pause(self, reply: Reply, conditions: Headers, on_progress: Progress | None) -> None:
        """Take the body of a response that may ask for a pause, and begin that pause."""
        may_be_declared = self.limits.has_predicate and any(each.is_spent for each in windows_of(self.headers))
        self._may_state_limit = may_be_declared or stated_limits.may_be_stated(self.call, reply.status, self.headers)
        early = None
        # Only the body tells one key's limit from an outage, and AWS's throttling from other limits.
        if not (self._may_state_limit and (reply.status >= 500 or is_of_sdk(self.call))):
            early = pause_of(reply.status, self.headers)
            await self.limits.obey(early, self.headers)
        await self._take_body(reply, conditions, on_progress)
        assert self.reply is not None
        self._stated_s = stated_limits.pause_s(self.call, reply.status, self.headers, self.reply.body)
        self.has_failed |= self._stated_s is not None
        if early is None or self._stated_s is not None:
            is_judged = may_be_declared and self.is_whole and reply.status != 304 and not self.has_failed
            is_declared = is_judged and self.limits.declares_failure(self.view())
            pause = pause_of(reply.status, self.headers, self._stated_s, is_declared=is_declared)
            await self.limits.obey(pause, self.headers)

    async def _take_body(self, reply: Reply, conditions: Headers, on_progress: Progress | None) -> None:
        needs_content = self._needs_content(reply.status)
        if not (needs_content or self._needs_end) or reply.status in UNREAD_STATUSES or not self.call.can_read_ahead:
            return
        body = self.call.incoming
        self.length = cache_rules.stated_length(self.headers)
        length = self.length if cache_rules.has_body(self.call.method, reply.status) else 0
        if not needs_content and (length == 0 or body.has_arrived(length)):
            self._has_ended = True
            return
        if needs_content or not body.arrives_unread:
            wait_s = READ_AHEAD_S if needs_content or self.limits.counts_streams else GLANCE_S
            await self._read_ahead(reply.status, length, wait_s, on_progress)
        if body.error is not None:
            self._note_error(body.error)
        elif body.is_whole:
            self._has_ended = True
            if needs_content:
                self.is_whole = True
                self.reply = new_tuple(Reply, (*reply[:4], body.content()))
        if conditions and reply.status == 304:  # its caller gets the stored response
            await self.call.close()

    def _needs_content(self, _status: int) -> bool:
        """Return whether anybody besides the caller needs the content of this response."""
        return self.limits.settles or self._may_state_limit

    async def _read_ahead(self, status: int, length: int | None, wait_s: float, on_progress: Progress | None) -> None:
        """Read as much of the body as its caller allows. One who may be streaming waits for at most `wait_s`."""
        body = self.call.incoming
        bytes_max = self._read_ahead_max(status)
        if length == 0 or (bytes_max is not None and body.has_arrived(length)):
            await body.read_ahead(math.inf)
        elif self.call.reads_all():
            await body.read_ahead(math.inf, on_wait=on_progress)
        elif bytes_max is not None:
            await body.read_ahead(bytes_max, wait_s, on_progress)
        elif self.limits.counts_streams and self._is_short(PART_BYTES):
            await body.read_ahead(PART_BYTES, GLANCE_S)

    def _read_ahead_max(self, status: int) -> int | None:
        """Return how much of the body is read ahead for a caller who may be streaming. None: it is left untouched."""
        may_be_short = self._may_state_limit or self.length is not None
        return PART_BYTES if may_be_short and self._is_short(PART_BYTES) else None

    def _is_short(self, bytes_max: int) -> bool:
        """Return whether the body may end soon and within this size, so that it is worth reading ahead."""
        return (self.length or 0) <= bytes_max and not cache_rules.is_event_stream(self.headers)

    def _note_error(self, error: Exception) -> None:
        self.error = error
        self.has_failed = True
        self.fault = Fault.OTHER if is_interruption(error) else self.call.errors.fault_of(error)
        if self.fault is Fault.UPSTREAM and self.call.is_in_pool_queue:
            self.fault = Fault.LOCAL

    def view(self) -> ResponseView:
        assert self.reply is not None
        return ResponseView(self.call, self.reply.status, self.headers, self.reply.body)

    async def _leave(self) -> None:
        """Settle the cost and give the slots back, or leave both to the end of a flowing body."""
        if self.reply is None:
            if self.refusal is not None or isinstance(self.error, self.call.errors.unsent):
                self.limits.refund()
        elif self.limits.are_set and self.is_flowing and 200 <= self.reply.status < 400 and self.call.can_flow:
            Stream(self.call, self.limits, self.reply.status, self.headers).follow(self.call.incoming)
            return
        elif self.is_whole and self.limits.settles:
            self.limits.settle(self.view())
        if self.error is not None:
            outcome = FAILED if self.fault is Fault.UPSTREAM and not self._is_cut_short() else NEITHER
            await self.limits.leave(outcome, self.failure_name(), is_aborted=True)
        elif self.reply is None:
            await self.limits.leave(NEITHER)
        elif self.reply.status >= 500 and not self.is_limited:
            await self.limits.leave(FAILED, self.failure_name())
        else:
            await self.limits.leave(SUCCEEDED)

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

    @property
    def is_limited(self) -> bool:
        """Whether the response is a rate limit, whichever status carries it."""
        return self._stated_s is not None or (self.reply is not None and is_limit(self.reply.status, self.headers))

    @property
    def is_flowing(self) -> bool:
        """Whether the upstream may still be sending the body."""
        return self.reply is not None and self.error is None and not self._has_ended

    @property
    def may_have_written(self) -> bool:
        """Whether the upstream may have applied the request. It also holds while `run` is interrupted."""
        if self.reply is not None:
            return cache_rules.may_have_written(self.reply.status)
        if self.error is not None:
            return not isinstance(self.error, self.call.errors.unsent)
        return self.sent_at is not None

    def failure_name(self) -> str:
        """Return what has gone wrong, for the log and the monitors. It has nothing of the request."""
        if self.error is not None:
            return self.call.errors.name_of(self.error)
        if self.reply is not None:
            return f"HTTP {self.reply.status}"
        return "ThrottledError"

    def answer(self, status: CacheStatus) -> Answer:
        """Return what the library would have returned, or raise what it would have raised."""
        if self.refusal is not None:
            return refused_answer(self.call, refusal_of(self.refusal, self.call), self.refusal.reason)
        if self.reply is None:
            assert self.error is not None
            raise self.error
        return own_answer(self.reply, status, has_failed=self.has_failed)

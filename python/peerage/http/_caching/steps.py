"""Drives an exchange: it names a step, and the method of that name carries the step out.

native/core/http/exchange.h decides, and describes each step. `Fetch` has those that concern the upstream, `Steps` those
of any request, and `Read` in reads.py those that concern the store.
"""

from __future__ import annotations

from typing import Any, Protocol

from ..._adapters.http.headers import Headers
from ..._base.interruptions import is_interruption
from ..._native import Error, Exchange
from ..._node.writes import new_tuple
from .._model.calls import Call, encoded, once
from .._model.inference import model_of
from .._model.records import Reply
from .._sending.answers import Answer
from .._sending.fetch import Fetch
from .._sending.throttling import Limits
from . import writes
from .invalidation import Fleets
from .origin_counts import Origin
from .shared_failures import FetchError

UNCACHED, OTHER, READ, UNSEEN = range(4)  # `enum http_role`
_OF_CACHE, _ERROR, _CANCELLED = range(1, 4)  # `enum http_trouble`
_FROM_UPSTREAM, _FROM_FAILURE, _FROM_TROUBLE = range(1, 4)  # `enum http_source`
_FOLLOW, HINT = 1, 2  # the bits of `HTTP_SEQUEL_*`


class Covering(Protocol):
    """All that applies to one request."""

    def limits_of(self, call: Call) -> Limits: ...
    def fleets_of(self, url: str) -> Fleets: ...


class Steps(Fetch):
    """One call on its way. For a client without a cache, `origin` is None."""

    trouble: BaseException | None = None  # the last exception of a step
    fleets: Fleets  # those in which a write invalidates

    def __init__(self, cover: Covering, call: Call, origin: Origin | None) -> None:
        self.cover = cover
        self.call = call
        self.origin = origin

    @once
    def limits(self) -> Limits:  # type: ignore[override]
        return self.cover.limits_of(self.call)

    async def run(self, exchange: Exchange, first_result: object = None) -> Answer:
        """Carry out all steps, count the request, and return its answer or raise its exception."""
        try:
            name, arguments, is_awaited = exchange.resume(first_result)
            while name is not None:
                try:
                    step = getattr(self, name)
                    name, arguments, is_awaited = exchange.resume(
                        await step(*arguments) if is_awaited else step(*arguments)
                    )
                except BaseException as error:  # the exchange cleans up, and then says whether it is raised
                    name, arguments, is_awaited = self._take_trouble(exchange, error)
            reply, source, outcome, forward, detail = arguments
            if self.origin is not None and not self.call.has_reached_hook:
                self.origin.request(outcome, forward, detail, source == _FROM_TROUBLE)
            if self.trouble is not None and source == _FROM_TROUBLE:
                raise self.trouble
            shared = self.shared_error() if source == _FROM_FAILURE else None
            return new_tuple(Answer, (reply and new_tuple(Reply, reply), source == _FROM_UPSTREAM, shared))
        except BaseException as error:  # an interruption can also come between two steps
            self.release()
            self.trouble = error
            self.count_fetch(True, False, False, False, "")
            raise
        finally:
            self.trouble = None  # its traceback refers to us

    def _take_trouble(self, exchange: Exchange, error: BaseException) -> tuple[Any, ...]:
        """Tell the exchange of an exception, and return its next step."""
        self.trouble = error
        if not isinstance(error, Exception) or is_interruption(error):
            trouble = _CANCELLED
        else:
            trouble = _OF_CACHE if isinstance(error, (Error, FetchError)) else _ERROR
        step = exchange.fail(trouble, self.sent_at is not None)
        # A dropped coroutine may await nothing, and its slots go back when they are freed.
        while isinstance(error, GeneratorExit) and step[0] is not None:
            name, arguments, is_awaited = step
            step = exchange.fail(trouble, True) if is_awaited else exchange.resume(getattr(self, name)(*arguments))
        return step

    def release(self) -> None:
        """Pass all open loads on. Only a read has any."""

    def shared_error(self) -> Exception | None:
        """Return the error of another caller's failure. Only a read can share one."""
        return None

    # The steps.

    def send(self, conditions: Headers, cause: int, is_for_cache: bool, _is_awaited: bool) -> Any:
        if self.origin is not None:
            model = (model_of(self.call) or "").encode(errors="replace")
            self.sending = self.origin.begin(encoded(self.call.method), model, cause, is_for_cache)
        return self.enter_and_send(conditions)

    async def invalidate(self, has_succeeded: bool, is_flowing: bool) -> None:
        """Invalidate what a write may have changed. A streamed write does that again at its end."""
        arguments = self.fleets, self.call, self.headers
        await writes.invalidate_after(*arguments, has_succeeded=has_succeeded)
        if is_flowing:
            self.call.incoming.on_end(lambda _error: writes.invalidate_after(*arguments, has_succeeded=has_succeeded))

    def count_fetch(self, is_abandoned: bool, has_failed: bool, is_stored: bool, is_new: bool, why: str) -> int:
        """Count the fetch, and return the bits of what is left to do."""
        self.has_failed = has_failed
        sending = self.sending
        self.sending = None
        if sending is None or self.origin is None:
            return 0
        sequel = sending.end(
            is_abandoned=is_abandoned,
            has_failed=has_failed,
            is_stored=is_stored,
            is_new=is_new,
            unstored=why,
            url=encoded(self.call.url),
            error=self.refusal or (self.trouble if is_abandoned else self.error),
            is_refused=self.refusal is not None,
            is_limited=self.is_limited,
            is_declared=self.is_declared,
            is_flowing=self.is_flowing,
            is_followed=self.call.incoming.is_followed,
            is_counted_elsewhere=self.call.has_reached_hook,
        )
        if sequel & _FOLLOW:
            self.origin.follow(sending, self.call)
        return sequel

    def raise_error(self, is_shared: bool) -> None:
        error = self.shared_error() if is_shared else self.error
        assert error is not None
        raise error

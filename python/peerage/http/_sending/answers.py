"""The answer that a hook turns into its library's response, with its `Age` and `Cache-Status` (RFC 9211)."""

from __future__ import annotations

import math
from typing import NamedTuple

from ..._node.writes import new_tuple
from .._model.cache_rules import Reply
from .._model.cache_status import HEADER, CacheStatus, header_value
from .._model.calls import Call


class Answer(NamedTuple):
    """A response for any library. The last header of its reply is our `Cache-Status`."""

    reply: Reply
    status: CacheStatus
    is_own: bool = False  # it is the response that the call's `send` has got, and `Cache-Status` is all that we add
    error: Exception | None = None  # of a response that peerage has made: reading its body raises this
    has_failed: bool = False  # it is a failure of the upstream, which no stale response hides

    @property
    def cache_status(self) -> str:
        """Our member of the header `Cache-Status`, if the answer `is_own`."""
        return header_value(self.status).decode()


def own_answer(reply: Reply, status: CacheStatus, *, has_failed: bool) -> Answer:
    """Return the answer for the caller who has sent the request."""
    code, reason, version, headers, body = reply
    reply = new_tuple(Reply, (code, reason, version, [*headers, (HEADER, header_value(status))], body))
    return new_tuple(Answer, (reply, status, True, None, has_failed))


def made_answer(call: Call, reply: Reply, status: CacheStatus) -> Answer:
    return _made(call, reply, status, (HEADER, header_value(status)))


def stored_answer(call: Call, reply: Reply, age_s: float, fresh_s: float, status: CacheStatus) -> Answer:
    """Return the answer with a stored response of this age, which is fresh up to the age `fresh_s`."""
    ours = header_value(status, math.floor(fresh_s - age_s))
    return _made(call, reply, status, (b"Age", b"%d" % age_s), (HEADER, ours))


def refused_answer(call: Call, refusal: Reply, reason: str) -> Answer:
    return made_answer(call, refusal, CacheStatus(detail=reason))


def not_cached_answer(call: Call) -> Answer:
    """Return the answer to `only-if-cached` without a stored response (RFC 9111, 5.2.1.7)."""
    reply = Reply(504, b"Gateway Timeout", b"HTTP/1.1", [(b"Content-Length", b"0")])
    return made_answer(call, reply, CacheStatus(detail="only-if-cached"))


def _made(call: Call, reply: Reply, status: CacheStatus, *more_headers: tuple[bytes, bytes]) -> Answer:
    code, reason, version, headers, body = reply
    reply = new_tuple(Reply, (code, reason, version, [*headers, *more_headers], b"" if call.method == "HEAD" else body))
    return new_tuple(Answer, (reply, status, False, None, False))

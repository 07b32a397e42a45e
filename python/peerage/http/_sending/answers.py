"""The answer that a hook turns into its library's response, with its `Age` and `Cache-Status` (RFC 9211)."""

from __future__ import annotations

import math
from typing import NamedTuple

from .._model.cache_rules import Reply
from .._model.cache_status import HEADER, CacheStatus, header_value
from .._model.calls import Call
from .._model.entries import Entry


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
    return Answer(_with_headers(reply, (HEADER, header_value(status))), status, True, None, has_failed)


def made_answer(call: Call, reply: Reply, status: CacheStatus) -> Answer:
    return _made(call, reply, status, (HEADER, header_value(status)))


def stored_answer(call: Call, entry: Entry, status: CacheStatus, *more_headers: tuple[bytes, bytes]) -> Answer:
    age_s, fresh_s = entry.lifetime[:2]
    ours = header_value(status, math.floor(fresh_s - age_s))
    return _made(call, entry.reply, status, *more_headers, (b"Age", b"%d" % age_s), (HEADER, ours))


def refused_answer(call: Call, refusal: Reply, reason: str) -> Answer:
    return made_answer(call, refusal, CacheStatus(detail=reason))


def not_cached_answer(call: Call) -> Answer:
    """Return the answer to `only-if-cached` without a stored response (RFC 9111, 5.2.1.7)."""
    reply = Reply(504, b"Gateway Timeout", b"HTTP/1.1", [(b"Content-Length", b"0")])
    return made_answer(call, reply, CacheStatus(detail="only-if-cached"))


def _made(call: Call, reply: Reply, status: CacheStatus, *more_headers: tuple[bytes, bytes]) -> Answer:
    if call.method == "HEAD":
        reply = reply._replace(body=b"")
    return Answer(_with_headers(reply, *more_headers), status)


def _with_headers(reply: Reply, *more_headers: tuple[bytes, bytes]) -> Reply:
    status, reason, version, headers, body = reply
    return Reply(status, reason, version, [*headers, *more_headers], body)

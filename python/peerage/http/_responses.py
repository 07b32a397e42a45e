"""Makes the responses that have not come from the upstream just now, with their `Age` and `Cache-Status` (RFC 9211)."""

from __future__ import annotations

import math
from typing import Any

from ._calls import Call
from ._entries import Entry
from ._rules import Reply


def cache_status(parameters: bytes) -> bytes:
    """Return our member of the header `Cache-Status`."""
    return b"peerage; " + parameters


def made_response(call: Call, reply: Reply, parameters: bytes, *more_headers: tuple[bytes, bytes]) -> Any:
    status, reason, version, headers, body = reply
    headers = [*headers, *more_headers, (b"Cache-Status", cache_status(parameters))]
    return call.response_of(Reply(status, reason, version, headers, b"" if call.method == "HEAD" else body))


def stored_response(call: Call, entry: Entry, parameters: bytes, *more_headers: tuple[bytes, bytes]) -> Any:
    age_s, fresh_s = entry.lifetime[:2]
    parameters += b"; ttl=%d" % math.floor(fresh_s - age_s)
    return made_response(call, entry.reply, parameters, *more_headers, (b"Age", b"%d" % age_s))


def refused_response(call: Call, refusal: Reply, reason: str) -> Any:
    return made_response(call, refusal, b"detail=" + reason.encode())

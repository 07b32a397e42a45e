"""The response for a request that a throttle has refused.

A refusal is a response, because SDKs retry after its `Retry-After`, but would give up on an exception.
"""

from __future__ import annotations

import json
import math

from ..._errors.throttled import ThrottledError
from .._model.calls import Call, Reply
from . import aws_errors


def refusal_of(error: ThrottledError, call: Call) -> Reply:
    """Return a 429 for a limit or a pause, and a 503 otherwise. Its body has a form that the caller's SDK can parse."""
    is_limit = error.reason in ("paused", "rate")
    text = f"peerage has not sent this request: {error}"
    content = aws_errors.error_for(call, text, is_limit=is_limit)
    if content is None:
        details = {"type": "rate_limit" if is_limit else "unavailable", "code": error.reason, "message": text}
        # GitHub and AWS read "message", Slack reads "ok", and Discord reads "retry_after".
        fields = {"message": text, "error": details, "ok": False, "__type": aws_errors.code_of(is_limit=is_limit)}
        fields["retry_after"] = error.retry_after
        content = aws_errors.Content([(b"Content-Type", b"application/json")], json.dumps(fields).encode())
    body = content.body
    headers = [
        (b"Retry-After", b"%d" % math.ceil(error.retry_after)),
        (b"Via", b"1.1 peerage"),  # discord.py takes a 429 without it for a ban, and does not retry
        *content.headers,
        (b"Content-Length", b"%d" % len(body)),
    ]
    if is_limit:
        return 429, b"Too Many Requests", b"HTTP/1.1", headers, body
    return 503, b"Service Unavailable", b"HTTP/1.1", headers, body

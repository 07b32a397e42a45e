"""Recognizes a JSON Web Key or a set of them (RFC 7517).

A client fetches its provider's keys again when a token names an unknown one. A cached set would then fail each login.
"""

from __future__ import annotations

import json

from ..._adapters.http.headers import Headers
from ..._base.interruptions import expected
from . import content_codings

BODY_BYTES_MAX = 1_000_000
HEAD_BYTES = 2048


def are_in(body: bytes, headers: Headers) -> bool:
    """Return whether a body is such a key or set. Of most other bodies, only the first bytes are looked at."""
    if len(body) > BODY_BYTES_MAX:
        return False
    try:
        head = content_codings.Decoder(headers).decode(body[:HEAD_BYTES])
        if head and b'"keys"' not in head and b'"kty"' not in head:  # some codings yield nothing for partial input
            return False
        plain = content_codings.decoded(body, headers)
        parsed = json.loads(plain) if b'"kty"' in plain else None
    except expected(ValueError, RecursionError):
        return False
    if not isinstance(parsed, dict):
        return False
    keys = parsed["keys"] if isinstance(parsed.get("keys"), list) else [parsed]
    return any(isinstance(key, dict) and "kty" in key for key in keys)

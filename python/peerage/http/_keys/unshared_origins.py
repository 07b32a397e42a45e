"""Remembers the origins that can tell this process's callers apart by something that is not in the cache key.

Reads from such an origin bypass the cache from then on.
"""

from __future__ import annotations

from ..._base import between_tests
from ..._base.warn_once import warn_once

reasons: dict[str, str] = {}  # by origin, as a `detail` of `Cache-Status`
between_tests.resets.append(reasons.clear)


def note_login(origin: str) -> None:
    """Record that a request is about to authenticate its connection, so later requests will carry no credentials."""
    reasons.setdefault(origin, "login")
    warn_once(
        f"The responses of {origin} are no longer cached in this process, except for a shield with identity=, "
        "because a client has authenticated its connection with NTLM or Negotiate"
    )


def note_added_headers(origin: str) -> None:
    """Note that a request has got a keyed header after its key was made."""
    reasons[origin] = "changed-request"
    warn_once(
        f"The responses of {origin} are no longer cached in this process, because a patch adds a header to its "
        "requests at the connection. Set that header on the client, or put it into ignore_headers if it names no user"
    )

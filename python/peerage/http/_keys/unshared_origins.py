"""Remembers the origins that can tell this process's callers apart by something that no key has.

Their reads bypass the cache from then on.
"""

from __future__ import annotations

from ..._adapters.http.headers import value_of
from ..._adapters.http.urls import target_of
from ..._base import between_tests
from ..._base.warn_once import warn_once
from .._model.calls import Call
from .._options.options import Options

LOGIN = "login"
CHANGED_REQUEST = "changed-request"
_CONNECTION_SCHEMES = b"ntlm ", b"negotiate "  # these authenticate a connection, whose later requests show nothing

_reasons: dict[str, str] = {}  # by origin
between_tests.resets.append(_reasons.clear)


def why(origin: str, options: Options) -> str:
    """Return why an origin shares nothing, as a `detail` of `Cache-Status`, or "" if it does share."""
    reason = _reasons.get(origin, "")
    return "" if reason == LOGIN and options.identity is not None else reason


def note_authorization(call: Call) -> None:
    """Note the origin of a call that is about to authenticate its connection."""
    if value_of(call.headers, b"authorization")[:10].lower().startswith(_CONNECTION_SCHEMES):
        origin = target_of(call.url).origin
        _reasons.setdefault(origin, LOGIN)
        warn_once(
            f"The responses of {origin} are no longer cached in this process, except for a shield with identity=, "
            "because a client has authenticated its connection with NTLM or Negotiate"
        )


def note_added_headers(origin: str) -> None:
    """Note that a request has got a keyed header after its key was made."""
    _reasons[origin] = CHANGED_REQUEST
    warn_once(
        f"The responses of {origin} are no longer cached in this process, because a patch adds a header to its "
        "requests at the connection. Set that header on the client, or put it into ignore_headers if it names no user"
    )

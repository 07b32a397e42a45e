"""The answer that a hook turns into its library's response."""

from __future__ import annotations

from typing import NamedTuple

from .._model.records import Reply


class Answer(NamedTuple):
    """A response for any library. The last header of its reply is our `Cache-Status` (RFC 9211)."""

    reply: Reply
    is_own: bool  # it is the response that the call's `send` has got, and `Cache-Status` is all that we add
    error: Exception | None  # of a response that peerage has made: reading its body raises this

    @property
    def cache_status(self) -> str:
        """Our member of the header `Cache-Status`."""
        return self.reply.headers[-1][1].decode()

"""Declares the interface through which `expected.py` and `_errors` inspect the exceptions of libraries."""

from __future__ import annotations

from typing import Any, Protocol

from .seam import Seam

Fields = dict[str, Any]


class MustWait(Exception):
    """Raised if an HTTP body is still in its socket, and this thread must not block to read it."""


class Packer:
    """Serializes the HTTP requests and responses that one exception holds. This base class recognizes none."""

    is_truncated = False  # whether only a part of some body was packed
    has_stream = False  # whether a body is a stream, which only one of the callers could consume

    def pack(self, _value: object, _holder: BaseException, /) -> tuple[str, Fields] | None:
        """Return the path of an object's class and its fields, or None if it is no object of an HTTP client."""
        return None


class Errors(Protocol):
    """Knows what the exceptions of libraries mean, and how their requests and responses travel to other workers."""

    def is_answer(self, _error: BaseException, /) -> bool:
        """Return whether an exception states an answer, such as "not found". This is the default of `expected`."""
        return False

    def is_denial(self, _answer: BaseException, /) -> bool:
        """Return whether an answer refuses its caller's credentials, and so may not hold for another caller."""
        return False

    def may_be_of_client(self, _cls: type, /) -> bool:
        """Return whether this may be the exception of an HTTP client, so that each URL in it must be redacted."""
        return True

    def packer(self, _may_wait: bool, /) -> Packer:
        """Return the packer for one exception. It raises MustWait for an unread body, unless it may wait."""
        return Packer()

    def build(self, path: str, _fields: Fields, /) -> Any:
        """Rebuild an object from the fields that a packer has returned. Raise any exception if that is impossible."""
        raise LookupError(path)


class NoErrors(Errors):
    """The default: every exception is a failure, and one that holds a request or a response stays in its worker."""


errors: Seam[Errors] = Seam(NoErrors())

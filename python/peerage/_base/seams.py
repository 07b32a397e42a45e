"""Declares what the core asks about the exceptions of libraries. `expected.py` and `_errors` ask it."""

from __future__ import annotations

from typing import Any, Protocol

from .seam import Seam

Fields = dict[str, Any]


class MustWait(Exception):
    """A body is still in its socket, and this thread must not wait for it."""


class Packer:
    """Takes apart the requests and responses that one exception holds. This base class knows none."""

    is_truncated = False  # a body has not been taken whole
    has_stream = False  # callers that shared the exception would take a body from each other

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
        """Return the packer for one exception. Unless it may wait for a body, it raises MustWait."""
        return Packer()

    def build(self, path: str, _fields: Fields, /) -> Any:
        """Return the object that a packer has taken apart. Raise any exception if it can't be made here."""
        raise LookupError(path)


class NoErrors(Errors):
    """Each exception is a failure, and one that holds a request or a response stays in its worker."""


errors: Seam[Errors] = Seam(NoErrors())

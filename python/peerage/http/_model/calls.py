"""The interface that a hook gives to one request of its library."""

from __future__ import annotations

import abc
import enum
import errno
import json
import math
from collections.abc import Callable, Coroutine, Iterable, Mapping
from types import CoroutineType
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import target_of
from ..._base.warn_once import warn_once
from ..._native import Exchange
from . import content_codings
from .bodies import Body
from .routes import Route

SHARED_ERROR = "another caller's request for the same response has failed"
WAITED_TOO_LONG = "timed out while waiting for another caller's request for the same response"
READ_TIMEOUT = "ReadTimeout"  # the name by which each library's `Errors` makes the error of a waiter's own timeout
LEAST_SHARE = 1 / 20  # the part of its read timeout that a request gets even after a long wait
_SHORTAGES = errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM
_CAUSES_MAX = 8

Classes = tuple[type[BaseException], ...]

Head = tuple[int, str | bytes, bytes, Iterable[Any]]  # the status, reason, HTTP version and headers of a response
# A Reply is a Head plus the body, which is still compressed. Its header names have their original case.
Reply = tuple[int, bytes, bytes, Headers, bytes]


class Fault(enum.Enum):
    """Whose fault an exception of the library is. The values are those of `enum http_fault`."""

    UPSTREAM = enum.auto()  # a transport error, which the circuit breaker counts
    LOCAL = enum.auto()  # a transport error of this process, such as a full pool
    OTHER = enum.auto()  # no transport error, so no stale response hides it


class Errors(NamedTuple):
    """Classifies the exceptions of one library, and recreates them for the callers that waited for a failed fetch."""

    transport: Classes
    local: Classes  # the exceptions that this process has caused
    unsent: Classes  # the exceptions that prove that the request has not reached the upstream
    makers: Mapping[str, Callable[[Any, str], Exception]]  # by the name of a class. Each gets the call and a text

    def fault_of(self, error: Exception) -> Fault:
        if isinstance(error, self.local):
            return Fault.LOCAL
        if not isinstance(error, self.transport):
            return Fault.OTHER
        return Fault.LOCAL if _is_shortage(error) else Fault.UPSTREAM

    def name_of(self, error: Exception) -> str:
        """Return the name of the nearest class that `make` knows."""
        names = [cls.__name__ for cls in type(error).__mro__]
        return next((name for name in names if name in self.makers), names[0])

    def make(self, call: Call, name: str, text: str) -> Exception:
        """Return a new transport error for this call. An unknown name gives the first kind of `makers`."""
        return (self.makers.get(name) or next(iter(self.makers.values())))(call, text)


class Call(Exchange, metaclass=abc.ABCMeta):
    """One request, as its library's lowest layer is about to send it. It is sent again only after a useless 304.

    A subclass's constructor calls `describe`, and the hook calls `run` or `arun`. The driver in native/binding then
    calls the methods here. _native.pyi lists the attributes that the driver maintains."""

    is_async = False
    errors: Errors
    unlimited_wait_s = 60.0  # a call without a timeout waits this long for another caller's stalled fetch
    has_queued_in_pool = False  # the call has waited for a pooled connection, and its library has no error for that
    is_in_pool_queue = False  # the call is still waiting for that connection
    keep_cookies: Callable[[Headers], None]  # set only for a background revalidation

    async def arun(self, cover: Any) -> Reply | None:
        """Do what `run` does for an async client, whose steps may have to wait."""
        step: Any = self.run(cover)
        try:
            while type(step) is CoroutineType:
                try:
                    result = await step
                except BaseException as error:  # the exchange cleans up, and then says whether it is raised
                    step = self.fail(error)
                else:
                    step = self.resume(result)
        except BaseException:  # an interruption can also come between two steps
            self.abandon()
            raise
        reply: Reply | None = step
        return reply

    # The request.

    target_of = staticmethod(target_of)

    @abc.abstractmethod
    def read_route(self, *, anew: bool = False) -> Route:
        """Return the route that the request would take. `route` calls this once. `anew` checks it after `send`."""

    def decoded_body(self) -> bytes:
        """Return the body without its `Content-Encoding`, or raise ValueError."""
        return content_codings.decoded(self.body or b"", self.headers)

    @staticmethod
    def unescaped(text: bytes) -> str:
        """Return the content of a string of JSON, or raise ValueError."""
        return str(json.loads(b'"%s"' % text))

    # Timeouts.

    @property
    @abc.abstractmethod
    def timeouts_s(self) -> tuple[float | None, ...]:
        """All timeouts of the request. The first is for how long the caller waits for the response's next bytes."""

    @property
    def news_s(self) -> float | None:
        """For how long the call may wait until the fleet confirms its update. None: no timeout would cancel it."""
        return None

    @property
    def head_timeout_s(self) -> float | None:
        """For how long `send` may wait for the response's headers."""
        timeout_s = self.read_timeout_s
        return self.capped_s(timeout_s and max(timeout_s - self.waited_s, timeout_s * LEAST_SHARE))

    def shortened_s(self, timeout_s: float | None) -> float | None:
        """Return what is left of any timeout of this call, such as that for connecting."""
        return timeout_s and max(timeout_s - self.waited_s, min(timeout_s, self.head_timeout_s or timeout_s))

    @property
    def is_time_over(self) -> bool:
        """Whether waiting for other callers' fetches has used up the read timeout."""
        return self.waited_s >= (self.read_timeout_s or math.inf) * (1 - LEAST_SHARE)

    @property
    def body_timeout_s(self) -> float | None:
        """The timeout for one read of the body. It is the full read timeout again, because a body may have long gaps.

        The exception is a caller who needs the whole body, and has already waited in vain for another's fetch of it."""
        if self.has_awaited_fetch and self.reads_all():
            return self.head_timeout_s
        return self.capped_s(self.read_timeout_s)

    # The fetch.

    @abc.abstractmethod
    def send(self, conditions: Headers) -> Head | Coroutine[Any, Any, Head]:
        """Send the request with these further headers, and return the response without its body."""

    def arrived_body(self, length: int | None, needs_content: bool) -> bytes | Coroutine[Any, Any, bytes] | None:
        """Return the response's whole body if the library has it already, and otherwise None. This must not wait.

        `length` is the length that the headers state. If `needs_content` is false, any bytes may be returned."""
        return None

    def open_body(self) -> Body:
        """Return the body of the response that `send` has got, so that it can be awaited or followed."""
        return Body()

    @property
    def incoming(self) -> Body:
        """The body of the response. Most requests need none, so it is opened on demand."""
        if self.opened_body is None and self.status:
            self.opened_body = self.open_body()
        return self.opened_body or Body()

    @abc.abstractmethod
    async def close(self) -> None:
        """Drop the upstream's response, if there is one, because its caller does not get it."""

    def is_as_keyed(self) -> bool:
        """Return whether `send` has used the route in the key. A certificate can be loaded at any time."""
        return bool(self.read_route(anew=True) == self.route)

    def added_headers(self) -> Headers:
        """Return the headers that somebody's patch has added or changed below the hook, during `send`."""
        return []

    def note_hidden(self) -> None:
        """Log that this read bypasses the cache, because its route is hidden."""
        warn_once(
            f"Requests through {self.route.hidden_by} are throttled but not cached, because it sends in its own way "
            "and may add credentials. If it adds nothing that differs between callers, pass identity= to shield()"
        )

    def reads_all(self) -> bool:
        """Return whether the caller is known to wait for the whole body before it does anything."""
        return False

    def inflates_all(self) -> bool:
        """Return whether the caller is known to get only the whole, decoded body."""
        return False

    def detach(self) -> Detached | None:
        """Return an unsent copy that may outlive the caller, or None if there can be none."""
        return None


class Detached(NamedTuple):
    """A call that no caller waits for."""

    call: Call
    owners: tuple[object, ...]  # the call's pool and client; closing either waits for the call
    keep_cookies: Callable[[Headers], None]  # gives the client the cookies among these headers of a response


def whole_body(body: object) -> bytes | None:
    """Return the bytes of a request's body, or None if it is a stream."""
    if body is None:
        return b""
    if isinstance(body, str):
        return body.encode("utf-8", "surrogatepass")
    return bytes(body) if isinstance(body, (bytes, bytearray)) else None


def _is_shortage(error: BaseException) -> bool:
    """Return whether a lack of descriptors or memory in this process has caused an exception."""
    cause: BaseException | None = error
    for _ in range(_CAUSES_MAX):
        if cause is None:
            break
        if isinstance(cause, OSError) and cause.errno in _SHORTAGES:
            return True
        cause = cause.__cause__ or cause.__context__
    return False

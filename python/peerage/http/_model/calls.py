"""The interface that a hook gives to one request of its library."""

from __future__ import annotations

import abc
import enum
import errno
import math
import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._base.warn_once import warn_once
from .bodies import Body
from .records import Reply
from .routes import Route

SHARED_ERROR = "another caller's request for the same response has failed"
WAITED_TOO_LONG = "timed out while waiting for another caller's request for the same response"
READ_TIMEOUT = "ReadTimeout"  # the name by which each library's `Errors` makes the error of a waiter's own timeout
LEAST_SHARE = 1 / 20  # the part of its read timeout that a request gets even after a long wait
UNCOUNTED_S = 0.01  # after a shorter wait, the library keeps its own timeouts
_SHORTAGES = errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM
_CAUSES_MAX = 8

Classes = tuple[type[BaseException], ...]

if TYPE_CHECKING:
    import functools

    once = functools.cached_property
else:

    class once:  # noqa: N801  (it is used like `property`)
        """`functools.cached_property` without the lock that it has before Python 3.12, which a fork can leave taken."""

        def __init__(self, function: Callable[[Any], Any]) -> None:
            self._function = function

        def __get__(self, instance: Any, _class: type) -> Any:
            if instance is None:
                return self
            value = self._function(instance)
            setattr(instance, self._function.__name__, value)
            return value


class Fault(enum.Enum):
    """Whose fault an exception of the library is. The values are those of `enum http_fault`."""

    UPSTREAM = enum.auto()  # a transport error, which the circuit breaker counts
    LOCAL = enum.auto()  # a transport error of this process, such as a full pool
    OTHER = enum.auto()  # no transport error, so no stale response hides it


class Errors(NamedTuple):
    """Sorts the exceptions of one library, and makes them again for the callers who have waited for a failed fetch."""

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


class Total(NamedTuple):
    """A timeout after which the library itself cancels a call, even while it waits for us."""

    timeout_s: float
    ends_at: float  # by `time.monotonic`


class Call(abc.ABC):
    """One request, as its library's lowest layer is about to send it. It is sent again only after a useless 304."""

    is_async = False
    can_read_ahead = True  # it may turn false in `send`
    may_be_stored = False  # set before `send`. Otherwise nobody asks for its `added_headers`
    errors: Errors
    method: str
    url: str
    headers: Headers  # with their names in lower case
    body: bytes | None  # None: it is a stream
    route: Route
    incoming = Body()  # the body of the response, once `send` has returned
    waited_s = 0.0  # the part of the read timeout that has gone to the fleet, a queue or another caller's fetch
    has_awaited_fetch = False  # some of that time was the upstream's silence towards another caller
    has_queued_in_pool = False  # it has waited for a connection of its client, in a library with no error for that
    is_in_pool_queue = False  # it has not got that connection
    is_repeat = False  # it repeats another caller's late fetch
    cap_s: float | None = None  # the option `timeout`, if the cache fetches with this call
    has_reached_hook = False  # `send` has led to a hook, which has covered and counted it as a call of its own

    @property
    @abc.abstractmethod
    def timeouts_s(self) -> tuple[float | None, ...]:
        """All timeouts of the request. The first is for how long the caller waits for the response's next bytes."""

    @once
    def read_timeout_s(self) -> float | None:
        return self.timeouts_s[0]

    @property
    def total(self) -> Total | None:
        return None

    @property
    def head_timeout_s(self) -> float | None:
        """For how long `send` may wait for the response's headers."""
        timeout_s = self.read_timeout_s
        return self.capped_s(timeout_s and max(timeout_s - self.waited_s, timeout_s * LEAST_SHARE))

    @property
    def has_other_timeouts(self) -> bool:
        """Whether `send` must replace the timeouts that its caller has set."""
        return bool(self.waited_s or self.cap_s)

    def capped_s(self, timeout_s: float | None) -> float | None:
        """Return a connect or read timeout as the option `timeout` leaves it."""
        return min(timeout_s or math.inf, self.cap_s) if self.cap_s else timeout_s

    def count_wait(self, began: float) -> None:
        """Take the time since `began`, by `time.monotonic`, off the read timeout."""
        waited_s = time.monotonic() - began
        if waited_s > UNCOUNTED_S and self.read_timeout_s:
            self.waited_s += waited_s

    def shortened_s(self, timeout_s: float | None) -> float | None:
        """Return what is left of any timeout of this call, such as that for connecting."""
        return timeout_s and max(timeout_s - self.waited_s, min(timeout_s, self.head_timeout_s or timeout_s))

    @property
    def is_time_over(self) -> bool:
        """Whether the read timeout has gone to the fetches of other callers."""
        return self.waited_s >= (self.read_timeout_s or math.inf) * (1 - LEAST_SHARE)

    @property
    def body_timeout_s(self) -> float | None:
        """For how long a read of the body may wait. It gets its whole timeout back, because it may have long gaps.

        The exception is a caller who needs the whole body, and has already waited in vain for another's fetch of it."""
        if self.has_awaited_fetch and self.reads_all():
            return self.head_timeout_s
        return self.capped_s(self.read_timeout_s)

    @property
    def can_flow(self) -> bool:
        """Whether we can follow the body while its caller reads it, so that we learn of its end."""
        return self.can_read_ahead

    @abc.abstractmethod
    async def send(self, conditions: Headers) -> Reply:
        """Send the request with these further headers, set `incoming`, and return the response without its body."""

    @abc.abstractmethod
    async def close(self) -> None:
        """Drop the upstream's response, if there is one, because its caller does not get it."""

    @abc.abstractmethod
    def is_as_keyed(self) -> bool:
        """Return whether `send` has used the route in the key. A certificate can be loaded at any time."""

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
    owners: tuple[object, ...]  # its pool and its client, whose closing waits for it
    keep_cookies: Callable[[Headers], None]  # gives the client the cookies among these headers of a response


def encoded(text: object) -> bytes:
    """Return a name or value of a header as `http.client` sends it."""
    return text if isinstance(text, bytes) else str(text).encode("latin-1", "backslashreplace")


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

"""Errors of functions, on their way to others who wait for the same value.

In the process where it was raised everybody who waits gets the exception itself. Elsewhere, and while
it is kept for a `negative_ttl`, it is made again from plain data: its class by name, its arguments, its
attributes. Neither an `__init__` in Python nor `__setstate__` runs, since they may want more than that,
or do more. The sender tries it first: an exception that can't be made again whole travels as text
alone, and the reader runs the function itself. One that holds more than plain values is left to `_errors/`.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import itertools
import logging
import re
from typing import Any
from urllib.parse import unquote_to_bytes

from .. import _native
from .._base import checks
from .._base.interruptions import expected
from .._base.log_lines import Repeats, escape_record, redact
from .._base.moved import exported, stored_module
from .._base.seams import MustWait
from .._native import Error, TooBigError

log = logging.getLogger("peerage")
log.addFilter(escape_record)

TEXT_BYTES_MAX = 16 << 10
STATE_BYTES_MAX = 64 << 10
PLAIN = _native.encode([], False)[0]


@exported
class RemoteTraceback(Exception):
    """The cause of an exception that was raised in another process. It shows the traceback of that process."""

    def __str__(self) -> str:
        return "\n" + str(self.args[0]) if self.args else ""


@exported
class RemoteLoadError(Error):
    """A function with `at_owner=True` raised an exception that can't be rebuilt in this process. `type_name` is its
    class, `text` its message, and the cause shows its traceback."""

    def __init__(self, text: str, type_name: str = "") -> None:
        super().__init__(text, type_name)
        self.text, self.type_name = text, type_name

    def __str__(self) -> str:
        return f"{self.type_name}: {self.text}" if self.type_name else self.text


class Original:
    """An exception in the process that raised it. If its body can be read only once, one caller gets it, and all others
    get copies. That is the caller who ran the function, or else the first who waits."""

    def __init__(self, error: BaseException, *, is_claimed: bool = False) -> None:
        self.error = error
        self._claims = itertools.count(int(is_claimed))

    def claim(self) -> bool:
        """Return whether this caller is the first to get the exception."""
        return next(self._claims) == 0


def class_name(cls: type) -> str:
    return f"{cls.__module__}.{cls.__qualname__}"


# -- sending ----------------------------------------------------------------------------------


def encode(error: BaseException, *, may_wait: bool = True) -> bytes:
    """An exception as it travels. It may wait briefly for the body of an HTTP response."""
    from . import tracebacks as _tracebacks
    from . import trees

    try:
        trace = _tracebacks.end_of(error, TEXT_BYTES_MAX)
    except expected(Exception):
        trace = f"{class_name(type(error))}: {text_of(error)}\n"
    said = [stored_module(type(error)), type(error).__qualname__, _cut(redact(text_of(error))), _cut(redact(trace))]
    state = _state(error)
    if state is None:       # workers before 0.11.0 read a list of five items as text alone
        return _native.encode([*said, trees.pack(error, STATE_BYTES_MAX, may_wait=may_wait)], False)[1]
    whole: bytes = _native.encode([*said, *state], False)[1]
    if len(whole) <= STATE_BYTES_MAX:
        return whole
    return _native.encode([*said, trees.refusal(trees.TOO_LARGE)], False)[1]


async def aencode(error: BaseException) -> bytes:
    """`encode`, from an event loop. A thread of its own waits for a body, since fetches may fill the loop's pool."""
    try:
        return encode(error, may_wait=False)
    except MustWait:
        pass
    try:
        thread = concurrent.futures.ThreadPoolExecutor(1, "peerage-error")
        encoding = thread.submit(encode, error)
    except expected(RuntimeError, OSError):      # no thread can start
        return encode(error)
    thread.shutdown(wait=False)
    return await asyncio.wrap_future(encoding)


def _state(error: BaseException) -> tuple[tuple[Any, ...], dict[str, Any]] | None:
    """The arguments and attributes that make this exception again; None: they don't."""
    from . import classes, credentials

    try:
        if credentials.quotes_credentials(error):       # only a tree is redacted
            return None
        _, args, *rest = classes.builtin_base(type(error)).__reduce__(error)
        attributes = dict(rest[0]) if rest and rest[0] else {}
        _native.encode([args, attributes], False, {}, STATE_BYTES_MAX)      # of exact plain types, or an error
        if credentials.holds_secret_headers([args, attributes]):
            return None
        again = classes.make(type(error), args, attributes)
        same = str(again) == str(error) and all(
            getattr(again, name, None) == getattr(error, name, None) for name in classes.members(type(error)))
    except expected(Exception):
        return None
    return (args, attributes) if same else None


def text_of(error: BaseException) -> str:
    try:
        return str(error)
    except expected(Exception):
        return "(its text could not be made)"


def _cut(text: str) -> str:
    """The end of a text that is too long: the end of a traceback says where."""
    raw = text.encode("utf-8", "replace")
    cut = raw if len(raw) <= TEXT_BYTES_MAX else b"...\n" + raw[4 - TEXT_BYTES_MAX:]
    return cut.decode("utf-8", "ignore")


# -- receiving --------------------------------------------------------------------------------


def rebuild(encoded: bytes, *, may_truncate: bool = False) -> Exception | None:
    """An exception of another process; None: it can't be made here. One with a truncated HTTP body is only for callers
    who have no way to the whole body."""
    from . import classes, trees

    try:
        module, name, _, trace, *state = _native.decode(PLAIN, encoded, False)
        if len(state) != 1:
            error = classes.make(classes.find(module, name), *state)
        elif may_truncate or not state[0]["is_truncated"]:
            error = trees.unpack(state[0])
        else:
            return None
    except expected(Exception):
        return None
    last_cause(error).__cause__ = RemoteTraceback(trace)
    return error


def last_cause(error: BaseException) -> BaseException:
    """Return the end of an exception's chain of causes, which may be a cycle."""
    seen = {id(error)}
    while error.__cause__ is not None and id(error.__cause__) not in seen:
        error = error.__cause__
        seen.add(id(error))
    return error


def describe(encoded: bytes) -> RemoteLoadError:
    """The same in words, for callers who can't run the function themselves."""
    try:
        module, name, text, trace = _native.decode(PLAIN, encoded, False)[:4]
    except expected(Exception):
        return RemoteLoadError("an error that can't be read here")
    error = RemoteLoadError(text, f"{module}.{name}")
    error.__cause__ = RemoteTraceback(trace)
    return error


def _parcel(encoded: bytes) -> dict[str, Any]:
    """Return the parcel of an exception that holds more than plain values. For any other, it is empty."""
    try:
        (parcel,) = _native.decode(PLAIN, encoded, False)[4:]
    except expected(Exception):
        return {}
    return parcel if isinstance(parcel, dict) else {}


def is_kept_as_copy(encoded: bytes) -> bool:
    """Return whether the callers of this process get copies of an exception during its `negative_ttl`.

    One that holds more than plain values is kept itself, because a copy would lack parts of it."""
    return not _parcel(encoded) and rebuild(encoded) is not None


def copy_if_consumable(encoded: bytes) -> Exception | None:
    """Return a copy of an exception of this process if its body can be read only once, and else None."""
    return rebuild(encoded, may_truncate=True) if _parcel(encoded).get("has_stream") else None


def log_not_rebuilt(encoded: bytes) -> None:
    """Log, once for each class, that another worker's exception can't be rebuilt here."""
    from . import classes

    try:
        module, name, _, _, *state = _native.decode(PLAIN, encoded, False)
    except expected(Exception):
        return
    cls = f"{module}.{name}"
    if (cls, "not rebuilt") in _logged:
        return
    _logged.add((cls, "not rebuilt"))
    match state:
        case _ if classes.is_unlisted(str(module), str(name)):
            reason = "its module has no class of that name, as with a class that is generated or made in a function"
        case [{"obstacle": str(reason)}]:
            pass
        case [{"is_truncated": True}]:
            reason = "the body of its response is too large or has not arrived"
        case _:
            reason = "this worker has not imported its classes, or the other worker runs another release"
    log.warning(
        "The exception %s can't cross workers: %s. So each worker runs the function itself, or gets a RemoteLoadError "
        "with at_owner=True. Catch it in the function, and raise a module-level class that holds only plain values",
        cls, reason)


# -- values that can't be read or shared ---------------------------------------------------------


class UnstorableError(Exception):
    """A result holds a row that must not be stored as it is now. The text continues "...is not stored, because "."""


_logged: set[tuple[str, str]] = set()
_hidden: dict[str, Repeats] = {}        # by function


def _cache_of(key: bytes) -> str:
    return unquote_to_bytes(re.split(b"[=:]", key.removeprefix(b"("), maxsplit=1)[0]).decode("utf-8", "replace")


def log_unreadable(key: bytes, error: Exception) -> None:
    """A value could not be decoded, and was taken for a miss. Says so once for each cache and kind
    of error."""
    cache = _cache_of(key)
    if (cache, class_name(type(error))) in _logged:
        return
    _logged.add((cache, class_name(type(error))))
    log.warning(
        'Cache "%s" has a value that is unreadable here (%s: %s). It counts as a miss; another release '
        "may have written it. Further ones are only counted",
        checks.line(cache), type(error).__name__, checks.line(text_of(error)))


def log_too_large_to_keep(key: bytes) -> None:
    """A readonly caller expects the same object again. Says once for each cache that it will not get it."""
    cache = _cache_of(key)
    if (cache, "too large to keep") not in _logged:
        _logged.add((cache, "too large to keep"))
        log.warning(
            'Cache "%s" has a readonly value that is too large to keep, so each hit unpacks it. Unpacked, it must fit into '
            "an eighth of PEER_CACHE_BYTES. Above 8 MiB packed, it must fit into the free part of the cache",
            checks.line(cache))


def warn_too_big(key: str, error: TooBigError) -> None:
    """For caches of frameworks, which leave out a value that is too big, and raise no exception."""
    log.warning("No worker keeps %s: %s", checks.shown(key), error)


class log_too_big:
    """The same as a block. It takes a microsecond, so the most frequent writes catch the error themselves."""

    __slots__ = ("key",)

    def __init__(self, key: str) -> None:
        self.key = key

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: object, traceback: object) -> bool:
        if not isinstance(error, TooBigError):
            return False
        warn_too_big(self.key, error)
        return True


def log_hidden(function: str, error: BaseException) -> None:
    """The caller got the stale value in place of this error, so only the log shows it: each different one, once a
    minute."""
    if _hidden.setdefault(function, Repeats()).admit(error) is not None:
        log.warning("%s failed, so its callers get the old result", function, exc_info=error)

"""OpenTelemetry: spans for questions to other workers and for runs of functions.

Nothing has to be turned on. If the application has set a provider of OpenTelemetry, peerage uses it. Otherwise it costs
nothing, although many libraries import OpenTelemetry's API. Answers from the own store make no span, because they take
less time than one. Spans name caches and functions, never keys. Their exceptions show no credentials.

If a function runs at the key's owner, its span belongs to the trace of the caller who asked first.
"""

from __future__ import annotations

import contextlib
import struct
import sys
import traceback
from collections.abc import Callable, Iterator
from typing import Any, Protocol, TypeVar

from .. import _native
from .._base.log_lines import redact
from .._errors.errors import class_name, text_of

CONTEXT = struct.Struct("=4Q")      # of a span: both halves of the trace's id, the span's id, the flags
LOW = 2**64 - 1
T = TypeVar("T")
_UNTRACED = contextlib.nullcontext()


class Named(Protocol):
    cache: str
    function: str


class Answered(Protocol):
    """Notes on a question's span where its answer came from, and returns the answer."""

    def __call__(self, answer: T, /) -> T: ...


tracer: Any = None      # if the application has set a provider


def find_provider() -> None:
    """Has the application set a provider? Asked when a node is made or starts, and once a second: to ask at each question
    would take longer than the question."""
    global tracer
    api = _api()
    if api is None or isinstance(api.get_tracer_provider(), api.ProxyTracerProvider):
        tracer = None
    elif tracer is None:
        tracer = api.get_tracer("peerage", _native.VERSION)


def _api(name: str = "opentelemetry.trace") -> Any:
    """None if the application has not imported it. Another thread may just do so: `__all__` is its last line."""
    found = sys.modules.get(name)
    return found if hasattr(found, "__all__") else None


def trace_here() -> bytes:
    """The context of this caller's span, for the worker that runs the function."""
    context = _api().get_current_span().get_span_context() if tracer is not None else None
    if context is None or not context.is_valid:
        return b""
    return CONTEXT.pack(context.trace_id >> 64, context.trace_id & LOW, context.span_id, context.trace_flags)


def within_trace(context: bytes) -> contextlib.AbstractContextManager[Any]:
    """All spans that are made inside belong to the trace of this context (see `trace_here`)."""
    if tracer is None or not any(context):
        return _UNTRACED
    api = _api()
    high, low, span_id, flags = CONTEXT.unpack(context)
    caller = api.SpanContext(high << 64 | low, span_id, is_remote=True, trace_flags=api.TraceFlags(flags))
    span: contextlib.AbstractContextManager[Any] = api.use_span(
        api.NonRecordingSpan(caller), record_exception=False, set_status_on_exception=False)
    return span


class _Span:
    """Starts a span, for `with`. If its exception shows credentials, the span records that exception without them."""

    def __init__(self, name: str, usage: Named, **options: Any) -> None:
        names = {"peerage.cache": usage.cache, "code.function.name": usage.function}
        attributes = {key: value for key, value in names.items() if value}
        self._block = tracer.start_as_current_span(name, attributes=attributes, **options)

    def __enter__(self) -> Any:
        self._span = self._block.__enter__()
        return self._span

    def __exit__(self, kind: object, error: object, trace: object) -> None:
        try:
            if isinstance(error, Exception) and self._span.is_recording() and self._record_redacted(error):
                kind = error = trace = None
        finally:
            self._block.__exit__(kind, error, trace)

    def _record_redacted(self, error: Exception) -> bool:
        """Record an exception as OpenTelemetry would, if it needs to be redacted. Return whether it did."""
        stacktrace = "".join(traceback.format_exception(error))
        redacted = redact(stacktrace)
        if redacted == stacktrace:
            return False
        message = redact(text_of(error))
        self._span.add_event("exception", {
            "exception.type": class_name(type(error)).removeprefix("builtins."),
            "exception.message": message,
            "exception.stacktrace": redacted,
        })
        api = _api()
        self._span.set_status(api.Status(api.StatusCode.ERROR, f"{type(error).__name__}: {message}"))
        return True


@contextlib.contextmanager
def trace_question(usage: Named, expects: Callable[[Exception], bool] | None = None) -> Iterator[Answered]:
    """The span of a question that the own store could not answer. Only with a tracer."""
    name, kind = f"get {usage.function or usage.cache}", _api().SpanKind.CLIENT
    with contextlib.ExitStack() as stack:
        span = stack.enter_context(_Span(name, usage, kind=kind))

        def answered(answer: T, /) -> T:
            span.set_attribute("peerage.answer", getattr(answer, "tier", "miss"))
            return answer

        try:
            yield answered
        except Exception as error:
            if expects is not None and expects(error):
                stack.close()       # without the status of an error
            raise


def trace_run(usage: Named) -> Any:
    """The span of a function that runs, as an entered context manager; None without a tracer."""
    if tracer is None:
        return None
    span = _Span(f"run {usage.function or usage.cache}", usage)
    span.__enter__()
    return span

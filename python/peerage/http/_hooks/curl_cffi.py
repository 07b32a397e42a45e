"""The hook for curl_cffi: `Curl.perform` and `AsyncCurl.add_handle`, which begin a transfer of libcurl.

A session builds its response from two buffers and `getinfo`. For a hit we fill those, so the session still builds the
response. libcurl follows redirects itself. The exchange judges the first response, and stores no followed redirect.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Awaitable, Callable
from typing import Any
from urllib.parse import urljoin

from ..._adapters.http.headers import Headers, value_of
from ..._adapters.http.urls import split_url
from ..._base.greenlets import run_to_end
from ..._base.interruptions import expected
from ..._base.patches import Changes
from ..._base.warn_once import warn_once
from ..._native import encode_headers, has_body
from .. import _registry
from .._dispatch import SAFE_METHODS, Cover
from .._model.bodies import Body
from .._model.calls import READ_TIMEOUT, Call, Errors, Fault, Head, Reply
from .._model.content_codings import OF_ENCODED_BODY
from .._model.routes import Route
from .curl_handles import record_handles, record_of
from .curl_streams import StreamedWrite, hook_sync_streams
from .curl_transfers import Transfer

# These are the codes of the libcurl errors that the upstream or the network causes.
_ERRORS = {code: f"curl error {code}" for code in (7, 5, 6, 8, 16, 18, 35, 52, 55, 56, 60, 92, 95, 96, 97)}
_ERRORS[28] = READ_TIMEOUT
_ABORTED = 42
_VERSIONS = {b"HTTP/1.0": 1, b"HTTP/1.1": 2, b"HTTP/2": 3, b"HTTP/3": 30}  # as `getinfo` numbers them
_USED_UP = {"HTTPHEADER", "HTTP3_HTTPHEADER", "WS_HTTPHEADER", "POSTFIELDS", "HEADERDATA", "WRITEDATA", "DEBUGFUNCTION"}


class _Errors(Errors):
    """curl_cffi raises one class here, and its session then chooses another by the error's code."""

    def fault_of(self, error: Exception) -> Fault:
        return super().fault_of(error) if getattr(error, "code", 0) in _ERRORS else Fault.OTHER

    def name_of(self, error: Exception) -> str:
        return _ERRORS.get(getattr(error, "code", 0)) or type(error).__name__


def hook(module: Any, patch: Changes) -> None:
    trust = module.Curl._ensure_cacert  # an unsupported version must fail here, not in a request
    clean = getattr(module.Curl, "clean_handles_and_buffers", None) or module.Curl.clean_after_perform
    makers: Any = {name: lambda _, text, code=code: module.CurlError(text, code) for code, name in _ERRORS.items()}
    errors = _Errors((module.CurlError,), (), (), makers)

    def call_of(curl: Any, owner: Any) -> _Call | StreamedWrite | None:
        record = record_of(curl)
        if record.hidden_by or getattr(curl, "_share", None):
            record_of(owner).hidden_by = record.hidden_by or "the option SHARE"
        trust(curl)  # otherwise the transfer would set the default CAs after we have computed the key
        transfer = None if _registry.is_idle() else Transfer(curl)
        record.begin(is_whole=False)  # a handle that is never reset would gather settings for ever
        if transfer and "SSLCERT" in transfer.options:  # note its files, since a later request may get its connection
            transfer.route(owner, module.__version__)
        if not transfer or (not transfer.is_buffered and transfer.method in SAFE_METHODS):
            return None
        cover = _registry.cover_of(*split_url(transfer.url))
        if cover and transfer.is_buffered:
            return _Call((module, errors, clean), curl, owner, transfer, cover)
        return cover and StreamedWrite(transfer.url, cover, is_async=owner is not curl)

    def performing(original: Callable[..., Any]) -> Callable[..., Any]:
        def perform(curl: Any, *arguments: Any, **options: Any) -> Any:
            call = call_of(curl, curl)
            if call is None:
                return original(curl, *arguments, **options)

            async def run() -> None:
                original(curl, *arguments, **options)

            try:
                return run_to_end(call.respond(run))
            finally:
                clean(curl, *arguments, **options)  # or the handle's next request would also send a hit's headers

        return functools.wraps(original)(perform)

    def adding(original: Callable[..., Any]) -> Callable[..., Any]:
        def add_handle(multi: Any, curl: Any) -> Any:
            call = call_of(curl, multi)
            if call is None:
                return original(multi, curl)

            async def run() -> None:
                record.task = task  # a request may need a second transfer, and the first one has cleared this
                try:
                    if multi._curlm is not None:
                        await original(multi, curl)
                finally:
                    if multi._curlm is not None and record.task is task:  # a removed handle may be in use again
                        record.task = None
                        multi.remove_handle(curl)  # a cancelled transfer must end before its slots are freed
                if multi._curlm is None:  # `close` ends each transfer as if it were whole
                    raise module.CurlError("the session was closed during the request", _ABORTED)

            record = record_of(curl)
            task = record.task = multi.loop.create_task(call.respond(run))
            return task

        return functools.wraps(original)(add_handle)

    def removing(original: Callable[..., Any]) -> Callable[..., Any]:
        def remove_handle(multi: Any, curl: Any) -> Any:
            """Cancel our task, as the library cancels its own future. The task may not have added the handle yet."""
            record = record_of(curl)
            if record.task is not None:
                record.task.cancel()
                record.task = None
            return original(multi, curl)

        return functools.wraps(original)(remove_handle)

    record_handles(module, patch)
    patch.wrap(module.Curl, "perform", performing)
    patch.wrap(module.AsyncCurl, "add_handle", adding, takes=["curl"])
    patch.wrap(module.AsyncCurl, "remove_handle", removing, takes=["curl"])
    hook_sync_streams(patch, lambda curl: call_of(curl, curl))


class _Received(Body):
    """A body that libcurl has received to its end, or up to an error."""

    def __init__(self, content: bytes, error: Exception | None) -> None:
        self._content = content
        self.bytes_ahead = len(content)
        self.error = error
        self.is_whole = error is None

    def content(self) -> bytes:
        return self._content


class _Call(Call):
    _is_sent = False
    _broken: Exception | None = None  # the error that has ended the body

    def __init__(self, library: tuple[Any, ...], curl: Any, owner: Any, transfer: Transfer, cover: Cover) -> None:
        self._module, self.errors, self._clean = library
        self._curl, self._owner, self._transfer, self._cover = curl, owner, transfer, cover
        self._buffers = transfer.options["HEADERDATA"], transfer.options["WRITEDATA"]
        self.is_async = owner is not curl
        self.describe(transfer.method, transfer.url, transfer.headers, transfer.body)
        record_of(curl).user = self

    def read_route(self, *, anew: bool = False) -> Route:
        return self._transfer.route(self._owner, self._module.__version__)

    @property
    def timeouts_s(self) -> tuple[float | None, ...]:
        """The first timeout limits the whole transfer."""
        get = self._transfer.options.get
        return tuple(get(f"{name}_MS", 0) / 1000 or get(name) or None for name in ("TIMEOUT", "CONNECTTIMEOUT"))

    async def respond(self, run: Callable[[], Awaitable[None]]) -> None:
        """Leave the answer in the buffers and the handle, where the session looks for it. `run` makes the transfer."""
        self._run = run
        reply = await self.arun(self._cover) if self.is_async else self.run(self._cover)
        self._check_handle()
        if reply is None:
            self._buffers[0].write(b"Cache-Status: %s\r\n" % self.cache_status)
        else:
            await self.close()
            self._fill(reply)
        if error := self._broken if reply is None else self.shared_error:
            raise error

    def _check_handle(self) -> None:
        if record_of(self._curl).user is not self:
            raise self._module.CurlError("another request has taken this handle; give each its own", _ABORTED)

    def _fill(self, reply: Reply) -> None:
        status, reason, version, headers, body = reply
        lines = [b"%s %d %s" % (version, status, reason), *(b"%s: %s" % header for header in headers), b"\r\n"]
        self._buffers[0].write(b"\r\n".join(lines))
        self._buffers[1].write(body)
        location = value_of(encode_headers(headers), b"location") if 300 <= status < 400 else b""
        infos: dict[str, object] = {
            "EFFECTIVE_URL": self.url.encode("utf-8", "replace"),
            "RESPONSE_CODE": status,
            "HTTP_VERSION": _VERSIONS.get(version, 0),
            "REDIRECT_URL": location and urljoin(self.url, location.decode("utf-8", "replace")).encode(),
        }
        if not self._is_sent:  # libcurl may still hold these values from the handle's last transfer
            infos |= {"REDIRECT_COUNT": 0, "REDIRECT_HISTORY": [], "COOKIECHANGES": []}
        record_of(self._curl).infos = {getattr(self._module.CurlInfo, name, 0): info for name, info in infos.items()}

    def _prepare(self, conditions: Headers) -> None:
        self._check_handle()
        options = self._transfer.options
        settings: list[tuple[str, object]] = []
        if self._is_sent:
            self._clean(self._curl)
            settings += [setting for setting in self._transfer.settings if setting[0] in _USED_UP]
        if conditions:
            settings.append(("HTTPHEADER", [b"%s: %s" % header for header in conditions]))
        if self.waited_s and (left_s := self.shortened_s(self.read_timeout_s)):
            settings.append(("TIMEOUT_MS", math.ceil(left_s * 1000)))
        if self.cap_s:  # libcurl has no read timeout, but it can give up on a silent transfer
            settings.append(("CONNECTTIMEOUT_MS", math.ceil(min(self.timeouts_s[1] or math.inf, self.cap_s) * 1000)))
            settings.append(("LOW_SPEED_TIME", math.ceil(min(options.get("LOW_SPEED_TIME") or math.inf, self.cap_s))))
            settings.append(("LOW_SPEED_LIMIT", options.get("LOW_SPEED_LIMIT") or 1))
        for name, value in settings:
            self._curl.setopt(self._module.CurlOpt[name], value)
        record_of(self._curl).user = self
        self._is_sent = True

    def send(self, conditions: Headers) -> Any:
        return self._send(conditions) if self.is_async else run_to_end(self._send(conditions))

    async def _send(self, conditions: Headers) -> Head:
        self._prepare(conditions)
        get_status = functools.partial(self._curl.getinfo, self._module.CurlInfo.RESPONSE_CODE)
        self._broken = None
        try:
            await self._run()
        except expected(self._module.CurlError) as error:
            if error.code == _ABORTED or get_status() < 200 or not self._transfer.heads():
                raise
            self._broken = error
        (status, reason, version, headers), *followed = self._transfer.heads() or [(get_status(), b"", b"", [])]
        if conditions and followed and followed[-1][0] == 304:  # libcurl has sent our conditions to another URL
            await self.close()
            return await self._send([])
        self.can_read_ahead = self.can_flow = not followed
        decodes = self._transfer.options.get("ACCEPT_ENCODING") is not None or "IMPERSONATE" in self._transfer.options
        if decodes and has_body(self.method, status) and value_of(encode_headers(headers), b"content-encoding"):
            headers = [header for header in headers if header[0].lower() not in OF_ENCODED_BODY]
        return status, reason, version, headers

    def open_body(self) -> Body:
        return _Received(self._buffers[1].getvalue(), self._broken)

    async def close(self) -> None:
        for buffer in self._buffers:
            buffer.seek(0)
            buffer.truncate()

    def is_as_keyed(self) -> bool:
        is_ours = record_of(self._curl).user is self and not self._curl.getinfo(self._module.CurlInfo.REDIRECT_COUNT)
        return is_ours and super().is_as_keyed()

    def note_hidden(self) -> None:
        warn_once(f"A request of curl_cffi is throttled but not cached, because its handle has {self.route.hidden_by}")

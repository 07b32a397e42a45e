"""Makes a response of aiohttp, and adds a header to one. The library has no public way to do either."""

from __future__ import annotations

import functools
import inspect
from types import SimpleNamespace
from typing import Any

from ..._native import decode_headers
from .._model.bodies import parts_of
from .._model.calls import Reply
from .aiohttp_bodies import NO_PROTOCOL


def add_header(response: Any, name: bytes, value: bytes) -> None:
    headers = response.headers.copy()
    headers.add(name.decode(), value.decode())
    response._headers = type(response.headers)(headers)
    response._raw_headers = (*response.raw_headers, (name, value))
    for remembered in "headers", "raw_headers":
        response._cache.pop(remembered, None)


def made_response(module: Any, request: Any, reply: Reply, error: Exception | None, read_bufsize: int) -> Any:
    """Return a new response. `read_bufsize` is the caller's setting, which limits the length of a line."""
    status, reason, _, headers, body = reply
    response = request.response_class(
        request.method,
        request.original_url,
        writer=None,
        continue100=None,
        timer=None,
        request_info=request.request_info,
        traces=request._traces,
        loop=request.loop,
        session=request.session,
        **_further_arguments(module),
    )
    response.version = module.HttpVersion11
    response.status = status
    response.reason = reason.decode("utf-8", "surrogateescape")
    _set_headers(response, request, tuple(headers))
    response.content = module.StreamReader(NO_PROTOCOL, read_bufsize, loop=request.loop)
    for part in parts_of(body):
        response.content.feed_data(part)
    if error is None:
        response.content.feed_eof()
    else:
        response.content.set_exception(error)
    return response


@functools.cache
def _further_arguments(module: Any) -> dict[str, object]:
    """Return the further arguments of `ClientResponse` in this version. aiohttp 3.14 has added a parameter."""
    has_writer = "stream_writer" in inspect.signature(module.ClientResponse.__init__).parameters
    return {"stream_writer": SimpleNamespace(output_size=0)} if has_writer else {}


def _set_headers(response: Any, request: Any, fields: tuple[tuple[bytes, bytes], ...]) -> None:
    headers = type(request.headers)(decode_headers(fields, True))
    response._raw_headers = fields
    response._headers = type(response.request_info.headers)(headers)
    cookies = tuple(headers.getall("Set-Cookie", ()))
    if hasattr(response, "_raw_cookie_headers"):
        response._raw_cookie_headers = cookies or None
    else:  # early versions of aiohttp 3.12
        for cookie in cookies:
            response.cookies.load(cookie)

"""Converts the requests and responses of httpx, and of its fork httpx2."""

from __future__ import annotations

from typing import Any

from ..._base.moved import portable
from ..._base.seams import Fields
from ..._errors.credentials import without_cookies
from . import unsendable
from .adapters import Adapter, attributes, history_of
from .bodies import UNAVAILABLE, Bodies

EXTENSIONS = "http_version", "reason_phrase"


@portable
def _parts_of(request: Any) -> set[str]:
    return unsendable.parts(request.url, request.headers.multi_items(), has_body=_has_body(request))


def _has_body(request: Any) -> bool:
    """Return whether a request has a body to send, without using up its stream."""
    stream = vars(request)["stream"]  # `request.stream` would raise in a guarded copy
    kind = type(stream).__name__
    if kind == "ByteStream":
        return any(stream)
    return kind != "UnattachedStream"  # an unpickled request has this placeholder


def _request_fields(request: Any, _bodies: Bodies) -> Fields:
    return {"method": request.method, "url": request.url, "lost": unsendable.lost_by_a_copy(request, _parts_of)}


def _request(cls: Any, fields: Fields) -> Any:
    return unsendable.guard(cls(fields["method"], fields["url"]), fields.get("lost", []), "stream", _parts_of)


def _response_fields(response: Any, bodies: Bodies) -> Fields:
    body = None  # a stream that was closed unread has no body for any caller
    if hasattr(response, "_content"):
        body = bodies.take(response.content)
    elif not response.is_closed:
        body = bodies.take(*UNAVAILABLE)
    headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in response.headers.raw]
    encoding = vars(response).get("_encoding") or response.charset_encoding or response.default_encoding
    if callable(encoding):  # the callable detects the encoding from the body
        encoding = encoding(body or b"")
    return attributes(response, "status_code", "next_request") | {
        "history": history_of(response),
        "headers": without_cookies(headers),
        "body": body,
        "encoding": encoding,
        "request": response._request,
        "elapsed": getattr(response, "_elapsed", None),
        "extensions": {name: value for name, value in response.extensions.items() if name in EXTENSIONS},
    }


def _response(cls: Any, fields: Fields) -> Any:
    response = cls(
        fields["status_code"],
        content=fields["body"],
        request=fields["request"],
        history=fields["history"],
        extensions=fields["extensions"],
    )
    # The headers come last, because the body is already decompressed.
    headers = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in fields["headers"]]
    response.headers = type(response.headers)(headers)
    response.next_request = fields["next_request"]
    if fields["encoding"] != response.charset_encoding:
        response.encoding = fields["encoding"] or "utf-8"
    if fields["elapsed"] is not None:
        response.elapsed = fields["elapsed"]
    if fields["body"] is None:
        del response._content
    return response


ADAPTERS = [
    adapter
    for module in ("httpx", "httpx2")
    for adapter in (
        Adapter(f"{module}.Request", _request_fields, _request),
        Adapter(f"{module}.Response", _response_fields, _response),
        Adapter(f"{module}.URL", lambda url, _: {"text": str(url)}, lambda cls, fields: cls(fields["text"])),
    )
]

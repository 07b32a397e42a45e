"""Converts the requests and responses of requests. The exceptions of urllib3 inside its own lose their connections."""

from __future__ import annotations

import io
from typing import Any

from .adapters import Adapter, Fields, attributes, dropped, imported
from .bodies import UNAVAILABLE, Bodies
from .credentials import without_cookies

OF_RESPONSE = "status_code", "reason", "url", "encoding", "elapsed", "history", "request"


def _request_fields(request: Any, _bodies: Bodies) -> Fields:
    return attributes(request, "method", "url")


def _request(cls: Any, fields: Fields) -> Any:
    request = cls()
    request.method = fields["method"]
    request.url = fields["url"]
    request.headers = imported("requests.structures.CaseInsensitiveDict")()
    return request


def _response_fields(response: Any, bodies: Bodies) -> Fields:
    is_read = response._content is not False
    raw = response.raw
    if is_read or raw is None:
        body = bodies.take(response._content or b"")
    elif raw.tell() or getattr(raw, "chunk_left", None) is not None:  # the function has read a part
        body = bodies.take(*UNAVAILABLE)
    else:
        body = bodies.take_stream(getattr(raw, "_fp", raw))
        if not bodies.is_truncated:  # otherwise, callers that share the response get more from its `content`
            bodies.note_consumable()
    headers = without_cookies(response.headers.items())
    return attributes(response, *OF_RESPONSE) | {"headers": headers, "body": body, "is_read": is_read}


def _response(cls: Any, fields: Fields) -> Any:
    response = cls()
    for name in OF_RESPONSE:
        setattr(response, name, fields[name])
    response.headers.update(fields["headers"])
    unread = fields["body"]  # which may be compressed
    if fields["is_read"]:
        response._content = fields["body"]
        response._content_consumed = True
        unread = b""
    response.raw = imported("urllib3.HTTPResponse")(
        io.BytesIO(unread),
        headers=fields["headers"],
        status=fields["status_code"] or 0,
        preload_content=False,
        decode_content=False,
        enforce_content_length=False,
    )
    return response


ADAPTERS = [
    Adapter("requests.Request", _request_fields, _request),
    Adapter("requests.PreparedRequest", _request_fields, _request),
    Adapter("requests.Response", _response_fields, _response),
    dropped("urllib3.connectionpool.ConnectionPool"),
    dropped("urllib3.connection.HTTPConnection"),
    dropped("urllib3.HTTPResponse")._replace(only_in="urllib3.exceptions.HTTPError"),
]

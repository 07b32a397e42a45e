"""Converts the requests and responses of the library requests. Nested exceptions of urllib3 lose their connections."""

from __future__ import annotations

import io
from typing import Any

from ..._base.moved import portable
from ..._base.seams import Fields
from ..._errors.credentials import without_cookies
from . import unsendable
from .adapters import Adapter, attributes, dropped, history_of, imported
from .bodies import UNAVAILABLE, Bodies, has_unread_body

OF_RESPONSE = "status_code", "reason", "url", "encoding", "elapsed", "history", "request"
OF_UNPREPARED_BODY = "data", "files"
# Maps each attribute of an unprepared request to the part (see `unsendable.py`) that it becomes.
OF_UNPREPARED = {"params": unsendable.QUERY, "auth": "authorization", "cookies": "cookie"}


@portable
def _parts_of(request: Any) -> set[str]:
    given = vars(request)
    has_body = bool(given.get("body")) or given.get("json") is not None or any(map(given.get, OF_UNPREPARED_BODY))
    found = unsendable.parts(request.url, (request.headers or {}).items(), has_body=has_body)
    return found | {part for name, part in OF_UNPREPARED.items() if given.get(name)}


def _request_fields(request: Any, _bodies: Bodies) -> Fields:
    return attributes(request, "method", "url") | {"lost": unsendable.lost_by_a_copy(request, _parts_of)}


def _request(cls: Any, fields: Fields) -> Any:
    request = cls()
    request.method = fields["method"]
    request.url = fields["url"]
    request.headers = imported("requests.structures.CaseInsensitiveDict")()
    return unsendable.guard(request, fields.get("lost", []), "hooks", _parts_of)


def _response_fields(response: Any, bodies: Bodies) -> Fields:
    is_read = response._content is not False
    raw = response.raw
    if is_read or raw is None:
        body = bodies.take(response._content or b"")
    elif raw.tell() or getattr(raw, "chunk_left", None) is not None:  # the cached function has read a part
        body = bodies.take(*UNAVAILABLE)
    else:
        stream = getattr(raw, "_fp", raw)
        body = bodies.take_stream(stream)
        # Callers that share a response get more from its `content` than from a truncated copy.
        if has_unread_body(stream) and not bodies.is_truncated:
            bodies.note_consumable()
    return attributes(response, *OF_RESPONSE) | {
        "history": history_of(response),
        "headers": without_cookies(response.headers.items()),
        "body": body,
        "is_read": is_read,
    }


def _response(cls: Any, fields: Fields) -> Any:
    response = cls()
    for name in OF_RESPONSE:
        setattr(response, name, fields[name])
    response.headers.update(fields["headers"])
    unread = fields["body"]  # this body may still be compressed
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

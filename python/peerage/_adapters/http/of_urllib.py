"""Converts the requests of urllib, and its `HTTPError`, which is both an exception and a response."""

from __future__ import annotations

import io
from types import SimpleNamespace
from typing import Any

from ..._base.moved import portable
from ..._base.seams import Fields
from ..._errors import classes
from ..._errors.credentials import without_cookies
from . import unsendable
from .adapters import Adapter, attributes, imported
from .bodies import Bodies, has_unread_body

SET_BY_CONSTRUCTOR = {"code", "msg", "hdrs", "fp", "file", "name", "delete", "_closer"}
ADDED_FOR_BODY = {("Content-type", "application/x-www-form-urlencoded"), ("Transfer-encoding", "chunked")}


@portable
def _parts_of(request: Any) -> set[str]:
    headers = [each for each in request.header_items() if not (request.data and _is_added_for_body(*each))]
    return unsendable.parts(request.full_url, headers, has_body=bool(request.data))


def _is_added_for_body(name: str, value: str) -> bool:
    """Return whether urllib itself adds this header when it sends a body."""
    return name == "Content-length" or (name, value) in ADDED_FOR_BODY


def _request_fields(request: Any, _bodies: Bodies) -> Fields:
    lost = unsendable.lost_by_a_copy(request, _parts_of)
    return {"method": request.get_method(), "url": request.full_url, "lost": lost}


def _request(cls: Any, fields: Fields) -> Any:
    return unsendable.guard(cls(fields["url"], method=fields["method"]), fields.get("lost", []), "type", _parts_of)


def _error_fields(error: Any, bodies: Bodies) -> Fields:
    stream = error.fp
    if isinstance(stream, io.StringIO) and not stream.getvalue():  # some versions of Python put this in place of None
        stream = None
    if has_unread_body(stream):
        bodies.note_consumable()
    # The error caches each method of its file that was used, and marks it with `_closer`.
    further = {
        name: value
        for name, value in vars(error).items()
        if name not in SET_BY_CONSTRUCTOR and not (callable(value) and hasattr(value, "_closer"))
    }
    return attributes(error, "filename", "code", "msg") | {
        "class": (type(error).__module__, type(error).__qualname__),
        "headers": without_cookies((error.hdrs or {}).items()),
        "body": bodies.take_stream(stream),
        "version": getattr(stream, "version", 11),
        "attributes": further,
    }


def _error(base: Any, fields: Fields) -> Any:
    error: Any = classes.make(classes.find(*fields["class"]), (), {})
    response = _response(fields)
    base.__init__(error, fields["filename"], fields["code"], fields["msg"], response.headers, response)
    error._closer.close_called = True  # it has no socket, so Python need not warn if nobody closes it
    vars(error).update(fields["attributes"])
    return error


def _response(fields: Fields) -> Any:
    """Return the `fp` of an HTTPError. It is a real response, because the error forwards calls such as `getheader`."""
    file = io.BytesIO(fields["body"])
    response = imported("http.client.HTTPResponse")(SimpleNamespace(makefile=lambda _mode: file))
    response.headers = imported("http.client.HTTPMessage")()
    for name, value in fields["headers"]:
        response.headers.set_raw(name, value)
    response.status = fields["code"]
    response.reason = fields["msg"]
    response.version = fields["version"]
    response.length = len(fields["body"])
    response.chunked = False
    return response


ADAPTERS = [
    Adapter("urllib.request.Request", _request_fields, _request),
    Adapter("urllib.error.HTTPError", _error_fields, _error, takes_subclasses=True),
]

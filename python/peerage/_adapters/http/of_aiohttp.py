"""Converts the requests and responses of aiohttp, and the address of a connection that has failed."""

from __future__ import annotations

import inspect
from typing import Any

from ..._base.seams import Fields
from ..._errors.credentials import without_cookies
from .adapters import Adapter, attributes, history_of, imported
from .bodies import Bodies


def _headers(pairs: list[tuple[str, str]]) -> Any:
    return imported("multidict.CIMultiDictProxy")(imported("multidict.CIMultiDict")(pairs))


def _request_fields(request: Any, _bodies: Bodies) -> Fields:
    return attributes(request, "method", "url", "real_url")


def _request(cls: Any, fields: Fields) -> Any:
    return cls(fields["url"], fields["method"], _headers([]), fields["real_url"])


def _response_fields(response: Any, bodies: Bodies) -> Fields:
    # Nobody can read the body of a response that was released unread.
    body = bodies.take(response._body or b"", is_whole=response._body is not None or response._released)
    return attributes(response, "method", "status", "reason", "url", "real_url", "request_info") | {
        "history": history_of(response),
        "version": tuple(response.version),
        "headers": without_cookies(response.headers.items()),
        "body": body,
    }


def _response(cls: Any, fields: Fields) -> Any:
    response = cls.__new__(cls)  # its constructor needs a session and an event loop
    response._cache = {}
    for name in "method", "status", "reason":
        setattr(response, name, fields[name])
    for name in "url", "real_url", "request_info", "history", "body":
        setattr(response, f"_{name}", fields[name])
    response.version = imported("aiohttp.HttpVersion")(*fields["version"])
    response.cookies = imported("http.cookies.SimpleCookie")()
    response.content = imported("aiohttp.streams.EmptyStreamReader")()
    response._headers = _headers(fields["headers"])
    response._raw_headers = tuple(
        tuple(text.encode("utf-8", "surrogateescape") for text in pair) for pair in fields["headers"]
    )
    response._resolve_charset = lambda *_: "utf-8"
    response._loop = None
    return response


def _address_fields(key: Any, _bodies: Bodies) -> Fields:
    ssl = key.ssl
    if not isinstance(ssl, bool | None):  # an SSL context or fingerprint can't leave its process
        ssl = True
    return attributes(key, "host", "port", "is_ssl", "proxy") | {"ssl": ssl}


def _address(cls: Any, fields: Fields) -> Any:
    return cls(**{name: fields.get(name) for name in inspect.signature(cls).parameters})


ADAPTERS = [
    Adapter("aiohttp.RequestInfo", _request_fields, _request),
    Adapter("aiohttp.ClientResponse", _response_fields, _response),
    Adapter("aiohttp.client_reqrep.ConnectionKey", _address_fields, _address),
    # If the connection ends within the headers, the error holds the partial headers in place of its usual message.
    Adapter("aiohttp.http_parser.RawResponseMessage", lambda *_: {}, lambda *_: "Server disconnected"),
    Adapter("yarl.URL", lambda url, _: {"text": str(url)}, lambda cls, fields: cls(fields["text"], encoded=True)),
    Adapter(
        "multidict.CIMultiDictProxy",
        lambda headers, _: {"headers": without_cookies(headers.items())},
        lambda _, fields: _headers(fields["headers"]),
        only_in="aiohttp.ClientResponseError",  # elsewhere, they might be the headers of a request
    ),
]

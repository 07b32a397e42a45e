"""What the functions of `ttl`, `failed`, `cost` and `used` see of a request or a response, for all libraries."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from ..._adapters.http.headers import Headers
from ..._native import decode_headers, is_event_stream
from . import content_codings
from .calls import Call
from .event_streams import Events


class _HeadersView(Mapping[str, str]):
    """A case-insensitive mapping of headers. The values of a repeated header are joined by commas."""

    def __init__(self, headers: Headers) -> None:
        values: dict[str, list[str]] = {}
        for name, value in decode_headers(headers):
            values.setdefault(name, []).append(value)
        self._values = {name: ", ".join(each) for name, each in values.items()}

    def __getitem__(self, name: str) -> str:
        return self._values[name.lower()]

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


class _View:
    def __init__(self, call: Call, headers: Headers, body: bytes | None) -> None:
        self.method = call.method
        self.url = call.url
        self._headers = headers
        self._body = body or b""
        self._content: bytes | None = None

    @property
    def headers(self) -> Mapping[str, str]:
        """The headers, whose names may have any case."""
        return _HeadersView(self._headers)

    @property
    def content(self) -> bytes:
        """The decompressed body. It is empty for a streamed upload, and for an event stream that flows."""
        if self._content is None:
            self._content = content_codings.decoded(self._body, self._headers)
        return self._content

    def json(self) -> Any:
        """Return the parsed body, or raise `ValueError`."""
        return json.loads(self.content)


class RequestView(_View):
    """The functions that you pass as `ttl` and `cost` get this view of a request.

    It has `method`, `url`, `headers`, the decompressed body as `content`, and `json()`."""

    def __init__(self, call: Call) -> None:
        super().__init__(call, call.headers, call.body)


class ResponseView(_View):
    """The functions that you pass as `failed` and `used` get this view of a response.

    It has `status`, `headers`, the decompressed body as `content`, `json()`, and the `method` and `url` of its request.
    For a stream of server-sent events, `events` has the parsed JSON of the first four and the last eight events. For
    any other body, `events` is empty."""

    def __init__(self, call: Call, status: int, headers: Headers, body: bytes, events: Events | None = None) -> None:
        super().__init__(call, headers, body)
        self.status = status
        self._events = events

    @property
    def events(self) -> list[Any]:
        if self._events is None:
            self._events = Events()
            if is_event_stream(self._headers):
                self._events.feed(self.content)
        return self._events.parsed()

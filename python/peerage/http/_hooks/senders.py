"""Finds the client of httpx or requests that is sending a request, from the layer below it.

Neither library tells its pool about `stream=` or its cookie jar. A wrapper around `send` could, but OpenAI's SDK
changes its retries if it finds one, and it would slow down each hit. So a miss inspects the call stack. No cache key
depends on this: if the frame is not found, we assume that the caller streams and that its client has no jar.
"""

from __future__ import annotations

import http.client
import sys
from collections.abc import Collection
from types import FrameType, SimpleNamespace
from typing import Any

from ..._adapters.http.headers import Headers

HTTPX = "httpx._client", "httpx2._client"
REQUESTS = ("requests.sessions",)
REQUESTS_ADAPTERS = ("requests.adapters",)
FRAMES_MAX = 60


def arguments_of_send(modules: Collection[str]) -> dict[str, Any]:
    """Return the arguments of the nearest running `send` of these modules, or an empty dict."""
    frame: FrameType | None = sys._getframe(1)
    for _ in range(FRAMES_MAX):
        if frame is None:
            break
        if frame.f_code.co_name == "send" and frame.f_globals.get("__name__") in modules:
            variables = frame.f_locals
            return {"self": variables.get("self"), "stream": variables.get("stream", True)}
        frame = frame.f_back
    return {}


def message_of(headers: Headers) -> http.client.HTTPMessage:
    """Return headers as `http.client` gives them."""
    message = http.client.HTTPMessage()
    for name, value in headers:
        message[name.decode("latin-1")] = value.decode("latin-1")
    return message


def keep_cookies(jar: Any, url: str, headers: Headers) -> None:
    """Put the cookies of a response into a jar of `http.cookiejar`, if there is one."""
    if jar is not None and any(name == b"set-cookie" for name, _ in headers):
        request = sys.modules["urllib.request"].Request(url)  # the jar's module has imported it
        jar.extract_cookies(SimpleNamespace(info=lambda: message_of(headers)), request)

"""Defines the stored form of a page, and converts between it and a response."""

from __future__ import annotations

import functools
import time
from typing import Any, NamedTuple

from django.http import HttpResponse

# Pages vary on this header, which nobody sends. It tells them from the pages of the first releases, which stored some
# personal ones, in a form that those releases can read.
CHECKED = "peerage-page-2"
# The key in `varies` that holds the response's attributes, since older releases read only six fields. No request has
# this input, so those releases render such a page themselves.
ATTRIBUTES = "response attributes"
# The key in `varies` that marks a signpost: an entry that only lists what the pages of its URL vary on. No request has
# this input, so in all releases each request goes on to the key of its own variant.
SIGNPOST = "page signpost"
# The attributes of a response that are not stored as attributes, because the fields of `Page` cover them.
OF_RESPONSES = {
    "headers",
    "cookies",
    "closed",
    "status_code",
    "text",
    "_container",
    "_charset",
    "_reason_phrase",
    "_handler_class",
    "_resource_closers",
    "_closable_objects",  # the `__getstate__` of REST framework adds it
}
OF_RENDERING = {"using", "_is_rendered", "data", "exception", "content_type", "accepted_media_type"}


class Page(NamedTuple):
    """A response as it is stored in the cache."""

    status: int
    reason: str
    headers: dict[str, str]
    body: bytes
    varies: dict[str, Any]  # the request headers and other inputs that it varies on
    made: int  # seconds since 1970

    @classmethod
    def of(cls, response: Any, varies: dict[str, Any], without: set[str]) -> Page:
        """Make the page for a response. `without` has the lower-case names of the headers to leave out."""
        if attributes := attributes_of(response):
            varies = varies | {ATTRIBUTES: attributes}
        headers = {name: value for name, value in response.items() if name.lower() not in without}
        return cls(response.status_code, response.reason_phrase, headers, response.content, varies, int(time.time()))

    @classmethod
    def signpost(cls, inputs: dict[str, str | None]) -> Page:
        """Make an entry without a body, which only lists the inputs that the pages of its URL vary on."""
        return cls(200, "OK", {}, b"", inputs | {SIGNPOST: "yes"}, int(time.time()))

    @property
    def inputs(self) -> dict[str, str | None]:
        if ATTRIBUTES not in self.varies:
            return self.varies
        return {name: value for name, value in self.varies.items() if name != ATTRIBUTES}

    def response(self) -> HttpResponse:
        headers = {**self.headers, "Age": str(max(int(time.time()) - self.made, 0))}
        made = HttpResponse(self.body, status=self.status, reason=self.reason, headers=headers)
        if ATTRIBUTES in self.varies:
            vars(made).update(self.varies[ATTRIBUTES])
        return made


def attributes_of(response: Any) -> dict[str, Any]:
    """Return the attributes that decorators such as `xframe_options_exempt` have set on a response for middleware.

    As in Django's own cache, the `__getstate__` of a template's response leaves out what only rendering needs.
    """
    cls: Any = type(response)
    is_rendered = hasattr(cls, "render")
    if is_rendered and hasattr(cls, "rendering_attrs"):
        held = response.__getstate__()
    else:
        held = vars(response)
    found = {
        name: value
        for name, value in (_of_class(cls) | held).items()
        if name not in OF_RESPONSES and not (is_rendered and name in OF_RENDERING)
    }
    return found | ({"_charset": charset} if (charset := vars(response).get("_charset")) else {})


@functools.lru_cache(maxsize=256)
def _of_class(cls: Any) -> dict[str, Any]:
    """Return the plain class attributes that an application's subclass of a response adds."""
    return {
        name: value
        for base in reversed(cls.__mro__)
        if not base.__module__.startswith(("django.", "rest_framework."))
        for name, value in vars(base).items()
        if not name.startswith("__") and type(value) in (bool, int, str, dict)
    }

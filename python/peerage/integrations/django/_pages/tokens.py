"""Implements `cache_page(tokens=True)`, with which clients that have passed REST framework's checks share a page.

On a method, the decorator runs after authentication, permissions and throttles, so no hit skips them. Clients have keys
of their own, because an anonymous visitor's page may come from a view that read the user. A page of clients is stored
only if its view has read nothing of `IDENTITY`.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from asgiref.sync import iscoroutinefunction
from django.http import HttpRequest

from .anonymous import marked
from .classes import contents_of_class
from .visitors import has_credentials

# The inputs that tell who the client is. A GET has no body, so whatever `request.data` holds comes from the checks.
IDENTITY = {
    *(
        f"{kind} {name}"
        for kind in ("request", "api")
        for name in ("user", "_user", "auser", "_cached_user", "_acached_user", "auth", "_auth", "session", "*")
    ),
    *(
        f"api {name}"
        for name in ("successful_authenticator", "_authenticator", "authenticators", "_full_data", "__dict__")
    ),
    *(f"meta {name}" for name in ("HTTP_AUTHORIZATION", "HTTP_X_API_KEY", "REMOTE_USER", "*")),
    "scope headers",
    "scope *",
}
VARY = "Authorization", "Cookie"


def is_behind_checks(request: Any) -> bool:
    """Return whether this is the request that a method of REST framework gets after its checks have passed."""
    return hasattr(request, "accepted_renderer") and hasattr(request, "_request")


def is_whole_api(view: Callable[..., Any]) -> bool:
    """Return whether the view is what `as_view` of REST framework returns, or the `dispatch` of such a view."""
    holder = getattr(view, "cls", None) or getattr(getattr(view, "func", view), "__self__", None)
    return hasattr(holder, "check_permissions")


def headers_of_checks(request: Any) -> set[str]:
    """Return the names of the headers that the checks have set for this response, such as a throttle's count.

    REST framework adds them to a hit too, so a stored page needs none of them.
    """
    view = getattr(request, "parser_context", {}).get("view")
    return {name.lower() for name in getattr(view, "headers", ())} - {"allow", "vary"}


def renderer_of(request: Any) -> str:
    """Return the dotted name of the request's renderer.

    The name is part of the key, because a view may choose the renderer by the client's role.
    """
    cls: type = type(request.accepted_renderer)
    return f"{cls.__module__}.{cls.__qualname__}{contents_of_class(cls)}"


def has_other_renderer(request: HttpRequest) -> bool:
    """Return whether REST framework has chosen another renderer than the first that the view's class lists."""
    if not is_behind_checks(request):
        return False
    listed = getattr(type(vars(request).get("parser_context", {}).get("view")), "renderer_classes", None)
    return not (isinstance(listed, list | tuple) and type(vars(request).get("accepted_renderer")) in listed[:1])


def is_for_browser(request: Any) -> bool:
    """Return whether the response will be a page of the browsable API."""
    return getattr(getattr(request, "accepted_renderer", None), "format", None) in ("api", "admin")


def is_client(request: Any) -> bool:
    """Return whether the request has credentials of any kind, and has passed REST framework's checks."""
    return is_behind_checks(request) and (
        has_credentials(request) or getattr(request, "successful_authenticator", None) is not None
    )


def for_clients(of_clients: Callable[..., Any], of_others: Callable[..., Any]) -> Callable[..., Any]:
    """Return a view that calls `of_clients` for a GET with accepted credentials, and `of_others` otherwise.

    All responses are private: a permission may also have let in a visitor without credentials, and a CDN would skip
    that check.
    """

    def view_for(request: Any) -> Callable[..., Any]:
        if request.method == "GET" and is_client(request):
            return of_clients
        return of_others

    @functools.wraps(of_others)
    def respond(request: Any, *args: Any, **kwargs: Any) -> Any:
        return marked(view_for(request)(request, *args, **kwargs), is_private=True, vary=VARY)

    @functools.wraps(of_others)
    async def arespond(request: Any, *args: Any, **kwargs: Any) -> Any:
        return marked(await view_for(request)(request, *args, **kwargs), is_private=True, vary=VARY)

    if iscoroutinefunction(of_others):
        return arespond
    return respond

"""Implements `cache_page(anonymous=True)`, which shares a page among anonymous visitors only.

A visitor is anonymous if they have no login, no session and no message. That is decided before the cache is asked. So
other visitors never get the shared page, make nobody wait, and store nothing under its URL.
"""

from __future__ import annotations

import contextlib
import functools
import sys
from collections.abc import Callable, Sequence
from typing import Any

from asgiref.sync import iscoroutinefunction, sync_to_async
from django.conf import settings
from django.http.response import HttpResponseBase
from django.utils.cache import patch_cache_control, patch_vary_headers

from ...._native import Error
from .noting import is_pending, unwrapped
from .reports import Reports, at_route, is_generic, name_of
from .visitors import has_credentials

READS = "GET", "HEAD"


def for_anonymous(cached: Callable[..., Any], view: Callable[..., Any]) -> Callable[..., Any]:
    """Return a view that calls `cached` for anonymous visitors, and `view` for all others."""

    @functools.wraps(view)
    def respond(request: Any, *args: Any, **kwargs: Any) -> Any:
        if request.method in READS and _is_anonymous(request):
            return marked(cached(request, *args, **kwargs))
        _report_given_session(view, request)
        return marked(view(request, *args, **kwargs), is_private=True)

    @functools.wraps(view)
    async def arespond(request: Any, *args: Any, **kwargs: Any) -> Any:
        if request.method in READS and await _ais_anonymous(request):
            return marked(await cached(request, *args, **kwargs))
        _report_given_session(view, request)
        return marked(await view(request, *args, **kwargs), is_private=True)

    return arespond if iscoroutinefunction(view) else respond


def has_session(request: Any) -> bool:
    """Return whether the visitor has a session, without a query.

    A session without data counts too, because a cart may be stored under its key.
    """
    session = getattr(request, "session", None)
    return session is not None and (not hasattr(session, "is_empty") or not session.is_empty() or session.modified)


def looks_anonymous(request: Any, user: Any) -> bool:
    """Return whether this visitor would count as anonymous. Unlike `_is_anonymous`, this loads no user."""
    return not has_credentials(request) and not has_session(request) and (is_pending(user) or _is_anonymous_user(user))


def _is_anonymous(request: Any) -> bool:
    return (
        not has_credentials(request)
        and not has_session(request)
        and _is_anonymous_user(getattr(request, "user", None))
        and getattr(request, "auth", None) is None
        and not len(getattr(request, "_messages", ()))
    )


async def _ais_anonymous(request: Any) -> bool:
    """Return whether the visitor of an async view is anonymous.

    Middleware may have set only one of `user` and `auser`. Only the attributes of `user` are watched, so a different
    `auser` must have none.
    """
    if has_session(request) or not await sync_to_async(_is_anonymous)(request):
        return False
    other = None
    if hasattr(request, "auser"):
        other = unwrapped(await request.auser())
    if other is None or other is unwrapped(getattr(request, "user", None)):
        return True
    return _is_anonymous_user(other) and not vars(other)


def _is_anonymous_user(user: Any) -> bool:
    """Return whether the user is None or exactly an AnonymousUser; a subclass may stand for one person.

    The class is taken from `sys.modules`, because its module can be imported only if its app is installed.
    """
    user = unwrapped(user)
    anonymous_class = getattr(sys.modules.get("django.contrib.auth.models"), "AnonymousUser", None)
    return user is None or (user.__class__ is anonymous_class and issubclass(type(user), anonymous_class))


def marked(response: Any, is_private: bool = False, vary: Sequence[str] = ("Cookie",)) -> Any:
    """Add `Vary`, and `private` if asked, to a response, for browsers and proxies.

    The stored page lacks this `Vary`, or else each set of cookies would get a page of its own.
    """
    if isinstance(response, HttpResponseBase):
        patch_vary_headers(response, tuple(vary))
        if is_private:
            patch_cache_control(response, private=True, s_maxage=0)  # an outer `public=True` removes `private`
    return response


def _report_given_session(view: Callable[..., Any], request: Any) -> None:
    """Report it if middleware has created a session for a visitor who came without one."""
    if getattr(getattr(request, "session", None), "modified", False) and (
        settings.SESSION_COOKIE_NAME not in request.COOKIES
    ):
        with contextlib.suppress(Error):
            Reports(at_route(name_of(view), request) if is_generic(view) else name_of(view)).gave_session()

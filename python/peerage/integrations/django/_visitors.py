"""Notices if a view makes its page for one visitor. In doubt, it did."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import Any

from django.utils.cache import has_vary_header
from django.utils.functional import SimpleLazyObject

from .._http_caching import is_for_one_visitor

# Classes of Django REST framework, by name, since it may not be installed. Their subclasses may do anything.
OPEN_PERMISSIONS = {"rest_framework.permissions.AllowAny", "rest_framework.permissions.IsAuthenticatedOrReadOnly"}
# These read `request.user`, which is watched, or the header `Authorization`, which bypasses the cache.
VISIBLE_AUTHENTICATORS = {
    "rest_framework.authentication.BasicAuthentication", "rest_framework.authentication.SessionAuthentication",
    "rest_framework.authentication.TokenAuthentication", "rest_framework_simplejwt.authentication.JWTAuthentication",
}  # fmt: skip


def _noting(method: Any) -> Any:
    def read(cookies: _Cookies, *args: Any) -> Any:
        cookies.was_read = True
        return method(cookies, *args)

    return read


def _noting_name(method: Any) -> Any:
    def read(cookies: _Cookies, name: str, *default: Any) -> Any:
        if dict.__contains__(cookies, name):
            cookies.was_read = True
        else:
            cookies.missed.add(name)
        return method(cookies, name, *default)

    return read


class _Cookies(dict[str, str]):
    def __init__(self, cookies: dict[str, str]) -> None:
        super().__init__(cookies)
        self.was_read = False
        self.missed: set[str] = set()

    __getitem__, __contains__, get, pop = map(_noting_name, (dict.__getitem__, dict.__contains__, dict.get, dict.pop))
    __iter__, __len__, __repr__, items, keys, values, copy = map(_noting, (
        dict.__iter__, dict.__len__, dict.__repr__, dict.items, dict.keys, dict.values, dict.copy))  # fmt: skip


class Watch:
    """Make it before the view runs. Django notes neither a look at `session.session_key`, nor one at a cookie, or at a
    user that other middleware has set."""

    def __init__(self, request: Any, view: Callable[..., Any]) -> None:
        self._request, self._view = request, view
        self._has_looked = False
        self._session = getattr(request, "session", None)
        for name in "session", "user":
            found = getattr(request, name, None)
            if found is not None:
                setattr(request, name, SimpleLazyObject(functools.partial(self._look, found)))
        if auser := getattr(request, "auser", None):
            request.auser = lambda: self._look(auser)()
        self._user = getattr(request, "user", None)
        self._plain = getattr(request, "_request", request)     # REST framework wraps Django's
        self._cookies = self._plain.COOKIES = _Cookies(request.COOKIES)
        self._had_auth = hasattr(request, "auth")

    def _look(self, found: Any) -> Any:
        self._has_looked = True
        return found

    def has_looked(self) -> bool:
        """Has the view read the user, or has the view or any middleware read the session?"""
        return self._has_looked or getattr(self._session, "accessed", False)

    def missed_cookies(self) -> list[str]:
        """As inputs. The page is the same for all who lack them, as `messages` for all who have no message."""
        return sorted(f"cookie {name}" for name in self._cookies.missed)

    def is_personal(self, response: Any) -> bool:
        request = self._request
        messages = getattr(request, "_messages", None)
        return bool(
            (self._cookies.was_read and not has_vary_header(response, "Cookie"))
            or getattr(request, "auth", None)                   # Django Ninja has checked a key
            or request.META.get("CSRF_COOKIE_NEEDS_UPDATE")     # set whenever a token is made
            or (messages is not None and (messages.added_new or (messages.used and len(messages))))
            or names_visitor(response.items(), response.content) or self._has_nonce(response.content)
            or self._has_authenticated(response))

    def _has_nonce(self, body: bytes) -> bool:
        """Django and django-csp make theirs at first use. Other middleware makes one for each request."""
        return bool(getattr(self._plain, "_csp_nonce", None)) or any(
            "nonce" in name and type(nonce) is str and nonce and nonce.encode() in body
            for name, nonce in vars(self._plain).items())

    def _has_authenticated(self, response: Any) -> bool:
        """Did the view find out by itself who asks? A page from the cache skips that. So even the page of a stranger is
        not public, unless everybody who asks the cache would be a stranger too, and welcome."""
        request = self._request
        if request is not self._plain and hasattr(request, "authenticators"):
            # A method of REST framework: its checks run before the cache. But a user of None can't be watched.
            return self._user is None and not _are_among(request.authenticators, VISIBLE_AUTHENTICATORS)
        user = getattr(request, "user", None)
        if user is self._user and hasattr(request, "auth") == self._had_auth:
            return False
        return getattr(user, "is_authenticated", False) or not self._is_open_api(response)

    def _is_open_api(self, response: Any) -> bool:
        view: Any = self._view
        try:
            api = getattr(response, "renderer_context", {}).get("view") or view.cls(**view.initkwargs)
            own_checks = [
                name for name in ("initial", "check_permissions", "perform_authentication")
                if getattr(type(api), name).__module__ != "rest_framework.views"
            ]  # fmt: skip
            return not own_checks and _are_among(api.get_permissions(), OPEN_PERMISSIONS) and _are_among(
                api.get_authenticators(), VISIBLE_AUTHENTICATORS)
        except AttributeError:      # no view of REST framework, or one that needs its request to say
            return False


def names_visitor(headers: Iterable[tuple[str, str]], body: bytes) -> bool:
    return is_for_one_visitor([(name.lower().encode(), value.encode()) for name, value in headers], body)


def _are_among(objects: Iterable[Any], classes: set[str]) -> bool:
    return all(f"{type(one).__module__}.{type(one).__name__}" in classes for one in objects)

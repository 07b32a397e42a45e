"""Detects whether a view makes its page for one visitor only. In doubt, the page counts as personal."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from django.utils.cache import has_vary_header
from django.utils.functional import LazyObject, SimpleLazyObject, empty

from ..._http_caching import is_for_one_visitor
from .meta_keys import CSRF_FLAG, CSRF_SECRET
from .noting import WatchedDict, is_pending, unwatched, unwrapped
from .reports import DECLARE, SPLIT, Obstacle
from .shown import TEXTS, Shown

# The permissions of REST framework that let everybody read. They are listed by name, since it may not be installed.
# Subclasses do not count, because they may do anything.
OPEN_PERMISSIONS = {"rest_framework.permissions.AllowAny", "rest_framework.permissions.IsAuthenticatedOrReadOnly"}
# The authenticators that read only `request.user`, which is watched, or `Authorization`, which bypasses the cache.
VISIBLE_AUTHENTICATORS = {
    "rest_framework.authentication.BasicAuthentication",
    "rest_framework.authentication.SessionAuthentication",
    "rest_framework.authentication.TokenAuthentication",
    "rest_framework_simplejwt.authentication.JWTAuthentication",
}


class _Cookies(WatchedDict):
    """Replaces `request.COOKIES`, and records whether a cookie was read, and which absent ones were looked up."""

    def __init__(self, cookies: dict[str, str]) -> None:
        super().__init__(cookies)
        self.was_read = False
        self.missed: set[str] = set()

    def _note(self, name: Any) -> None:
        if dict.__contains__(self, name):
            self.was_read = True
        else:
            self.missed.add(name)

    def _note_all(self) -> None:
        self.was_read = True


class Watch:
    """Records what a view uses of its visitor: user, session, cookies, messages, CSRF token and nonce.

    Create it before the view runs. Django itself records no access to `session.session_key`, to a cookie, or to a user
    that other middleware has set. With `is_declared`, what middleware has done before does not count. With `wraps`, the
    view gets lazy proxies for the user and the session, which record their use.
    """

    def __init__(self, request: Any, view: Callable[..., Any], is_declared: bool, wraps: bool) -> None:
        self._request = request
        self._view = view
        self._is_declared = is_declared
        self.wraps = wraps
        self._has_looked = False
        self.has_called_auser = False
        self._of_middleware: set[str] = set()  # the flags that were set before the view ran
        self._of_view: set[str] = set()  # the flags that were set while it ran
        self._session = getattr(request, "session", None)
        self._plain = getattr(request, "_request", request)  # REST framework wraps Django's
        self.had_written = self.has_written  # to the session, by middleware before the view ran
        self.has_user_written = False  # by the middleware that loads the user when the view first reads it
        self._lazy = {name: value for name, value in vars(self._plain).items() if is_pending(value)}
        if wraps:
            self._wrap_visitor()
        self._cookies = _Cookies(request.COOKIES)
        self._plain.COOKIES = self._cookies
        self._had_nonce = bool(getattr(self._plain, "_csp_nonce", None))
        self._was_nonce_lazy = _held_by(vars(self._plain).get("csp_nonce")) is empty

    def _wrap_visitor(self) -> None:
        request = self._request
        for name in "session", "user":
            found = getattr(request, name, None)
            if found is not None:
                setattr(request, name, SimpleLazyObject(functools.partial(self._look, found)))
        if auser := getattr(request, "auser", None):
            request.auser = lambda: self._call_auser(auser)
        self._user = getattr(request, "user", None)
        self._had_auth = hasattr(request, "auth")

    @contextlib.contextmanager
    def flags_watched(self) -> Iterator[None]:
        """Clear Django's flags, such as `session.accessed`, for the `with` block, and record which ones it sets."""
        meta = self._request.META
        messages = getattr(self._request, "_messages", None)
        holders = {"accessed": self._session, "added_new": messages}

        def raised() -> set[str]:
            return {flag for flag, holder in holders.items() if getattr(holder, flag, False)} | (
                {CSRF_FLAG} if meta.get(CSRF_FLAG) else set()
            )

        def set_flags(value: bool) -> None:
            for flag in self._of_middleware:
                if flag == CSRF_FLAG:
                    meta[flag] = value
                else:
                    with contextlib.suppress(AttributeError):  # the flag stays set, and counts as the view's
                        setattr(holders[flag], flag, value)

        self._of_middleware = raised()
        set_flags(False)
        try:
            yield
        finally:
            self._of_view = raised()
            set_flags(True)

    def _look(self, found: Any) -> Any:
        self._has_looked = True
        if found is self._lazy.get("user") and not self.has_written:
            unwrapped(self._lazy.pop("user"))  # the view is about to load it anyway
            self.has_user_written = self.has_written
        return found

    @property
    def has_written(self) -> bool:
        """Whether anybody has written to the session."""
        return bool(getattr(self._session, "modified", False))

    def lazy_loaded(self) -> list[str]:
        """Return the lazy attributes of the request whose middleware has run within the view, and may have written."""
        return sorted(name for name, value in self._lazy.items() if not is_pending(value))

    def _call_auser(self, auser: Callable[[], Any]) -> Any:
        self.has_called_auser = True
        return self._look(auser)()

    @property
    def has_looked(self) -> bool:
        """Whether the view has used the user or the session."""
        return self._has_looked or "accessed" in self._of_view

    @property
    def has_middleware_looked(self) -> bool:
        return "accessed" in self._of_middleware and not self._is_declared

    def missed_cookies(self) -> list[str]:
        """Return, as names of inputs, the cookies that the view looked up and the request lacks.

        The page is the same for all who lack them, as it is for all who have no cookie `messages`.
        """
        return sorted(f"cookie {name}" for name in self._cookies.missed)

    @property
    def has_made_token(self) -> bool:
        """Whether the view has made a CSRF token."""
        return CSRF_FLAG in self._of_view

    def shows_secret(self, shown: Shown) -> bool:
        """Return whether the response has the visitor's CSRF secret, or a token that middleware has made of it."""
        secret = unwatched(self._plain.META).get(CSRF_SECRET)
        return shown.has(secret) or (CSRF_FLAG in self._of_middleware and shown.has_token_of(secret))

    def personal_parts(
        self,
        response: Any,
        shown: Shown,
        csrf_place: str,
        has_read_nonce: bool,
    ) -> Iterator[Obstacle]:
        """Yield an obstacle for each personal part of the page other than the user and the session."""
        messages = getattr(self._request, "_messages", None)
        if self._cookies.was_read and not has_vary_header(response, "Cookie"):
            yield Obstacle(
                "the view reads a cookie", "Put vary_on_cookie below cache_page, for a page for each set of cookies"
            )
        if self.has_made_token:
            yield Obstacle(f"the view makes a CSRF token{csrf_place}", SPLIT)
        if "added_new" in self._of_view or (messages is not None and messages.used and len(messages)):
            yield Obstacle("the view adds or shows a message", SPLIT)
        if names_visitor(response.items(), shown.body) or self._has_nonce(shown, has_read_nonce):
            yield Obstacle("the response has a cookie or a CSP nonce", SPLIT)
        if not self._is_declared and (self._of_middleware - {"accessed"} or self._had_nonce):
            yield Obstacle("middleware makes a CSRF token, a nonce or a message", DECLARE)

    def _has_nonce(self, shown: Shown, was_read: bool) -> bool:
        """Return whether the view has made a CSP nonce, or the response contains one.

        Django and django-csp make their nonce at its first use, but other middleware makes one for each request.
        Context processors read `request.csp_nonce` for every page, so a read does not prove that the page has the
        nonce. Therefore the response is searched for it, and `was_read` decides only if the nonce is no text.
        """
        if getattr(self._plain, "_csp_nonce", None) and not self._had_nonce:
            return True
        nonces = {
            name: _held_by(value)
            for name, value in (vars(self._plain) | vars(self._request)).items()
            if "nonce" in name.lower()
        }
        nonce = nonces.get("csp_nonce")
        if (
            nonce is not None
            and nonce is not empty
            and (self._was_nonce_lazy or (was_read and not issubclass(type(nonce), TEXTS)))
        ):
            return True
        return any(map(shown.has, nonces.values()))

    def has_authenticated(self, response: Any) -> bool:
        """Return whether the view has authenticated the visitor itself, which a cached page would skip.

        Even an anonymous visitor's page is then not public, unless everybody who asks the cache would be anonymous too,
        and permitted.
        """
        request = self._request
        if getattr(request, "auth", None):  # also in Django Ninja
            return True
        if request is not self._plain and hasattr(request, "authenticators"):
            # A method of REST framework: its checks run before the cache. But a user of None can't be watched.
            return self._user is None and not _are_among(request.authenticators, VISIBLE_AUTHENTICATORS)
        user = getattr(request, "user", None)
        if user is self._user and hasattr(request, "auth") == self._had_auth:
            return False
        return getattr(user, "is_authenticated", False) or not self._is_open_api(response)

    def _is_open_api(self, response: Any) -> bool:
        """Return whether the view is one of REST framework that lets everybody read, by its standard checks."""
        view: Any = self._view
        try:
            api = getattr(response, "renderer_context", {}).get("view") or view.cls(**view.initkwargs)
            own_checks = [
                name
                for name in ("initial", "check_permissions", "perform_authentication")
                if getattr(type(api), name).__module__ != "rest_framework.views"
            ]
            return (
                not own_checks
                and _are_among(api.get_permissions(), OPEN_PERMISSIONS)
                and _are_among(api.get_authenticators(), VISIBLE_AUTHENTICATORS)
            )
        except AttributeError:  # no view of REST framework, or one that needs its request to say
            return False


def _held_by(value: object) -> object:
    """Return the object behind a lazy one, which is `empty` until its first use. Any other value is returned itself."""
    if issubclass(type(value), LazyObject):
        return vars(value).get("_wrapped")
    return value


def has_credentials(request: Any) -> bool:
    meta = request.META
    return bool(meta.get("REMOTE_USER")) or "HTTP_AUTHORIZATION" in meta or "HTTP_X_API_KEY" in meta


def names_visitor(headers: Iterable[tuple[str, str]], body: bytes) -> bool:
    """Return whether a response sets a cookie or has a CSP nonce."""
    return is_for_one_visitor([(name.lower().encode(), value.encode()) for name, value in headers], body)


def _are_among(objects: Iterable[Any], classes: set[str]) -> bool:
    return all(f"{type(instance).__module__}.{type(instance).__name__}" in classes for instance in objects)

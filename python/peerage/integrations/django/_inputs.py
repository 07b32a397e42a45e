"""What a view gets beside its URL: headers, and what middleware or decorators have found out before it runs.

A page varies on each input that its view has read. The name of such an input has a space, unlike that of a header in
`Vary`, and its value is a digest, since keys show in logs.
"""

from __future__ import annotations

import contextlib
import functools
import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping
from types import FunctionType, MethodType
from typing import Any

from django.db.models import Model, QuerySet
from django.http import HttpRequest
from django.utils.functional import LazyObject, Promise, SimpleLazyObject, empty

from ..._values.held import readable_digest
from ...key_values import text
from .._read_headers import TRACING
from . import _context
from ._noting import ALL, Headers, Meta, noting_attributes, unwatched
from ._telemetry import is_random_id

OPAQUE = "?"                # in place of a digest: nothing tells such objects apart
VISITOR = "visitor known"
CONTEXT = "context variables"
URLCONF = "request urlconf"     # with another one, the URL has another view
# Set by Django and REST framework. They follow from the URL and the headers, or `Watch` looks after them.
OF_FRAMEWORKS = {
    "META", "COOKIES", "POST", "environ", "scope", "headers", "method", "path", "path_info", "script_name",
    "content_type", "content_params", "resolver_match", "session", "user", "auth", "csp_nonce",
    "parsers", "parser_context", "authenticators", "negotiator", "accepted_renderer", "versioning_scheme",
    "auser", "accepted_types", "accepted_types_by_precedence", "_current_scheme_host", "_messages", "_cached_user",
    "_acached_user", "_stream", "_read_started", "_body", "_post", "_files", "_upload_handlers", "_request", "_user",
    "_auth", "_authenticator", "_data", "_full_data", "_content_type", "_negotiator", "_csp_nonce", "_peerage_read",
}  # fmt: skip
# Django may have parsed these from a header before the view runs.
PARSED = {"accepted_types": "HTTP_ACCEPT", "accepted_types_by_precedence": "HTTP_ACCEPT",
          "content_type": "CONTENT_TYPE", "content_params": "CONTENT_TYPE"}
KEPT_USER = {"_cached_user", "_acached_user"}       # by Django's middleware
OF_VISITOR = "user", "_user", "auth", "_auth", "session"
# A page that found nobody in one of these is not for a visitor who has it.
MAY_BE_ABSENT = {"request": ("user", "auth", "session"), "api": ("auth", "successful_authenticator")}
OF_VIEWS = {"request", "_negotiator", "_peerage_read"}
OF_ASGI = {
    "type", "asgi", "http_version", "method", "scheme", "path", "raw_path", "query_string", "root_path", "server",
}  # fmt: skip
# What servers and Django put into META for each request. Names with a dot are theirs too.
OF_SERVERS = (
    "SERVER_", "REQUEST_", "PATH_", "SCRIPT_", "CONTENT_LENGTH", "QUERY_STRING", "RAW_URI", "CSRF_", "HTTP_IF_",
    "UNIQUE_ID",
)  # fmt: skip
IDS = {"request_id", "correlation_id", *(f"HTTP_{name.upper().replace('-', '_')}" for name in TRACING)}


class Inputs:
    """The inputs of one request. `call` runs its view."""

    def __init__(self, request: Any, call: functools.partial[Any]) -> None:
        self._request, self._call = request, call
        self._plain = getattr(request, "_request", request)     # REST framework wraps Django's
        method = getattr(call.func, "func", call.func)          # `method_decorator` wraps it in a partial
        view = vars(request).get("parser_context", {}).get("view", getattr(method, "__self__", None))
        if type(view).__module__.partition(".")[0] in ("ninja", "ninja_extra"):     # all requests share an operation
            view = None
        holders = {"request": self._plain, "api": None if request is self._plain else request, "view": view}
        self._holders = {kind: one for kind, one in holders.items() if isinstance(getattr(one, "__dict__", 0), dict)}
        self._before = {kind: dict(vars(one)) for kind, one in self._holders.items()}
        self._before["meta"] = unwatched(request.META)
        if isinstance(scope := self._before.get("request", {}).get("scope"), dict):
            self._before["scope"] = unwatched(scope)
        self._read: dict[str, set[str]] = {kind: set() for kind in self._before}
        self._module = getattr(method, "__module__", None) or ""
        user = self._before.get("request", {}).get("user")
        self._lazy_user = user if _is_pending(user) else None
        self._kept_session: Any = None      # if a thread-local has it too
        self._read_in_session: set[str] = set()
        self._context: list[tuple[str, str]] = []
        self.note_context()

    def note_context(self) -> None:
        """Add what the present thread sees. An async view needs that of its sync middleware too."""
        self._context = sorted({*self._context, *self._digests_of(_context.variables(self._module))})

    def _digests_of(self, variables: Iterable[tuple[str, Any]]) -> Iterator[tuple[str, str]]:
        """The request is watched, and so are its session and its lazy user."""
        session = getattr(self._plain, "session", None)
        for name, value in variables:
            if value is self._request or (value is self._lazy_user and _is_pending(value)):
                continue
            if value is session and hasattr(type(session), "session_key"):
                self._kept_session = session
                continue
            cls: Any = type(value)
            if not issubclass(cls, HttpRequest):
                digest = _digest({name: value})
                if digest == OPAQUE and _context.is_tool(name, cls):
                    digest = readable_digest(value) or OPAQUE
                yield name, digest

    def opaque(self, values: Mapping[str, str | None]) -> list[str]:
        """Those of these inputs that have no digest, as a user would name them."""
        return [name.replace(" ", ".") for name, value in values.items() if value == OPAQUE] + [
            f"the thread-local or context variable {name!r}" for name, value in self._context if value == OPAQUE]

    def arguments(self) -> str:
        """A digest of the arguments that do not come from the URL; empty if there are none."""
        further = self._beside_url(self._call.args[1:], self._call.keywords)
        if not self._plain.path.endswith(self._plain.path_info):        # middleware has routed it elsewhere
            further["path info"] = self._plain.path_info
        return _digest(further) if further else ""

    def _beside_url(self, args: Any, kwargs: Mapping[str, Any]) -> dict[Any, Any]:
        match = self._plain.resolver_match
        of_path, named = (match.args, _of_url(match)) if match else ((), {})
        further: dict[Any, Any] = {at: one for at, one in enumerate(args) if of_path[at : at + 1] != (one,)}
        return further | {name: one for name, one in kwargs.items() if named.get(name, ...) is not one}

    def values(self, names: Iterable[str]) -> dict[str, str | None]:
        """The values that these inputs had before the view ran."""
        return {name: self._value(name) for name in names}

    def _value(self, name: str) -> str | None:
        if name == VISITOR:
            return str(self.knows_visitor())
        if name == CONTEXT:
            return hashlib.sha256(ascii(self._context).encode()).hexdigest()[:32]
        kind, _, attribute = name.partition(" ")
        if not attribute:
            header: str | None = self._request.headers.get(name)
            return header
        if kind == "cookie":
            return "sent" if attribute in self._plain.COOKIES else None
        if attribute in MAY_BE_ABSENT.get(kind, ()):
            return None if self._is_absent(kind, attribute) else "known"
        if attribute == ALL and kind in self._holders:
            own = self.values(f"{kind} {one}" for one in self._before[kind].keys() - IDS if self._is_input(kind, one))
            return OPAQUE if OPAQUE in own.values() else _digest({one: own[one] for one in own if own[one]})
        if attribute == ALL or name == "scope headers":
            meta = self._before["meta"]
            names = meta.keys() - IDS - {"REMOTE_PORT"}
            return _digest({one: meta[one] for one in names if self._is_input("meta", one)})
        found = self._before.get(kind, {}).get(attribute)
        if name == "view args" and type(found) is tuple:
            found = self._beside_url(found, {}) or None
        elif name == "view kwargs" and type(found) is dict:
            found = self._beside_url((), found) or None
        elif name == "scope client" and found:
            found = found[0]        # without the port
        return None if found is None or self._is_impersonal(kind, attribute, found) else _digest({attribute: found})

    def _is_absent(self, kind: str, name: str) -> bool:
        """REST framework may authenticate at the first look."""
        return (getattr(self._request, name, None) if kind == "api" else self._before.get(kind, {}).get(name)) is None

    def _is_impersonal(self, kind: str, name: str, value: Any) -> bool:
        cls = type(value)
        if cls is FunctionType and not (value.__closure__ or value.__defaults__):
            return True
        if cls is MethodType and value.__self__ is self._holders.get(kind):
            return True
        if (held := getattr(value, "__dict__", None)) and all(one is self._plain for one in held.values()):
            return True         # such as `request.htmx`, which asks the request each time
        if (kind, name, cls) == ("view", "headers", dict) and "Allow" in value:     # REST framework's, for the response
            return True
        if kind == "view":      # an option of `as_view` in the URLconf
            routed = getattr(self._plain.resolver_match, "func", None)
            return getattr(routed, "view_initkwargs", getattr(routed, "initkwargs", {})).get(name) is value
        return name == "id" and is_random_id(value)        # logging middleware sets `request.id`

    def knows_visitor(self) -> bool:
        session, user = getattr(self._request, "session", None), getattr(self._request, "user", None)
        return bool(getattr(session, "session_key", None) or getattr(session, "modified", False)
                    or getattr(user, "is_authenticated", user) or getattr(self._request, "auth", None))

    def has_read_visitor(self) -> bool:
        """Has it read the user or the session under another name, such as the view's `self.user`?"""
        if KEPT_USER & self._before.get("request", {}).keys() & self._read.get("request", set()):
            return True
        if "session_key" in self._read_in_session or not (self._lazy_user is None or _is_pending(self._lazy_user)):
            return True
        own = [self._before.get(kind, {}).get(name) for kind in ("request", "api") for name in OF_VISITOR]
        read = [self._before["view"].get(name) for name in self._read.get("view", ())]
        return any(one is other is not None for one in read for other in own)

    def has_state(self) -> bool:
        """Has the application's middleware left something that a view may read? Each language has its own pages."""
        names = self._before.get("request", {}).keys() - IDS - {"LANGUAGE_CODE", "GET"}
        return any(name != _context.DATABASES for name, _ in self._context) or any(
            self._is_input("request", name) and self._value(f"request {name}") for name in names)

    def names_read(self) -> list[str]:
        if ALL in self._read.get("scope", ()):
            self._read["scope"].update(self._before["scope"])
        self._read["meta"].update(PARSED[name] for name in PARSED.keys() & self._read.get("request", ()))
        return sorted(
            f"{kind} {name}" for kind, names in self._read.items() for name in names - IDS
            if self._is_input(kind, name) or (name in MAY_BE_ABSENT.get(kind, ()) and self._is_absent(kind, name)))

    def _is_input(self, kind: str, name: str) -> bool:
        if kind == "meta":
            return "." not in name and not name.startswith(OF_SERVERS)
        if kind == "scope":
            return name not in OF_ASGI
        of_class = getattr(type(self._holders[kind]), name, None)
        is_code = type(of_class) in (FunctionType, MethodType, property) and name not in self._before[kind]
        return not is_code and not name.startswith("__") and name not in (OF_VIEWS if kind == "view" else OF_FRAMEWORKS)

    @contextlib.contextmanager
    def watched(self) -> Iterator[None]:
        """Note what the block reads."""
        plain = self._plain
        meta, headers, copy = plain.META, plain.headers, unwatched(plain.META)
        plain.META, plain.headers = Meta(copy, self._read["meta"]), Headers(copy, self._read["meta"])
        raw = {name: vars(plain)[name] for name in ("environ", "scope") if isinstance(vars(plain).get(name), dict)}
        vars(plain).update({name: Meta(unwatched(one), self._read["scope"]) if name == "scope" else plain.META
                            for name, one in raw.items()})
        try:
            with contextlib.ExitStack() as stack:
                for kind, holder in self._holders.items():
                    stack.enter_context(noting_attributes(holder, self._read[kind]))
                if self._kept_session is not None:
                    stack.enter_context(noting_attributes(self._kept_session, self._read_in_session))
                yield
        finally:
            meta.update(unwatched(plain.META))
            plain.META, plain.headers = meta, headers
            if "scope" in raw:
                raw["scope"].update(unwatched(plain.scope))
            vars(plain).update(raw)

    def report_to_outer(self, names: Iterable[str]) -> None:
        """Read these inputs, so that a `cache_page` around this one varies on them too."""
        for kind, _, name in (one.partition(" ") for one in names):
            if kind == "meta":
                self._plain.META.get(name)
            elif kind == "cookie":
                self._plain.COOKIES.get(name)
            elif kind == "scope":
                getattr(self._plain, "scope", {}).get(name)
            elif kind == "request":
                getattr(self._plain, name, None)


def _is_pending(value: Any) -> bool:
    return type(value) is SimpleLazyObject and vars(value)["_wrapped"] is empty


def _of_url(match: Any) -> dict[str, Any]:
    """Middleware changes `match.kwargs` in `process_view`. `captured_kwargs` lacks those from before an `include`."""
    routed = {name: one for name, one in match.kwargs.items() if re.search(f"[<:]{name}>", match.route or "")}
    return routed | (match.captured_kwargs or {}) | (match.extra_kwargs or {})


def headers_among(names: Iterable[str]) -> list[str]:
    """The request headers among these inputs that a proxy must know of."""
    prefix = "meta HTTP_"
    names = {f"{prefix}COOKIE" if name.startswith("cookie ") else name.replace("meta CONTENT_", f"{prefix}CONTENT_")
             for name in names}
    found = (name.removeprefix(prefix).replace("_", "-").title() for name in sorted(names) if name.startswith(prefix))
    return [name for name in found if name != "Host" and not name.startswith("X-Forwarded-")]


def _identity(value: Any) -> Any:
    if isinstance(value, Model) and value.pk is not None:
        return value._meta.label, value.pk
    if isinstance(value, QuerySet):
        return value.db, None if value.query.is_empty() else value.query.chain().sql_with_params()
    if isinstance(value, Promise) or value.__class__.__name__ == "AnonymousUser":
        return value.__class__.__name__, str(value)
    if type(value) is dict:
        return {name: _identity(one) for name, one in value.items()}
    if type(value) in (list, tuple):
        return type(value)(map(_identity, value))
    return value._wrapped if isinstance(value, LazyObject) else value       # `isinstance` has evaluated it


def _digest(named: dict[Any, Any]) -> str:
    try:
        return hashlib.sha256(text(_identity(named))).hexdigest()[:32]
    except Exception:       # also of a lazy object, which may not ask the database from an event loop
        return OPAQUE

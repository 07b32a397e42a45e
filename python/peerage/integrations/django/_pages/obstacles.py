"""Watches one run of a view, and finds the obstacles to storing its page, or else the inputs that the page varies on.

The log names all obstacles at once, because each fix costs the developer a restart. It advises an option only if this
very request would have been helped by it.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Container, Iterator
from typing import Any

from asgiref.sync import iscoroutinefunction
from django.conf import settings
from django.utils.cache import get_max_age, has_vary_header
from django.utils.module_loading import import_string

from ...._cache import integration_api as _integration_api
from ...._native import Error, encode
from ..results import results
from .anonymous import has_session, looks_anonymous
from .declarations import PageDeclaration
from .digests import OPAQUE, UNREAD
from .freshness import proxies_only_s
from .input_names import CONTEXT, OF_CLASS, VISITOR, InputKind, parse_name
from .inputs import PageInputs, without_address
from .meta_keys import CSRF_SECRET
from .reports import CACHE_DATA, DECLARE, SPLIT, WRITE_LESS, Obstacle, named
from .shown import Shown, has_body
from .stored import attributes_of
from .tokens import IDENTITY, is_behind_checks, is_client
from .visitors import Watch

ABOVE = "Set it in a decorator above cache_page"
READS_VISITOR = "the view reads the user or the session"
READS_CLIENT = Obstacle("the view reads who the client is", CACHE_DATA)
VARIES_ON_CLIENT = Obstacle("the response's Vary names the header with the credentials", CACHE_DATA)
READ_BEFORE = Obstacle("the authentication or middleware reads the user's session before the view", DECLARE)
CALLS_AUSER = Obstacle("a sync view calls request.auser(), which only an async one can check", "Read request.user")
# The clauses of a log line that say why an input has no digest.
LACKS: dict[str | None, str] = {OPAQUE: "which has no __cache_key__()", UNREAD: "which is lazy or can't be read"}
# The attributes of a request that lead to its visitor.
TO_VISITOR = {f"{kind} {name}" for kind in ("request", "api") for name in ("user", "auser", "session")}
TO_NONCE = {"request csp_nonce", "api csp_nonce"}


class Inspection:
    """Observes one run of a view, and decides whether its page may be shared. Create it before the view runs.

    `is_survey` says that the page will not be stored anyway. The view then gets the very user and session that it would
    get without a cache, and no proxies.
    """

    _shown: Shown  # set by `note_reads`
    _is_public: bool  # set by `note_reads`

    def __init__(
        self,
        request: Any,
        run: functools.partial[Any],
        declared: PageDeclaration,
        inputs: PageInputs,
        is_survey: bool = False,
    ) -> None:
        self._request = request
        self._view = run.func
        self._declared = declared
        self._inputs = inputs
        self._user = vars(getattr(request, "_request", request)).get("user")
        self._had_session = has_session(request)
        inputs.keep()
        self._watch = Watch(request, run.func, declared.vary is not None, wraps=not (is_survey or declared.is_client))
        self.names_read: list[str] = []
        self.varies: dict[str, str | None] = {}

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        with self._watch.flags_watched(), self._inputs.watched():
            yield

    def note_reads(self, response: Any) -> None:
        """Collect the inputs that the view has read in `names_read`. Call this method after the view has returned."""
        self._shown = Shown(response)
        self.names_read = [
            *self._inputs.names_read(),
            *self._inputs.names_shown(self._shown),
            *self._watch.missed_cookies(),
        ]
        self._inputs.report_to_outer(self.names_read)
        # `public` allows inputs that have no key. That never holds for API clients: such an input may hold the user.
        self._is_public = not self._declared.is_client and "public" in response.get("Cache-Control", "").lower()
        if self._is_public:
            self.names_read = without_address(self.names_read)

    def obstacles(self, response: Any) -> list[Obstacle]:
        """Return all reasons not to store this response.

        If there are none, `varies` then has the page's inputs and their values.
        """
        names = sorted({name.strip().lower() for name in response.get("Vary", "").split(",")} - {""})
        if is_behind_checks(self._request) and not hasattr(response, "accepted_renderer"):
            names.append("accept")  # its view adds this to `Vary` later
        of_visitor = self._of_visitor(response, names)  # first, since the checks below may read the user
        found = [
            *_of_response(response),
            *self._of_csrf_secret(names),
            *self._watch.personal_parts(
                response, self._shown, self._inputs.csrf_place, self._inputs.has_read(TO_NONCE)
            ),
        ]
        read = self._inputs.values(self.names_read)
        if self._is_public:
            names += _classes_of_keyless(read)
        found += self._drop_keyless(read, (UNREAD,) if self._is_public else (UNREAD, OPAQUE))
        if self._declared.vary is None and not self._is_public:
            found += [
                Obstacle(f"they depend on the thread-local or context variable {name!r}, {LACKS[value]}", DECLARE)
                for name, value in self._inputs.context
                if value in LACKS
            ]
            names.append(CONTEXT)
        found += of_visitor
        if not found:
            self.varies = self._inputs.values(names) | read
        return found

    # -- the visitor -----------------------------------------------------------------------------

    def _of_visitor(self, response: Any, names: list[str]) -> list[Obstacle]:
        """Return the obstacles that come from the view's use of the user, the session or credentials.

        If only anonymous visitors may share the page, this adds VISITOR to `names`, the page's inputs.
        """
        has_looked = (
            self._watch.has_looked
            or self._inputs.has_read_visitor()
            or (not self._watch.wraps and self._inputs.has_read(TO_VISITOR))
        )
        if self._declared.is_client:
            if has_looked or self._inputs.has_read(IDENTITY):
                return [READS_CLIENT]
            if not {"authorization", "x-api-key"}.isdisjoint(names):
                return [VARIES_ON_CLIENT]
            if self._had_session and self._watch.has_middleware_looked:
                return [READ_BEFORE]
            return []
        if self._watch.wraps and self._watch.has_authenticated(response):
            return [self._of_authentication(has_looked)]
        if self._declared.is_anonymous:
            if has_session(self._request):
                return [self._of_session_write(), *self._of_auser()]
            return self._of_auser()
        if not has_looked and not self._watch.has_middleware_looked:
            return []
        # REST framework asks for the user of every request. Anonymous visitors still share their pages.
        is_api = is_behind_checks(self._request) or hasattr(response, "accepted_renderer") or hasattr(self._view, "cls")
        if is_api and not self._inputs.knows_visitor():
            names.append(VISITOR)
            return []
        return self._of_look(has_looked, may_be_anonymous=not is_api and looks_anonymous(self._request, self._user))

    def _of_csrf_secret(self, names: list[str]) -> list[Obstacle]:
        """Return the obstacle for a page that has read or shows the visitor's CSRF secret.

        A page that varies on the cookies reaches no other visitor, so it has no such obstacle. The secret is then added
        to `names`, the list of the page's inputs.
        """
        if self._watch.has_made_token:  # `personal_parts` reports that obstacle
            return []
        if not (self._inputs.has_asked_for_secret() or self._watch.shows_secret(self._shown)):
            return []
        if "cookie" in names or "meta HTTP_COOKIE" in self.names_read:
            names.append(f"meta {CSRF_SECRET}")
            return []
        return [Obstacle(f"the view reads the CSRF secret{self._inputs.csrf_place}", SPLIT)]

    def _of_authentication(self, has_looked: bool) -> Obstacle:
        if not is_behind_checks(self._request):
            return Obstacle(
                "the view authenticates or checks permissions by itself",
                "Put cache_page behind the checks, in REST framework on the method",
            )
        if has_looked or self._inputs.has_read(IDENTITY):
            return READS_CLIENT
        if is_client(self._request):
            fix = "Pass tokens=True"
        else:
            fix = CACHE_DATA
        return Obstacle("the view has an authentication of its own", fix)

    def _of_look(self, has_looked: bool, may_be_anonymous: bool) -> list[Obstacle]:
        """Return the obstacles for a request in which the view or middleware has read the user or the session."""
        if not has_looked:
            return self._of_middleware(may_be_anonymous)
        if may_be_anonymous:  # anonymous=True also covers what middleware reads
            fix = (
                "Pass anonymous=True to share the page among visitors who have neither, or serve the personal part "
                "by another request"
            )
            return [Obstacle(READS_VISITOR, fix), *self._of_auser()]
        if self._watch.had_written:
            own = Obstacle(
                f"{READS_VISITOR}, and middleware has written to the session",
                f"{WRITE_LESS}, or serve the personal part by another request",
            )
        elif self._watch.has_written:
            own = self._of_session_write()
        else:
            own = Obstacle(READS_VISITOR, SPLIT)
        return [own, *self._of_middleware(may_be_anonymous=False)]

    def _of_session_write(self) -> Obstacle:
        """Return the obstacle for a write to the session. A lazy attribute of the request runs middleware's code."""
        if self._watch.had_written or self._watch.has_user_written:
            return Obstacle("middleware writes to the session when request.user is read", WRITE_LESS)
        if lazy := " or ".join(f"request.{name}" for name in self._watch.lazy_loaded()):
            return Obstacle(
                f"the view writes to the session, or middleware does when the view reads {lazy}",
                f"{WRITE_LESS}, or serve the personal part by another request",
            )
        return Obstacle("the view writes to the session", SPLIT)

    def _of_middleware(self, may_be_anonymous: bool) -> list[Obstacle]:
        if not self._watch.has_middleware_looked:
            return []
        other = ""
        if may_be_anonymous:
            other = ". Or pass anonymous=True to share them among visitors who have neither"
        return [Obstacle("middleware reads the user or the session", DECLARE + other)]

    def _of_auser(self) -> list[Obstacle]:
        return [CALLS_AUSER] if self._watch.has_called_auser and not iscoroutinefunction(self._view) else []

    # -- inputs without a key --------------------------------------------------------------------

    def _drop_keyless(self, read: dict[str, str | None], unusable: tuple[str, ...]) -> list[Obstacle]:
        """Remove the inputs that have no key from `read`. Each is an obstacle, unless `vary` reads it too."""
        lacking = {name: read.pop(name) for name, value in list(read.items()) if value in unusable}
        covered = set()
        if lacking and self._declared.vary:
            covered = self._inputs.read_by_vary()
        covered |= {name.replace("request ", "api ") for name in covered}  # REST framework passes reads on
        if not (names := [name for name in lacking if name not in covered]):
            return []
        attributes = list(dict.fromkeys(parse_name(name).attribute for name in names))
        fix = f"Let cache_page(vary=...) return what counts of it, or pass ignore={attributes!r} if nothing does"
        return [Obstacle(f"they depend on {named([name])}, {LACKS[lacking[name]]}", fix) for name in names]


def _classes_of_keyless(read: dict[str, str | None]) -> list[str]:
    """Return an input name for the class of each attribute of the request whose value has no key."""
    keyless = [parse_name(name) for name, value in read.items() if value == OPAQUE]
    return [
        name.text + OF_CLASS
        for name in keyless
        if name.kind is InputKind.ATTRIBUTE and name.source in ("request", "api")
    ]


def _of_response(response: Any) -> Iterator[Obstacle]:
    """Yield the obstacles that the response itself shows, such as a cookie or `Cache-Control: private`."""
    control = response.get("Cache-Control", "").lower()
    if response.streaming:
        yield Obstacle("the response is a stream", "Return an HttpResponse")
    if response.cookies:
        yield Obstacle("the view sets a cookie", ABOVE)
    if (
        has_vary_header(response, "*")
        or (get_max_age(response) == 0 and not proxies_only_s(response))
        or any(word in control for word in ("private", "no-cache", "no-store", "s-maxage=0"))
    ):
        yield Obstacle("the response's Cache-Control or Vary forbids it", "Remove that header, or cache_page")
    if not has_body(response):
        return
    for name, value in attributes_of(response).items():
        try:
            encode(value, False, _integration_api.terms(results()).classes)
        except (TypeError, Error):
            yield Obstacle(f"the response's attribute {name!r} can't be shared", ABOVE)


def obstacle_of_hooks(ignored: Container[str]) -> Obstacle | None:
    """Return why an unrendered response must be left to Django, or None if no hook may change it.

    Middleware may change a `TemplateResponse` before it is rendered. `cache_page` runs before those hooks, and would
    have to render the response without them. So it stores no such page.
    """
    hooks = [path for path in _with_hooks(tuple(settings.MIDDLEWARE or ())) if path not in ignored]
    if not hooks:
        return None
    return Obstacle(
        f"process_template_response of {' and '.join(hooks)} may change them after the view",
        f"If that changes no page, add {hooks!r} to ignore= or PEERAGE_PAGE_IGNORE. Otherwise use a context processor",
    )


@functools.lru_cache(maxsize=16)
def _with_hooks(middleware: tuple[str, ...]) -> list[str]:
    """Return the names of the middleware classes that have a template hook."""
    found = []
    for path in middleware:
        with contextlib.suppress(ImportError):  # Django reports that when it serves a request
            if hasattr(import_string(path), "process_template_response"):
                found.append(path)
    return found

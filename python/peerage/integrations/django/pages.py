"""`cache_page`: while one request renders a page, all others that want it wait, in all workers.

A page is stored under its URL, with the inputs that it varies on and their values. If a request has other
values, it asks again, under the URL and its own values.

If a response may not be stored, the requests that wait run their views at once. For two minutes, no request for that
URL waits for another: private pages would render one after the other. (Varnish calls this hit-for-miss.) It ends
earlier if a response may be stored again.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

from asgiref.sync import iscoroutinefunction, sync_to_async
from django.http import HttpRequest, HttpResponse
from django.utils.cache import (
    get_conditional_response, get_max_age, has_vary_header, patch_response_headers, patch_vary_headers,
)  # fmt: skip
from django.utils.http import parse_http_date_safe

from ... import checks
from ..._config.environment import warn_once
from ..._native import MISS, Error
from ..._values.signatures import POSITIONAL
from ..._values.wrappers import outer_signature
from ...asking import achange, alookup, change, lookup
from ...checks import Seconds
from ...keys import Key, place
from ...terms import Loaded
from ._inputs import CONTEXT, OPAQUE, URLCONF, VISITOR, Inputs, headers_among
from ._visitors import Watch, names_visitor
from .results import has_invalidated, results

UNSTORED_S = 120
FAILED_S = 1            # an exception may be a passing trouble
PERSONAL = "Authorization", "X-Api-Key", "Range", "Transfer-Encoding"
# Pages vary on this header, which nobody sends. That tells them from those of the first releases, which stored some
# personal pages, in a form that those releases can read.
CHECKED = "peerage-page-2"
# Without these, a view with Django's @condition answers with the whole page.
CONDITIONS = ("HTTP_IF_MATCH", "HTTP_IF_NONE_MATCH", "HTTP_IF_MODIFIED_SINCE", "HTTP_IF_UNMODIFIED_SINCE")


def cache_page(
    timeout: Seconds, *, key_prefix: str | None = None, tags: Iterable[str] = ()
) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    """Decorate a view, `def` or `async def`, as with Django's `cache_page`:

        @cache_page("10m", tags=["article:{pk}"])
        def article(request, pk): ...

    While one request renders the page, all others that want it wait. If the view reads the user, the session or a
    cookie, makes a CSRF token or a CSP nonce, shows a message or sets a cookie, the page is for this visitor alone.
    `tags` are filled with the arguments from the URL: `invalidate_tag("article:7")` deletes all pages with this tag."""
    seconds = checks.duration("timeout", timeout)
    tags = tuple(checks.several("tags", tags))

    def decorate(view: Callable[..., Any]) -> Callable[..., Any]:
        signature = outer_signature(view).signature if tags else None

        def visit(request: HttpRequest, args: Any, kwargs: Any) -> _Visit:
            run = functools.partial(view, request, *args, **kwargs)
            return _Visit(request, run, key_prefix or "", seconds, _fill_tags(tags, signature, run) if signature else [])

        @functools.wraps(view)
        def respond(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
            one = visit(request, args, kwargs)
            with contextlib.suppress(Error):        # such as a ClosedError: this worker is leaving the others
                while one.key:
                    one.take(results().get_or_load(one.key, one.load))
                if one.is_public:
                    _share_again(*one.place)
            return one.end() if one.is_over else one.run()

        @functools.wraps(view)
        async def arespond(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
            one = visit(request, args, kwargs)
            if one.key:
                await sync_to_async(one.inputs.note_context)()
            with contextlib.suppress(Error):
                while one.key:
                    one.take(await results().aget_or_load(one.key, one.aload))
                if one.is_public:
                    await _ashare_again(*one.place)
            return one.end() if one.is_over else await one.run()

        return arespond if iscoroutinefunction(view) else respond

    return decorate


def _fill_tags(tags: tuple[str, ...], signature: inspect.Signature, run: functools.partial[Any]) -> list[str]:
    parameters = signature.parameters.values()
    named = {one.name: one.default for one in parameters if one.default is not one.empty}
    named.update(zip((one.name for one in parameters if one.kind in POSITIONAL), run.args), **run.keywords)
    try:
        return [tag.format(**named) for tag in tags]
    except KeyError as error:
        raise ValueError(f"cache_page: a tag names {error}, which the view does not get from its URL") from None


def _share_again(key: Key, channel: bytes) -> None:
    """After a response that may be stored: if it was not, because of an earlier one, let requests wait again."""
    cache = results()
    if lookup(cache._node, cache._terms, key, channel) is MISS:
        change(cache._node, key, channel, None)


async def _ashare_again(key: Key, channel: bytes) -> None:
    cache = results()
    if await alookup(cache._node, cache._terms, key, channel) is MISS:
        await achange(cache._node, key, channel, None)


class _Page(NamedTuple):
    """A page as it is stored."""

    status: int
    reason: str
    headers: dict[str, str]
    body: bytes
    varies: dict[str, str | None]   # the request headers and other inputs that it varies on
    made: int                       # seconds since 1970

    def is_doubtful(self, inputs: Inputs) -> bool:
        """An older release stored it, and it may be personal. REST framework always says `Allow`."""
        return CHECKED not in self.varies and (
            "Allow" in self.headers or names_visitor(self.headers.items(), self.body) or inputs.has_state())

    def response(self) -> HttpResponse:
        age = max(int(time.time()) - self.made, 0)
        return HttpResponse(
            self.body, status=self.status, reason=self.reason, headers={**self.headers, "Age": str(age)})


class _Visit:
    """One request for a page. While it has a key, it asks the cache."""

    def __init__(
        self, request: HttpRequest, run: functools.partial[Any], prefix: str, seconds: float, tags: list[str]
    ) -> None:
        self.request, self.run, self.seconds, self.tags = request, run, seconds, tags
        self.response: Any = None
        self.error: Exception | None = None
        self.is_public = False
        shares = request.method == "GET" and not has_invalidated() and not request.META.get("REMOTE_USER") and not any(
            name in request.headers for name in PERSONAL) and request.headers.get("Content-Length", "") in ("", "0")
        self.inputs = Inputs(request, run)
        arguments = self.inputs.arguments() if shares else ""
        if arguments == OPAQUE:
            self._warn("an argument that does not come from the URL")
        self.key = f"{prefix}{request.build_absolute_uri()} {arguments}".rstrip() if shares and arguments != OPAQUE else ""

    def _warn(self, what: str) -> None:
        view = getattr(self.run.func, "__qualname__", "a view")
        warn_once(f"cache_page does not store the pages of {view}: they depend on {what}, which has no __cache_key__()")

    @property
    def is_over(self) -> bool:
        return self.response is not None or self.error is not None

    def take(self, found: Any) -> None:
        """Use the answer of the cache."""
        if self.is_over or found is None:       # this request ran its view
            self.key = ""
            return
        page = _Page(*found)
        if page.is_doubtful(self.inputs):
            self.key += f" {CHECKED}"
        elif (own := self.inputs.values(page.varies)) == page.varies:
            self.inputs.report_to_outer(page.varies)
            self.key, self.response = "", page.response()
        elif self.key.endswith(variant := f" {sorted(own.items())}"):       # the view changes one of its inputs
            self.key = ""
        else:
            self.key += variant

    def end(self) -> Any:
        if self.error is not None:
            raise self.error
        etag, modified = self.response.get("ETag"), self.response.get("Last-Modified")
        if not etag and not modified:
            return self.response
        return get_conditional_response(
            self.request, etag, parse_http_date_safe(modified) if modified else None, self.response)

    # -- running the view ------------------------------------------------------------------------

    def load(self) -> Loaded[Any]:
        with self._running():
            self.response = self._rendered(self.run())
        return self._loaded()

    async def aload(self) -> Loaded[Any]:
        with self._running():
            response = await self.run()
            self.response = await sync_to_async(self._rendered)(response) if _is_unrendered(response) else response
        return self._loaded()

    @contextlib.contextmanager
    def _running(self) -> Iterator[None]:
        """An exception belongs to this request alone: another visitor may be allowed to see the page."""
        self.place = place(results().key(self.key), None)       # the view may change the language
        meta = self.request.META
        conditions = {name: meta.pop(name) for name in CONDITIONS if name in meta}
        self.watch = Watch(self.request, self.run.func)
        try:
            with self.inputs.watched():
                yield
        except Exception as error:
            self.error = error
        finally:
            meta.update(conditions)

    def _rendered(self, response: Any) -> Any:
        """A TemplateResponse is rendered later otherwise, and may read the session then."""
        if not _is_unrendered(response):
            return response
        view = getattr(self.request, "parser_context", {}).get("view")
        if view is not None:        # a method of Django REST framework, whose view chooses the format
            response = view.finalize_response(self.request, response)
        return response.render()

    def _loaded(self) -> Loaded[Any]:
        response = self.response
        if response is None:
            return Loaded(None, ttl=FAILED_S, shared=False)
        names_read = self.inputs.names_read() + self.watch.missed_cookies()
        self.inputs.report_to_outer(names_read)
        varies = self._varies(names_read) if _is_public(response) and not has_invalidated() else None
        if varies is None:
            return Loaded(None, ttl=UNSTORED_S, shared=False)
        self.is_public = self.seconds > 0       # cache_page(0) stores nothing
        patch_response_headers(response, int(self.seconds))
        if headers := headers_among(names_read):
            patch_vary_headers(response, headers)
        page = _Page(response.status_code, response.reason_phrase, dict(response.items()), response.content, varies,
                     int(time.time()))
        return Loaded(tuple(page), ttl=self.seconds, tags=self.tags)

    def _varies(self, names_read: list[str]) -> dict[str, str | None] | None:
        """None: the page may be for this visitor alone."""
        response = self.response
        names = sorted({name.strip().lower() for name in response.get("Vary", "").split(",")} - {""})
        is_method = hasattr(self.request, "accepted_renderer")      # of REST framework
        if is_method and not hasattr(response, "accepted_renderer"):
            names.append("accept")      # its view adds this to `Vary` later
        if self.watch.has_looked() or self.inputs.has_read_visitor():
            # REST framework asks for the user of every request. Strangers still share their pages.
            is_api = is_method or hasattr(response, "accepted_renderer") or hasattr(self.run.func, "cls")
            if not is_api or self.inputs.knows_visitor():
                return None
            names.append(VISITOR)
        if self.watch.is_personal(response):
            return None
        read = self.inputs.values(names_read)
        if "public" not in response.get("Cache-Control", "").lower():
            if opaque := self.inputs.opaque(read):
                self._warn(opaque[0])
                return None
            names.append(CONTEXT)
        return self.inputs.values([*names, URLCONF, CHECKED]) | read


def _is_unrendered(response: Any) -> bool:
    return callable(getattr(response, "render", None))


def _is_public(response: Any) -> bool:
    """Does the response itself allow that others get it?"""
    control = response.get("Cache-Control", "").lower()
    return (
        response.status_code == 200 and not response.streaming and not response.cookies
        and not has_vary_header(response, "*") and get_max_age(response) != 0
        and not any(word in control for word in ("private", "no-cache", "no-store", "s-maxage=0")))

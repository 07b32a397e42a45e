"""Logs why the pages of a view are not stored, or get no hits."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from ...._cache import integration_api as _integration_api
from ...._cache.dependent.runs import is_private_for_locks
from ...._monitoring.diagnosis.rows import AT_ROUTE
from ...._monitoring.figures import figures_of
from ..results import results
from .declarations import ADDRESS
from .input_names import ALL_BUT_ADDRESS, ALL_META, CONTEXT, SCOPE_CLIENT, InputKind, InputName, parse_name

DECLARE = "Declare what they depend on by cache_page(vary=...) or PEERAGE_PAGE_VARY; vary=() if on nothing"
SPLIT = "Serve the personal part by another request, or remove cache_page"
WRITE_LESS = "Let it write only when there is something to keep"
CACHE_DATA = "Cache the view's data with @cached instead"
NAMES = {
    ALL_META: "all of request.META",
    ALL_BUT_ADDRESS: "all of request.META",
    SCOPE_CLIENT: "the client's address",
    "meta REMOTE_ADDR": "the client's address",
}


class Obstacle(NamedTuple):
    """A reason why a page is not stored, and the change that would fix it."""

    reason: str
    fix: str


def name_of(view: Callable[..., Any]) -> str:
    """Return the dotted name of a view, without the wrappers of `as_view`, `method_decorator` and Django Ninja."""
    method = getattr(view, "func", view)
    holder = getattr(method, "__self__", None)
    named: Any = getattr(holder, "view_func", None) or (method if holder is None else type(holder))
    named = getattr(named, "view_class", None) or getattr(named, "cls", None) or named
    if not hasattr(named, "__qualname__"):
        named = type(named)
    return f"{named.__module__}.{named.__name__ if isinstance(named, type) else named.__qualname__}"


def is_generic(view: Callable[..., Any]) -> bool:
    """Return whether other pages may share the view's name, as it is Django's own or `as_view` got arguments."""
    return bool(getattr(view, "view_initkwargs", None)) or name_of(view).startswith("django.")


def at_route(name: str, request: Any) -> str:
    """Return the name of a generic view, together with the route by which this request has come to it."""
    route = getattr(getattr(request, "resolver_match", None), "route", None)  # a custom match has no route
    if isinstance(route, str):
        return f"{name}{AT_ROUTE}{route.removeprefix('^').removesuffix('$')}"
    return name


class Reports:
    """Reports what happened to one request of a view, and logs a line if its pages are not stored or not hit."""

    url = ""

    def __init__(self, name: str) -> None:
        """Begin the reports for the view `name`. Raise SettingError if the settings of peerage are wrong."""
        self.name = name
        self._detector = figures_of(_integration_api.node_of(results())).detector

    def _report(self, line: str) -> None:
        about = results().key(self.url).channel if self.url else b""
        _integration_api.uncached(results()).report(self.name, line, about)

    def unstored(self, obstacles: Iterable[Obstacle]) -> None:
        """Log all obstacles in one line, grouped by their fix."""
        by_fix: dict[str, list[str]] = {}
        for reason, fix in dict.fromkeys(obstacles):
            by_fix.setdefault(fix, []).append(reason)
        parts = [f"{'; '.join(reasons)}. {fix}" for fix, reasons in by_fix.items()]
        _integration_api.note_cure(results(), self.name, ". ".join(by_fix))
        if len(parts) > 1:
            parts = [f"({number}) {part}." for number, part in enumerate(parts, 1)]
        self._report(f"cache_page does not store the pages of {self.name}: {' '.join(parts)}")

    def unstored_once(self, reason: str) -> None:
        """Log why the page of this request is not stored, although others of the view may be."""
        line = f"cache_page has not stored a page of {self.name}: {reason}"
        _integration_api.uncached(results()).report(self.name, line, is_about_some=True)

    def hit(self) -> None:
        self._detector.note_hit(self.name, self.url)

    def refused(self, status: int) -> None:
        """Count a response that is not stored because of its status, and log a streak of such responses.

        Error statuses such as 404 are normal, and are not counted.
        """
        if status < 400 and self._detector.keeps_missing(self.name, self.url):
            self.unstored([Obstacle(f"the view answers {status}, and only a 200 is stored", CACHE_DATA)])

    def gave_session(self) -> None:
        """Count a new visitor to whom middleware has given a session, and log a streak of them."""
        if self._detector.keeps_missing(self.name):
            reason = "middleware writes to the session of each new visitor, so nobody is anonymous"
            self.unstored([Obstacle(reason, WRITE_LESS)])

    def stored(self, mismatched: list[str], context: list[tuple[str, str]]) -> None:
        """Count a stored page, and log the probable cause after a streak of pages without a hit.

        `mismatched` names the inputs in which the request differed from the URL's stored page. `context` has the
        digests of the request's thread-locals.
        """
        if is_private_for_locks():  # _monitoring/diagnosis/lock_misses.py reports that
            return
        if not mismatched:
            if self._detector.keeps_missing(self.name, self.url):
                self._report(
                    f"cache_page keeps storing pages of {self.name} that nobody hits: vary or an argument "
                    "differs for each request, or they expire first. Check both, and the timeout"
                )
            return
        last = _last_context(self.name)
        changed = sorted({name for name, _ in last.symmetric_difference(context)})
        last.clear()
        last.update(context)
        if not any([self._detector.keeps_missing(self.name), self._detector.keeps_missing(self.name, self.url)]):
            return
        if CONTEXT in mismatched:
            what = f"thread-locals or context variables ({', '.join(changed)})"
            fix = DECLARE
        else:
            what = named(mismatched)
            fix = _fix_for(parse_name(mismatched[0]))
        self._report(f"cache_page keeps storing pages of {self.name} that nobody hits: they vary on {what}. {fix}")


def named(inputs: list[str]) -> str:
    """Return the names of these inputs as a developer would write them, such as `request.META['HTTP_HOST']`."""
    return ", ".join(NAMES.get(name) or _named(parse_name(name)) for name in inputs)


def _named(name: InputName) -> str:
    if name.kind is InputKind.HEADER:
        return f"the header {name.source}"
    if name.kind is InputKind.ROW_DATA:
        return f"the data of a row ({name.attribute})"
    if name.source == "meta":
        return f"request.META[{name.attribute!r}]"
    return f"{'request' if name.source == 'api' else name.source}.{name.attribute}"


def _fix_for(first: InputName) -> str:
    """Return the advice for pages that nobody hits because they vary on this input."""
    if first.kind is InputKind.HEADER:
        return "Remove it from the response's Vary"
    if first.kind is InputKind.ROW_DATA:
        return (
            "Keep each request's own values on the request, and not on the row. If the row's data changes no page, "
            "name its table in skip_tables"
        )
    if first.kind in (InputKind.WHOLE_SOURCE, InputKind.META_WITHOUT_ADDRESS):
        return "Read the keys that count by their names"
    if first.kind is InputKind.CLIENT_HOST or first.attribute in ADDRESS:
        name = "REMOTE_ADDR"
    else:
        name = first.attribute
    return f"If that changes no page, pass ignore=[{name!r}] to cache_page, or add it to PEERAGE_PAGE_IGNORE"


@functools.lru_cache(maxsize=1024)
def _last_context(view: str) -> set[tuple[str, str]]:
    """Return the mutable set that holds the thread-locals' digests of this view's last stored page."""
    return set()

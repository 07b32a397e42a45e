"""The dashboard's answers, the same for every framework. All of them are read-only."""

from __future__ import annotations

import inspect
import json
from importlib.resources import files
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import parse_qs, quote

from .._base import checks
from .._peers.default import get_peers
from .._monitoring.explain import Place, find
from .._monitoring.fleet import Fleet
from .._monitoring.typed_keys import Unknown

if TYPE_CHECKING:
    from .._peers.peers import Peers

# The page loads its own files and nothing else, so a name that looks like HTML could do nothing even if it became HTML.
POLICY = ("default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
          "form-action 'none'; frame-ancestors 'none'")
HEADERS = (
    ("Cache-Control", "no-store"), ("Content-Security-Policy", POLICY), ("Referrer-Policy", "no-referrer"),
    ("X-Content-Type-Options", "nosniff"), ("Cross-Origin-Resource-Policy", "same-origin"),
)  # fmt: skip
PAGES = {
    "": ("page.html", "text/html"), "page.css": ("page.css", "text/css"),
    **{name: (name, "text/javascript")
       for name in ("page.js", "asking.js", "polling.js", "table.js", "charts.js", "say.js", "schedules.js", "throttles.js",
                    "uncached.js", "upstreams.js", "usage.js")},
    "icon.svg": ("icon.svg", "image/svg+xml"),
}  # fmt: skip
JSON = "application/json"


class Response(NamedTuple):
    status: int
    headers: tuple[tuple[str, str], ...]
    body: bytes


def _response(status: int, kind: str, body: bytes, *more: tuple[str, str]) -> Response:
    if not kind.startswith("image"):
        kind += "; charset=utf-8"
    return Response(status, (("Content-Type", kind), ("Content-Length", str(len(body))), *HEADERS, *more), body)


NOTHING_NEW = Response(204, HEADERS, b"")
FORBIDDEN = _response(403, "text/html", files(__package__).joinpath("forbidden.html").read_bytes())


def moved(path: str) -> Response:
    """To the same path with a slash at its end, beside which the page finds its files."""
    return _response(307, "text/plain", b"", ("Location", quote(path.rpartition("/")[2]) + "/"))


def check_allow(allow: Any) -> None:
    checks.function("allow: a function that says whether a request may see the page", allow)


def is_allowed(answer: Any) -> bool:
    """Did `allow` say yes? A function or a coroutine is true for Python, and would let everybody in."""
    if callable(answer) or inspect.isawaitable(answer):
        if inspect.iscoroutine(answer):
            answer.close()
        raise TypeError("allow returned a function or a coroutine, which was not called; return True or False")
    return bool(answer)


class Answers:
    def __init__(self, peers: Peers | None) -> None:
        self._peers = peers
        self._made: Fleet | None = None

    @property
    def _fleet(self) -> Fleet:
        """Made with the first request: importing an application must not read its settings."""
        if self._made is None:
            self._made = Fleet((self._peers or get_peers())._node)
        return self._made

    def respond(self, method: str, path: str, query: str) -> Response:
        """`path` begins where the dashboard is mounted. May block for some tenths of a second."""
        if method not in ("GET", "HEAD"):
            return _response(405, "text/plain", b"This page changes nothing.\n", ("Allow", "GET, HEAD"))
        name = path.removeprefix("/")
        if name in PAGES:
            file, kind = PAGES[name]
            return _response(200, kind, files(__package__).joinpath(file).read_bytes())
        asked = {name: values[0] for name, values in parse_qs(query, keep_blank_values=True).items()}
        if name == "figures":
            seen = self._fleet.snapshot()
            return NOTHING_NEW if seen["version"] == asked.get("seen") else self._json(seen)
        if name == "history":
            try:
                since = int(asked.get("since", "0"))
            except ValueError:
                return _response(400, "text/plain", b"since is not a number; pass the number of the last step that you have\n")
            return self._json(self._fleet.history(
                since, asked.get("member"), asked.get("cache", ""), asked.get("function", "")))
        if name == "key":
            return self._json(self._find(asked.get("key", "")))
        return _response(404, "text/plain", b"There is nothing here.\n")

    def _json(self, found: Any) -> Response:
        return _response(200, JSON, json.dumps(found, separators=(",", ":")).encode())

    def _find(self, text: str) -> dict[str, Any]:
        try:
            place: Place = find(self._fleet.node, text.split())
        except Unknown as error:
            return {"error": str(error)}
        if place.is_private:
            return {"error": "This cache may hold sessions, so the page does not show its keys"}
        return place.described()

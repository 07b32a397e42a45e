"""Hides the parameters of `ignore_query` from a view, so that no page can show those of another visitor."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import Any

from asgiref.sync import iscoroutinefunction

from ..._ignored_query import IgnoredQuery

URIS = "RAW_URI", "REQUEST_URI"  # where servers repeat the query in META


def without_query(view: Callable[..., Any], ignored: IgnoredQuery) -> Callable[..., Any]:
    @functools.wraps(view)
    def respond(request: Any, *args: Any, **kwargs: Any) -> Any:
        with _hidden(request, ignored):
            return view(request, *args, **kwargs)

    @functools.wraps(view)
    async def arespond(request: Any, *args: Any, **kwargs: Any) -> Any:
        with _hidden(request, ignored):
            return await view(request, *args, **kwargs)

    return arespond if iscoroutinefunction(view) else respond


@contextlib.contextmanager
def _hidden(request: Any, ignored: IgnoredQuery) -> Iterator[None]:
    """Remove the ignored parameters from the request during the `with` block.

    They are restored afterwards, because middleware needs them for its logs and redirects.
    """
    plain = getattr(request, "_request", request)  # REST framework wraps Django's
    with contextlib.ExitStack() as restore:

        def replace(holder: dict[str, Any], name: str, value: Any) -> None:
            restore.callback(holder.__setitem__, name, holder[name])
            holder[name] = value

        meta = plain.META
        scope = getattr(plain, "scope", {})
        if query := meta.get("QUERY_STRING"):
            replace(meta, "QUERY_STRING", ignored.removed_from(query))
        for name in URIS:
            path, _, query = meta.get(name, "").partition("?")
            if query:
                replace(meta, name, f"{path}?{kept}" if (kept := ignored.removed_from(query)) else path)
        if query := scope.get("query_string"):  # Django's AsyncClient passes a str
            replace(scope, "query_string", ignored.removed_from(query))
        if "GET" not in vars(plain):
            restore.callback(vars(plain).pop, "GET", None)  # Django parses it at the first look
        elif any(map(ignored.matches, plain.GET)):
            replace(vars(plain), "GET", _without(plain.GET, ignored))
        yield


def _without(parsed: Any, ignored: IgnoredQuery) -> Any:
    """Return a copy of `request.GET` without the ignored parameters.

    The query is not parsed again, because middleware may have changed `request.GET`.
    """
    kept = parsed.copy()
    for name in filter(ignored.matches, parsed):
        del kept[name]
    if hasattr(parsed, "_mutable"):
        kept._mutable = parsed._mutable
    return kept

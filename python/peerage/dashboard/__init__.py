"""A page that shows the fleet: its workers, caches and functions, and what has happened lately.

    from fastapi import FastAPI
    from peerage.dashboard import Dashboard

    def is_operator(scope):
        return scope["session"].get("role") == "operator"

    app = FastAPI()
    app.mount("/fleet", Dashboard(allow=is_operator))

It is an ASGI application. `peerage.dashboard.flask` and `peerage.dashboard.django` are the same for Flask and Django.

`allow` is asked at each request, because the login of an application often does not cover what is mounted in it. The
page changes nothing, and shows no values. It shows the names of caches and functions. For a key that you type,
it says where its value is. It refuses keys that may belong to one visitor: those of caches without copies, and those with the
word "session".
"""

# `answers.py` has the responses that all three frameworks share. The page is `page.html`, and `page.js` draws it with
# the other scripts. During an upgrade, each file and each snapshot may come from a worker of either release. So a script
# imports only names that the last release has too.

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from .answers import FORBIDDEN, Answers, Response, check_allow, is_allowed, moved

if TYPE_CHECKING:
    from .._adapters.lifespan import Receive, Scope, Send
    from .._peers.peers import Peers

__all__ = ["Dashboard"]


class Dashboard:
    """The page, as an ASGI application. `allow` gets the scope of a request, and may be async. `peers`: the node to ask;
    without it, that of `peerage.get_peers()`."""

    def __init__(
        self, *, allow: Callable[[Scope], bool | Awaitable[bool]], peers: Peers | None = None
    ) -> None:
        check_allow(allow)
        self._allow = allow
        self._answers = Answers(peers)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            raise TypeError("the dashboard has no lifespan of its own")     # so servers know that there is none
        if scope["type"] == "websocket":
            await send({"type": "websocket.close", "code": 1008})
            return
        response = await self._respond(scope)
        headers = [(name.lower().encode(), value.encode()) for name, value in response.headers]
        await send({"type": "http.response.start", "status": response.status, "headers": headers})
        await send({"type": "http.response.body", "body": response.body})

    async def _respond(self, scope: Scope) -> Response:
        answer: Any = self._allow(scope)
        if inspect.isawaitable(answer):
            answer = await answer
        if not is_allowed(answer):
            return FORBIDDEN
        root = scope.get("root_path", "")
        path = scope["path"]
        if root and path.startswith(root):      # newer servers give the whole path
            path = path[len(root):]
        if not path:
            return moved(scope["path"])
        query = scope.get("query_string", b"").decode("latin-1")
        return await asyncio.to_thread(self._answers.respond, scope["method"], path, query)

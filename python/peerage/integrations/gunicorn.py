"""For gunicorn. Import the hooks in its configuration file:

    from peerage.integrations.gunicorn import post_worker_init, when_ready, worker_exit

A new worker then joins the others before it takes requests. If it is replaced (`max_requests`), reloaded or stopped,
it leaves gracefully after its last request.
"""

from __future__ import annotations

import os
from typing import Any

from ..node import close_all, start_all, suspend_all
from ._hooks import expect_caches
from .asgi import Application, Lifespan, Receive, Scope, Send


def when_ready(server: Any) -> None:
    """If the application is loaded before the workers start (`preload_app`) and uses a cache then, gunicorn's main
    process is a node too. It leaves now, and the workers restore its entries from a snapshot."""
    if server.cfg.uid == os.geteuid():      # with --user they could not read it, so it stays as a guest
        suspend_all()


def post_worker_init(worker: Any) -> None:
    """Starts this worker's nodes."""
    if any(cls.__name__ == "UvicornWorker" for cls in type(worker).__mro__):
        # uvicorn ends its process by the signal that stopped it, so `worker_exit` does not run.
        app = worker.wsgi if worker.config.lifespan != "off" else _without_lifespan(worker.wsgi)
        worker.wsgi, worker.config.lifespan = Lifespan(app), "on"
    else:
        expect_caches()
        start_all()


def _without_lifespan(app: Application) -> Application:
    async def respond(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "lifespan":
            await app(scope, receive, send)

    return respond


def worker_exit(server: Any, worker: Any) -> None:
    """Closes this worker's nodes."""
    close_all()

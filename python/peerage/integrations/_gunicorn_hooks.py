"""Implements the hooks of `gunicorn.py`.

After an upgrade and a reload, the hooks of an earlier release call this module. So its path and these names must stay.
"""

from __future__ import annotations

import os
from typing import Any

from .._node.node import close_all, start_all, suspend_all
from .._node.processes._servers.gunicorn import add_lifespan
from ._hooks import expect_caches
from .asgi import Lifespan


def when_ready(server: Any) -> None:
    if server.cfg.uid == os.geteuid():  # with --user, workers can't read the master's snapshot, so it stays a guest
        suspend_all()


def post_worker_init(worker: Any) -> None:
    if not add_lifespan(worker, Lifespan):
        expect_caches()
        start_all()


def worker_exit(server: Any, worker: Any) -> None:
    close_all()

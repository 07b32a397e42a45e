"""The adapter for waitress. It has no patch, so SIGTERM ends its process like a crash."""

from __future__ import annotations

from .base import ServerAdapter, only_worker

RUN = "waitress.server", "run"


class Waitress(ServerAdapter):
    markers = {RUN: only_worker}
    accepting = (RUN,)
    script_module = "waitress"

"""Lets a worker of Tornado join before its first request.

Tornado's own client has no hook. So its worker might never join, and no monitor would show the uncalled upstream.
"""

from __future__ import annotations

import functools
import logging
import sys
from collections.abc import Callable
from typing import Any

from ..._base.after_import import after_import
from ..._base.patches import install
from ..._native import Error
from ..._node.node import start_all

log = logging.getLogger("peerage")


@functools.cache
def plan() -> None:
    """Start the nodes whenever a server of Tornado begins to accept."""
    after_import("tornado.httpserver", _hook)


def _hook() -> None:
    """Wrap Tornado's `add_sockets`, so that it starts the nodes.

    Tornado has no frame that marks a worker. But each of its workers adds the sockets, after any fork.
    """

    def starting(add_sockets: Callable[..., Any]) -> Callable[..., Any]:
        def start_and_add_sockets(*arguments: Any, **options: Any) -> Any:
            try:
                start_all()
            except Error as error:
                log.error("the peer layer can't start: %s", error)
            return add_sockets(*arguments, **options)

        return functools.wraps(add_sockets)(start_and_add_sockets)

    with install("tornado.workers") as patch:
        patch.wrap(sys.modules["tornado.httpserver"].HTTPServer, "add_sockets", starting)

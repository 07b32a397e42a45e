"""Prepares a node for a server that embeds Python, such as uWSGI. Elsewhere these functions do nothing."""

from __future__ import annotations

import functools
from collections.abc import Callable

from ..._base.warn_once import warn_once
from ..._native import UnsupportedError
from ._refusal import as_part_of_start
from ._servers import embedding_server
from ._servers.base import EmbeddingAdapter


def guard_forks(leave: Callable[[], None], start: Callable[[], None]) -> None:
    """In the server's master, call `leave` before each fork, and `start` in each new worker."""
    if server := embedding_server():
        _patch_once(server, leave, start)


@functools.cache
def _patch_once(server: EmbeddingAdapter, leave: Callable[[], None], start: Callable[[], None]) -> None:
    """Let both hooks count as a part of the server's start, although the application has loaded by then."""
    server.patch_fork(as_part_of_start()(leave), as_part_of_start()(start))


def check_threads(*, are_needed: bool) -> None:
    """Warn if the server lets Python's threads stall, and raise UnsupportedError if they are needed.

    A cache works without them, but logs and frees memory late."""
    server = embedding_server()
    if server and (problem := server.why_threads_stall()):
        if are_needed:
            raise UnsupportedError(problem)
        warn_once(problem)

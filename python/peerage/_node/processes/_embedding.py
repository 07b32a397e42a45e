"""Prepares a node for a server that embeds Python, such as uWSGI. Elsewhere these functions do nothing."""

from __future__ import annotations

import functools
from collections.abc import Callable

from ._refusal import as_part_of_start
from ._servers import embedding_server


def guard_forks(leave: Callable[[], None], start: Callable[[], None]) -> None:
    """In the server's master, call `leave` before each fork, and `start` in each new worker."""
    if server := embedding_server():
        server.patch_fork(_at_start(leave), _at_start(start))


@functools.cache
def _at_start(hook: Callable[[], None]) -> Callable[[], None]:
    """Wrap a hook so that it counts as a part of the server's start, although the application has loaded by then."""
    return as_part_of_start()(hook)


def check_threads(*, are_needed: bool) -> None:
    """Warn if the server lets Python's threads stall, and raise UnsupportedError if they are needed."""
    if server := embedding_server():
        server.check_threads(are_needed=are_needed)

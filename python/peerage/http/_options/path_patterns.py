"""Checks the patterns of paths in the options `ttl` and `throttle`.

A pattern does what it seems to do, or it is refused. `*` is its only wildcard.
"""

from __future__ import annotations

import re
from urllib.parse import unquote

from ..._base import checks

_PLACEHOLDER = re.compile(r"/(\{[^/]*\}|<[^/]*>|:\w+)(?=/|$)")  # as the routers of web frameworks write them


def checked_path(option: str, text: str, shown: str) -> str:
    """Return a pattern as the paths of requests are spelled, or raise ValueError."""
    path = "*".join(map(unquote, text.split("*")))
    if "?" in path:
        raise ValueError(
            f"{option}: a pattern matches only the path, and * is its only wildcard, so {shown} can't have a ?"
        )
    if placeholder := _PLACEHOLDER.search(text):
        raise ValueError(
            f"{option}: * is the only wildcard; write it in place of {checks.shown(placeholder[1])} in {shown}"
        )
    return path

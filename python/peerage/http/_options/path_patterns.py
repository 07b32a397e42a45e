"""Checks the patterns of paths in the options `ttl` and `throttle`.

A pattern does what it seems to do, or it is refused. `*` is its only wildcard. A path that really has a refused
character can be written with percent-encoding.
"""

from __future__ import annotations

import re
from urllib.parse import quote, unquote

from ..._base import checks

_WILDCARD_OF_REGEX = re.compile(r"[-/_(]\.\*")  # "gpt-4.*" and "report.*" mean what they say
_PLACEHOLDER = re.compile(r"/(\{[^/,]*\}|<[^/]*>|:\w+)(?=/|$)")  # as the routers of web frameworks write them
_OF_REGEX = re.compile(r"[\\^\[{]|(?<=\.)\+|\$$")  # the syntax of a regular expression or of a shell
_SEPARATOR = re.compile(r"\||[,;](?=\s*(/|\*\.))|\s")


def checked_path(option: str, text: str, shown: str) -> str:
    """Return a pattern normalized in the same way as request paths, or raise ValueError."""
    refuse_wildcard_of_regex(option, text, shown)
    path = "*".join(map(unquote, text.split("*")))
    if "?" in path or "#" in text:
        sign = "?" if "?" in path else "#"
        raise ValueError(
            f"{option}: a pattern matches only the path, and * is its only wildcard, so {shown} can't have a {sign}"
        )
    if placeholder := _PLACEHOLDER.search(text):
        raise ValueError(
            f"{option}: * is the only wildcard; write it in place of {checks.shown(placeholder[1])} in {shown}"
        )
    if found := _OF_REGEX.search(text):
        cause = f"a pattern is no regular expression, and * is its only wildcard, so {shown} would not fit"
    elif found := _SEPARATOR.search(text):
        cause = f"a pattern is one path without spaces, so split or trim {shown}"
    else:
        return path
    raise ValueError(f"{option}: {cause}. If the path has that {checks.shown(found[0])}, write {quote(found[0])}")


def refuse_wildcard_of_regex(option: str, text: str, shown: str) -> None:
    if _WILDCARD_OF_REGEX.search(text):
        raise ValueError(f"{option}: a pattern is no regular expression, so write * in place of .* in {shown}")

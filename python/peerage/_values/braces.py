"""One spelling for the f-strings of equal sets and dicts, whose order differs between calls and processes."""

from __future__ import annotations

import re
from typing import Any

DEPTH_MAX = 100
_TOKEN = re.compile(r"""'(?:[^'\\]|\\.)*'?|"(?:[^"\\]|\\.)*"?|, |[^][(){}'",]+|.""", re.DOTALL)


def in_order(text: str) -> str:
    """With the members between each pair of braces sorted."""
    parts: list[str] = []
    at = 0
    while (start := text.find("{", at)) >= 0:
        group, end = _group(text, start)
        parts += text[at:start], group
        at = end
    return "".join([*parts, text[at:]])


def spellings(name: Any) -> list[Any]:
    """The tags or channels that an invalidation of this one deletes: templates write sets and dicts in order."""
    return list(dict.fromkeys((name, in_order(name)))) if isinstance(name, str) else [name]


def _group(text: str, start: int) -> tuple[str, int]:
    """The group that opens at `start`, and where it ends. One that never closes stays as it is."""
    groups: list[tuple[str, list[list[str]]]] = []      # the open ones: the bracket, and the tokens of each member
    for found in _TOKEN.finditer(text, start):
        token = found[0]
        if token in ("{", "[", "("):
            if len(groups) == DEPTH_MAX:
                break
            groups.append((token, [[]]))
        elif token == ", ":
            groups[-1][1].append([])
        elif token in ("}", "]", ")"):
            bracket, tokens = groups.pop()
            members = map("".join, tokens)
            closed = bracket + ", ".join(sorted(members) if bracket == "{" else members) + token
            if not groups:
                return closed, found.end()
            groups[-1][1][-1].append(closed)
        else:
            groups[-1][1][-1].append(token)
    return text[start:], len(text)

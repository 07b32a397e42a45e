"""Gives equal sets and dicts one spelling in f-strings, where their order differs between calls and processes."""

from __future__ import annotations

import re

DEPTH_MAX = 100
UNCLOSED_MAX = 10
_QUOTED = r"""'(?:[^'\\]|\\.)*'?|"(?:[^"\\]|\\.)*"?"""
_TOKEN = re.compile(_QUOTED + r"""|, |[^][(){}'",]+|.""", re.DOTALL)
_ADDRESS = re.compile(_QUOTED + r"|( at 0x[0-9a-f]+>)", re.DOTALL)


def shows_address(text: str) -> bool:
    return " at 0x" in text and any(_ADDRESS.findall(text))


def in_order(text: str) -> str:
    """Return the text with the members between each pair of braces sorted."""
    parts: list[str] = []
    at = 0
    unclosed = 0
    while (start := text.find("{", at)) >= 0 and unclosed < UNCLOSED_MAX:
        group, end = _group(text, start)
        unclosed += group == "{"
        parts += text[at:start], group
        at = end
    return "".join([*parts, text[at:]])


def _group(text: str, start: int) -> tuple[str, int]:
    """Return the sorted text of the group that opens at `start`, and the position after it.

    If the group never closes, return only its brace.
    """
    groups: list[tuple[str, list[list[str]]]] = []  # each open group has its bracket, and the tokens of each member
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
    return "{", start + 1

"""Implements `ignore_query`, which names query parameters that change no page, such as `utm_source`."""

from __future__ import annotations

import re
from collections.abc import Iterable
from fnmatch import translate
from typing import AnyStr
from urllib.parse import unquote_plus

from .._base import checks


class IgnoredQuery:
    """Matches and removes ignored query parameters. In each name of `patterns`, `*` stands for any text."""

    def __init__(self, patterns: Iterable[str]) -> None:
        self.patterns = tuple(checks.several("names of parameters", patterns))
        for pattern in self.patterns:
            if not isinstance(pattern, str):
                raise TypeError(
                    "ignore_query: names of parameters were expected, but an item has the type "
                    f'{checks.kind(pattern)}; pass texts such as "utm_*"'
                )
        self.matches = re.compile("|".join(map(translate, self.patterns)) or "(?!)").match

    def removed_from(self, query: AnyStr) -> AnyStr:
        """Return the query without the ignored parameters. The others keep their order and their spelling."""
        if not isinstance(query, str):
            return self.removed_from(query.decode(errors="surrogateescape")).encode(errors="surrogateescape")
        return "&".join([pair for pair in query.split("&") if not self.matches(unquote_plus(pair.partition("=")[0]))])

"""`ignore_query`: parameters such as `utm_source`, which change no page."""

from __future__ import annotations

import re
from collections.abc import Iterable
from fnmatch import translate
from urllib.parse import unquote_plus

from .. import checks


class IgnoredQuery:
    """`patterns`: names, in which `*` stands for any text."""

    def __init__(self, patterns: Iterable[str]) -> None:
        self.patterns = tuple(checks.several("names of parameters", patterns))
        for pattern in self.patterns:
            if not isinstance(pattern, str):
                raise TypeError("ignore_query: names of parameters were expected, but an item has the type "
                                f'{checks.kind(pattern)}; pass texts such as "utm_*"')
        self.matches = re.compile("|".join(map(translate, self.patterns)) or "(?!)").match

    def removed_from(self, query: str) -> str:
        """The other parameters keep their order and their spelling."""
        return "&".join([one for one in query.split("&") if not self.matches(unquote_plus(one.partition("=")[0]))])

    def removed_from_bytes(self, query: bytes) -> bytes:
        return self.removed_from(query.decode(errors="surrogateescape")).encode(errors="surrogateescape")

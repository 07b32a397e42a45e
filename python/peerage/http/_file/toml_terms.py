"""Rewords the errors of `upstream` for a reader who has written TOML, and may know no Python."""

from __future__ import annotations

import re

_TYPES = {
    "NoneType": '"none"',
    "bool": "a boolean",
    "date": "a date",
    "datetime": "a date",
    "dict": "a table",
    "float": "a float",
    "int": "an integer",
    "list": "an array",
    "str": "a quoted string",
    "time": "a time of day",
}
_WRONG_TYPE = re.compile(rf"(?<=, not )(?:one )?({'|'.join(_TYPES)})$")
_PHRASES = {
    r"^cache: a result of peerage\.cache\(\)": "cache: the name of a cache, between quotes",
    r"^throttle: a result of .* returns one": "throttle: a table such as {concurrency = 8}",
    r"^pass several names for (\w+), such as a list": r'\1: an array of names, such as ["a", "b"]',
    r"a function that gets the \w+,": 'a function as "module:name",',
    r'a dict such as \{"concurrency": 2\}': "a table such as {concurrency = 2}",
    r"expected: a subclass of Exception.*": "expected takes classes of Python, so a file can't set it",
    r"True or False": "true or false, without quotes",
    r"seconds, a timedelta or a text": "seconds, or a text",
    r"each name is a str,": "each name is a quoted string,",
    r"; pass (ttl=|that) too": "; add it",
    r"Name paths in ttl=$": 'Name paths in its ttl, as in ttl = {"/items/*" = "1m"}',
}


def reworded(error: Exception) -> str:
    message = _WRONG_TYPE.sub(lambda found: _TYPES[found[1]], str(error))
    for pattern, words in _PHRASES.items():
        message = re.sub(pattern, words, message)
    return message

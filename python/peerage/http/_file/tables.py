"""Reads the file of upstreams, and turns each of its tables into the arguments of `upstream`.

No error message quotes a line or an invalid origin, because either may contain a password."""

from __future__ import annotations

import inspect
import re
import sys
from typing import Any, NamedTuple

from ..._base import checks
from ..._base.interruptions import ignoring
from ..._base.suggestions import advice
from ..._peers.default import get_peers
from .._options.throttle_patterns import LIMIT_DEFAULTS
from .._upstreams import checked_origin, upstream
from .functions import LazyFunction
from .toml_terms import reworded

if sys.version_info >= (3, 11):
    import tomllib
else:
    import tomli as tomllib

BYTES_MAX = 65_536  # the text must fit into an environment variable
OPTIONS = [name for name in inspect.signature(upstream).parameters if name != "origin"]
EXAMPLE = '["https://api.example.com"]'

_TAKE_FUNCTIONS = "ttl", "throttle", "failed", "cost", "used"
_FUNCTION = re.compile(r"([^\W\d][\w.]*)(?<!\.py):([^\W\d]\w*)")
_LINE = re.compile(r"at line (\d+)")
# tomllib's errors suggest no fix. Each of these patterns is searched for in the invalid line.
_FIXES = {
    r"[\u2018-\u201f\u00ab\u00bb]": "use straight quotes",
    r"[\u00a0\u200b\u202f\u3000\ufeff]": "the line has an invisible character, such as a no-break space",
    r"^\s*```": "remove the fences of Markdown",
    r"^\s*(//|;)": "begin a comment with #",
    r"^\s*\[+\s*\w+://": f"put the origin between quotes, as in {EXAMPLE}",
    r"(^|[{,.])\s*[/*]": 'put a pattern between quotes, as in {"/items/*" = "1m"}',
    r"=\s*(True|False)\b": "write true and false in lower case",
    r"=\s*None\b": 'write "none" in quotes',
    r"=\s*[\d.]+\s*[a-z/]": 'put a duration or a rate between quotes, as in "1m"',
    r"""^\s*\w+\s*:|[{,]\s*["'][^"']*["']\s*:""": "write = between a name and its value",
    r"[{,]\s*$": "keep a table in braces on one line",
}


class WrongFileError(ValueError):
    """Says where the file is wrong, and why."""


class Tables(NamedTuple):
    """The content of a file."""

    observes: bool
    options: dict[str, dict[str, Any]]  # the raw options, by normalized origin


def read(path: str) -> str:
    try:
        with open(path, encoding="utf-8-sig") as file:
            text = file.read(BYTES_MAX + 1)
    except OSError as error:
        raise WrongFileError(f'{error.strerror}. PEER_UPSTREAMS takes the path of a TOML file, or "observe"') from None
    except UnicodeDecodeError as error:
        line = error.object[: error.start].count(b"\n") + 1
        raise WrongFileError(f"line {line} is not UTF-8; save the file as UTF-8") from None
    if len(text.encode()) > BYTES_MAX:
        raise WrongFileError(f"the file has more than {BYTES_MAX} bytes; name subdomains with a wildcard")
    return text


def parse(text: str) -> Tables:
    """Return the tables of a text. `upstream` checks the values of their options."""
    try:
        tables = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise WrongFileError(f"{error}{_fix_for(error, text)}") from None
    observes = tables.pop("observe", False)
    if not isinstance(observes, bool):
        raise WrongFileError("observe: true or false, without quotes")
    by_origin: dict[str, dict[str, Any]] = {}
    for name, options in tables.items():
        origin = _origin_of(name, options, text)
        if origin in by_origin:
            first = list(tables)[list(by_origin).index(origin)]
            places = f"{_place_of(first, text)} and {_place_of(name, text)}"
            raise WrongFileError(f"{places} both name {origin}; put its options into one table")
        by_origin[origin] = options
    return Tables(observes, by_origin)


def arguments_of(options: dict[str, Any], folder: str) -> dict[str, Any]:
    """Return the arguments of `upstream` for a table, or raise ValueError or TypeError. The file is in `folder`."""
    arguments = {}
    for name, value in options.items():
        if name == "observe":
            raise ValueError("observe holds for all origins; move it above the first table")
        if name in LIMIT_DEFAULTS and name not in OPTIONS:
            raise ValueError(f"{name} belongs into throttle, as in throttle = {{{name} = ...}}")
        if name.startswith("ignore_") and name in OPTIONS and isinstance(value, dict):
            raise ValueError(f'{name}: an array of names, such as ["a", "b"], not a table')
        if name not in OPTIONS:
            raise ValueError(f"unknown option {checks.shown(name)}{advice(name, OPTIONS, 'the options')}")
        arguments[name] = _with_none(value)
        if isinstance(arguments[name], str):
            if name == "cache":
                arguments[name] = get_peers().cache(value)
            elif name in _TAKE_FUNCTIONS and (function := _FUNCTION.fullmatch(value)):
                arguments[name] = LazyFunction(name, function[1], function[2], folder)
            elif name in _TAKE_FUNCTIONS and name != "ttl":
                table = "a table such as {concurrency = 8}, or " if name == "throttle" else ""
                raise ValueError(f'{name}: {table}a function as "module:name", not {checks.shown(value)}')
    return arguments


def _fix_for(error: Exception, text: str) -> str:
    place = _LINE.search(str(error))
    line = text.split("\n")[int(place[1]) - 1] if place else ""
    if str(error).startswith("Cannot"):  # the line is valid in itself, but repeats an earlier one
        return "; name each origin and each option once"
    return next((f"; {fix}" for pattern, fix in _FIXES.items() if re.search(pattern, line)), "")


def _place_of(name: str, text: str) -> str:
    """Return the line in which a table begins. tomllib keeps no positions, so each line is parsed alone."""
    for number, line in enumerate(text.split("\n"), 1):
        with ignoring(tomllib.TOMLDecodeError):
            if name in tomllib.loads(line + "\n"):
                return f"line {number}"
    return "a table in braces"


def _origin_of(name: str, options: object, text: str) -> str:
    if isinstance(options, list) and "://" in name:
        raise WrongFileError(f"{_place_of(name, text)}: put its origin between single brackets, as in {EXAMPLE}")
    if name in OPTIONS or not isinstance(options, dict):
        hint = "" if name in OPTIONS else advice(name, ["observe"], "the options that may stand there")
        raise WrongFileError(f"{checks.shown(name)} stands outside of an origin's table, such as {EXAMPLE}{hint}")
    try:
        return checked_origin(name)
    except ValueError as error:
        raise WrongFileError(f"{_place_of(name, text)}: {reworded(error)}") from None


def _with_none(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _with_none(each) for name, each in value.items()}
    return None if isinstance(value, str) and value.lower() == "none" else value

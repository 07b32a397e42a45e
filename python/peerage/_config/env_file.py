"""Reads env files, for `peerage --env-file` and deploy/remote-deploy.sh. docs/SETTINGS.md has the format.

The deploy script runs this file by its path on a machine without peerage, so it imports only the standard library.
"""

from __future__ import annotations

import codecs
import re
import sys
from pathlib import Path

_COMMENT = re.compile(r"[^\S\n]*(?:[#;].*)?\n")
_NAME = re.compile(r"[^\S\n]*(?:export[ \t]+)?([A-Za-z_][A-Za-z0-9_.-]*)[ \t]*=")
_QUOTED = re.compile(r"""[ \t]*(?:'([^']*)'|"((?:[^"\\]|\\[\s\S])*)")[^\S\n]*(?:#.*)?\n""")
_CONTROL = re.compile(r"[\0-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029]")
_ESCAPES = {"n": "\n", "t": "\t", "\n": "", '"': '"', "\\": "\\", "$": "$", "`": "`"}


class EnvFileError(ValueError):
    """Reports a wrong line of an env file. It gives only the line's number, because the text may be a secret."""

    def __init__(self, path: str, before: str, problem: str) -> None:
        number = before.count("\n") + 1
        super().__init__(f"line {number} of {path} {problem}")


def read(path: str) -> dict[str, str]:
    """Return the variables of the file. Raise EnvFileError or OSError if it can't be read."""
    text = _decode(path) + "\n"
    variables = {}
    at = 0
    while at < len(text):
        if comment := _COMMENT.match(text, at):
            at = comment.end()
            continue
        name = _NAME.match(text, at)
        if name is None:
            raise EnvFileError(path, text[:at], "is not NAME=value; correct it, or begin it with #")
        value = _value(text, name.end())
        if value is None:
            raise EnvFileError(
                path,
                text[:at],
                "has an unclosed or typographic quote, or text after the closing one; "
                "put the whole value between straight quotes",
            )
        variables[name[1]], at = value
    return variables


def _decode(path: str) -> str:
    raw = Path(path).read_bytes()
    if raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        encoding = "UTF-16"
    else:
        encoding = "UTF-8"
    try:
        text = re.sub(r"\r\n?", "\n", raw.decode(encoding))
    except UnicodeDecodeError as error:
        before = raw[: error.start].decode(encoding)
        raise EnvFileError(path, before, f"is not {encoding}; save the file as UTF-8") from None
    if control := _CONTROL.search(text):
        raise EnvFileError(path, text[: control.start()], "has a control character; remove it")
    return re.sub(r"(?m)^\ufeff", "", text)  # concatenated files have several byte order marks


def _value(text: str, at: int) -> tuple[str, int] | None:
    """Return the value that starts at `at`, and where the next line starts. Return None if its quotes are wrong."""
    if quoted := _QUOTED.match(text, at):
        if quoted[1] is not None:
            return quoted[1], quoted.end()
        return re.sub(r"(?s)\\(.)", lambda escape: _ESCAPES.get(escape[1], escape[0]), quoted[2]), quoted.end()
    end = text.index("\n", at)
    value = re.split(r"\s#", text[at:end])[0].strip()
    if value.startswith(("'", '"', "\u2018", "\u201c", "\u201e")):
        return None
    return value, end + 1


def main(path: str) -> None:
    """Print the file as a release's app.env: literal NAME=value lines. A leading tab continues a value."""
    try:
        variables = read(path)
    except (EnvFileError, OSError) as error:
        sys.exit(str(error))
    for name, value in variables.items():
        sys.stdout.buffer.write(f"{name}={value}".replace("\n", "\n\t").encode() + b"\n")


if __name__ == "__main__":
    main(sys.argv[1])

"""Separates the code of a text from its strings, quoted names and comments, by the rules of each dialect.

The *code* of a text is the text in lower case, with its strings, quoted names and comments blanked out. It has the same
length as the text, so a match in the code has the same position in the text:

    text    UPDATE "Order" SET note = 'delete me' /* insert */ WHERE id = 1
    code    update "_____" set note = '_________'              where id = 1

A text is ambiguous if a setting or the version of the server decides where a string or comment ends. That is so with a
backslash before a quote, and with MySQL's executable comments. Nothing is blanked out in such a text, so that no write
is missed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator


def _quoted(quote: str) -> str:
    return f"{quote}[^{quote}]*(?:{quote}{quote}[^{quote}]*)*{quote}"


def _escaped(quote: str) -> str:
    """Return the pattern of a string in which a backslash escapes the next character."""
    return rf"{quote}[^{quote}\\]*(?:(?:\\.|{quote}{quote})[^{quote}\\]*)*{quote}"


def _dialect(starts: str, **tokens: str) -> re.Pattern[str]:
    """Return a pattern with one named group for each kind of token.

    `starts` lists the characters with which a token can begin. Checking these first makes the search faster."""
    groups = "|".join(f"(?P<{kind}>{pattern})" for kind, pattern in tokens.items())
    return re.compile(f"(?=[{starts}])(?:{groups})", re.DOTALL)


# Every character beyond ASCII is a letter. A range of them would take milliseconds to compile, in each process.
_LETTER = r"(?:[A-Za-z_]|[^\x00-\x7f])"
_NO_NAME_BEFORE = rf"(?<!{_LETTER}|[0-9$])"

# A `setting_string` is a string in which a setting of the server decides whether a backslash escapes. `unclosed`
# matches a quote that is never closed, with all the rest of the text, which keeps the search linear.
_POSTGRESQL = _dialect(
    "-/'\"$",
    comment=r"--[^\n\r]*",
    nested_comment=r"/\*",
    name=_quoted('"'),
    string=rf"(?<={_NO_NAME_BEFORE}[eE])" + _escaped("'"),
    setting_string=_quoted("'"),
    dollar_string=rf"{_NO_NAME_BEFORE}\$(?:{_LETTER}(?:{_LETTER}|[0-9])*)?\$",
    unclosed="['\"].*",
)
_MYSQL = _dialect(
    "-/#'\"`",
    executable=r"/\*M?!.*?\*/",
    comment=r"(?:#|--(?![^\x00-\x20\x7f]))[^\n]*|/\*(?!M?!).*?\*/",
    name=_quoted("`"),
    setting_string=_escaped("'") + "|" + _escaped('"'),
    unclosed=r"(?:['\"`]|/\*).*",
)
_SQLITE = _dialect(
    r"-/'\"`\[",
    comment=r"--[^\n]*|/\*.*?(?:\*/|\Z)",
    name=_quoted('"') + "|" + _quoted("`") + r"|\[[^\]]*\]",
    string=_quoted("'"),
    unclosed=r"['\"`\[].*",
)
_DIALECTS = {"postgresql": [_POSTGRESQL], "mysql": [_MYSQL], "mariadb": [_MYSQL], "sqlite": [_SQLITE]}
_ALL_DIALECTS = [_POSTGRESQL, _MYSQL, _SQLITE]

_COMMENT_EDGE = re.compile(r"/\*|\*/")
_EXECUTABLE_START = re.compile(r"/\*m?!\d*")
_NEXT_WORD = re.compile(r"[\s(]*(\w*)")
# This pattern finds a statement's first word ten times as fast as the lexer. It skips only those leading comments that
# end at the same place in every dialect.
_FIRST_WORD = re.compile(r"(?:[\s(]|--[^\n\r]*\r?\n|/\*(?!M?!)[^*/]*(?:(?:\*(?!/)|/(?!\*))[^*/]*)*\*/)*(\w*)")
_DO_BLOCK = re.compile(r"\bdo\s*(?:language\s+plpgsql\s*)?(?:e|u&)?('_*')")
_OTHER_LANGUAGE = re.compile(r"\bdo\s+language\b(?!\s+plpgsql\b)|'\s*language\b(?!\s+plpgsql\b)")

# A token is a string, quoted name or comment. It has its start, its end, the quote character that stands for it in the
# blanked text ("" for a comment), and whether every server would agree on where it ends.
_Token = tuple[int, int, str, bool]


def _tokens(text: str, dialect: re.Pattern[str]) -> Iterator[_Token]:
    """Yield the strings, quoted names and comments of a text."""
    end = 0
    while found := dialect.search(text, end):
        kind = found.lastgroup
        token = found[0]
        (start, end) = found.span()
        if kind == "name":
            yield start, end, '"', True
        elif kind in ("string", "setting_string"):
            yield start, end, token[0], kind == "string" or "\\" + token[0] not in token.replace("\\\\", "")
        elif kind == "dollar_string":
            closing = text.find(token, end)
            end = len(text) if closing < 0 else closing + len(token)
            yield start, end, "'", closing >= 0
        elif kind == "nested_comment":
            end, is_closed = _end_of_nested_comment(text, start)
            yield start, end, "", is_closed
        else:
            yield start, end, "", kind == "comment"


def _end_of_nested_comment(text: str, start: int) -> tuple[int, bool]:
    """Return where the comment ends, and whether it is closed there."""
    depth = 0
    for edge in _COMMENT_EDGE.finditer(text, start):
        depth += 1 if edge[0] == "/*" else -1
        if not depth:
            return edge.end(), True
    return len(text), False


def _lower(text: str) -> str:
    """Return the text in lower case, at the same length. `str.lower` alone turns U+0130 into two characters."""
    return text.replace("\u0130", "I").lower()


def _lex(text: str, dialect: re.Pattern[str]) -> tuple[str, bool]:
    parts: list[str] = []
    done = 0
    is_certain = True
    for start, end, quote, is_token_certain in _tokens(text, dialect):
        parts.append(text[done:start])
        if quote:
            parts.append(quote + "_" * (end - start - 2) + quote)
        else:
            parts.append(" " * (end - start))
        done = end
        is_certain = is_certain and is_token_certain
    return _lower("".join(parts) + text[done:]), is_certain


def lex(text: str, database: str = "") -> tuple[str, bool]:
    """Return the text with strings and comments blanked out, and whether every server would read it in that way."""
    first, *others = [_lex(text, dialect) for dialect in _DIALECTS.get(database, _ALL_DIALECTS)]
    return first[0], first[1] and all(other == first for other in others)


def may_have_comment(text: str) -> bool:
    return "/*" in text or "--" in text or "#" in text


def all_as_code(text: str) -> str:
    """Return the text in lower case without blanking its strings and comments, so that verbs in them count too."""
    return _EXECUTABLE_START.sub(lambda found: " " * len(found[0]), _lower(text))


def code_of(text: str, database: str = "") -> str:
    """Return the text with its strings and comments blanked out, unless a server may run them, as in a DO block."""
    code, is_certain = lex(text, database)
    if is_certain and "do" in code:
        code, is_certain = _open_do_blocks(text, code)
    return code if is_certain else all_as_code(text)


def _open_do_blocks(text: str, code: str) -> tuple[str, bool]:
    """Put the body of each DO block back into the code, where it was blanked out as a string.

    Also return whether the result can be trusted, which it can only for PL/pgSQL in dollar quotes."""
    parts: list[str] = []
    done = 0
    for block in _DO_BLOCK.finditer(code):
        start, end = block.span(1)
        if text[start] != "$":
            return code, False
        tag = text.index("$", start + 1) + 1 - start
        body, is_certain = _lex(text[start + tag : end - tag], _POSTGRESQL)
        if not is_certain or _DO_BLOCK.search(body) or _OTHER_LANGUAGE.search(body):
            return code, False
        parts += code[done:start], " " * tag, body, ";".ljust(tag)
        done = end
    return "".join(parts) + code[done:], not (re.search(r"\bdo\b", code) and _OTHER_LANGUAGE.search(code))


def first_word(sql: str, database: str = "") -> str:
    """Return the first word after any comments, in lower case. It is empty if there is none, or if it is in doubt."""
    found = _FIRST_WORD.match(sql)
    if found and (word := found[1]):
        return word.lower()
    # A server in whose dialect no word follows the comments would reject the statement. So only the dialects that find
    # a word have to agree on it.
    words = {_word_after_comments(sql, dialect) for dialect in _DIALECTS.get(database, _ALL_DIALECTS)} - {""}
    if len(words) != 1:
        return ""
    return words.pop() or ""


def _word_at(sql: str, start: int) -> tuple[str, int]:
    found = _NEXT_WORD.match(sql, start)
    if found:
        return found[1].lower(), found.end()
    return "", start


def _word_after_comments(sql: str, dialect: re.Pattern[str]) -> str | None:
    """Return the first word, or None if an executable comment comes before it."""
    word, end = _word_at(sql, 0)
    for start, token_end, quote, is_certain in _tokens(sql, dialect):
        if word or start != end or quote:
            break
        if not is_certain:
            return None if sql.startswith(("/*!", "/*M!"), end) else ""
        word, end = _word_at(sql, token_end)
    return word

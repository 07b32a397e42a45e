"""Parses the names under which a stored page lists its inputs.

An input is anything beside the URL that a page varies on. Its name is a text, because it is stored with the page, and
workers of other releases read it. So the spelling of these names must never change:

    accept-language         a request header that the response's `Vary` names. Only these names have no space
    meta HTTP_HOST          a source, and one key or attribute of that source
    meta *                  everything in that source, because the view has listed its contents
    request shop.__class__  only the class of an attribute
    rows request shop       the data of the rows in another input
"""

from __future__ import annotations

import enum
import functools
from typing import NamedTuple

from .noting import ALL

VISITOR = "visitor known"
CONTEXT = "context variables"
ALL_META = f"meta {ALL}"
ALL_BUT_ADDRESS = "meta **"
SCOPE_HEADERS = "scope headers"
SCOPE_CLIENT = "scope client"
ROWS = "rows "
GIVEN = "given arguments"  # follows ROWS, and stands for the view's further arguments and the results of `vary`
OF_CLASS = ".__class__"
# These attributes identify the visitor, by source. A page that found one empty is not for a visitor who has it.
MAY_BE_ABSENT = {"request": ("user", "auth", "session"), "api": ("auth", "successful_authenticator")}


class InputKind(enum.IntEnum):
    """Says how the value of an input is found."""

    HEADER = enum.auto()  # the text of a request header
    ATTRIBUTE = enum.auto()  # a digest of one key or attribute of the source
    CLASS = enum.auto()  # a digest of the class of one attribute
    WHOLE_SOURCE = enum.auto()  # a digest of all inputs in the source
    ALL_HEADERS = enum.auto()  # a digest of META, which stands for the headers in the ASGI scope
    META_WITHOUT_ADDRESS = enum.auto()  # a digest of META, without the client's address
    CLIENT_HOST = enum.auto()  # a digest of the client's address in the ASGI scope, without the port
    VIEW_ARGS = enum.auto()  # a digest of the view's positional arguments that are not from the URL
    VIEW_KWARGS = enum.auto()  # a digest of the view's keyword arguments that are not from the URL
    CONTEXT = enum.auto()  # a digest of the thread-locals and context variables
    ROW_DATA = enum.auto()  # a digest of the data in the rows of another input
    HAS_COOKIE = enum.auto()  # whether the request has a cookie of that name
    HAS_IDENTITY = enum.auto()  # whether the request has an attribute of MAY_BE_ABSENT
    IS_KNOWN_VISITOR = enum.auto()  # whether the visitor has a session, a login or a token


_KINDS_BY_NAME = {
    VISITOR: InputKind.IS_KNOWN_VISITOR,
    CONTEXT: InputKind.CONTEXT,
    ALL_BUT_ADDRESS: InputKind.META_WITHOUT_ADDRESS,
    SCOPE_HEADERS: InputKind.ALL_HEADERS,
    SCOPE_CLIENT: InputKind.CLIENT_HOST,
    "view args": InputKind.VIEW_ARGS,
    "view kwargs": InputKind.VIEW_KWARGS,
}


class InputName(NamedTuple):
    """The parsed name of one input."""

    text: str  # the name as it is stored
    kind: InputKind
    source: str  # "meta", "scope", "cookie", "request", "api", "view", "user" or "session"; or a header's name
    attribute: str  # the key or attribute in the source; empty for a header
    meta_key: str = ""  # the key of a header in `request.META`


@functools.lru_cache(maxsize=1024)
def parse_name(text: str) -> InputName:
    """Parse the stored name of an input."""
    source, _, attribute = text.partition(" ")
    if not attribute:
        return InputName(text, InputKind.HEADER, source, "", f"HTTP_{text.upper().replace('-', '_')}")
    if text in _KINDS_BY_NAME:
        kind = _KINDS_BY_NAME[text]
    elif text.startswith(ROWS):
        kind = InputKind.ROW_DATA
    elif source == "cookie":
        kind = InputKind.HAS_COOKIE
    elif source in ("request", "api") and attribute.endswith(OF_CLASS):
        kind = InputKind.CLASS
        attribute = attribute.removesuffix(OF_CLASS)
    elif attribute in MAY_BE_ABSENT.get(source, ()):
        kind = InputKind.HAS_IDENTITY
    elif attribute == ALL:
        kind = InputKind.WHOLE_SOURCE
    else:
        kind = InputKind.ATTRIBUTE
    return InputName(text, kind, source, attribute)

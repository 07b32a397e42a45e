"""Reads lists of HTTP headers, for `peerage.http` and for the caches of pages and responses.

native/core/http has the rules of caching, and parses the headers that concern them.
"""

from __future__ import annotations

from ..._native import header_names, header_value

Headers = list[tuple[bytes, bytes]]  # the functions here need the names in lower case

CONDITIONS = {b"if-none-match", b"if-modified-since"}

value_of = header_value  # returns all values of a header, joined into one


def names_in(headers: Headers, name: bytes) -> list[bytes]:
    """Return the sorted, lower-case words of a header that is a list, such as `Vary`."""
    return header_names(value_of(headers, name))

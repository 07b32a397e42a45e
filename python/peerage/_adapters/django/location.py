"""Turns Django's LOCATION into the form that it has in keys. `peerage migrate` needs that too, without Django."""

from __future__ import annotations

import re


def without_password(location: str) -> str:
    """Return the location without its user and password.

    Passwords often have unquoted `@`, `/` and `&`, so this removes more than a URL parser would.
    """
    address, *secret_query = re.split(r"(?i)[?&,;]\w*password=", location, maxsplit=1)
    database = re.findall(r"&db=\d+", "".join(secret_query))
    return re.sub(r"(?s)^(\s*[\w+]+://|[^:]*:).*@", r"\1", address) + "".join(database)

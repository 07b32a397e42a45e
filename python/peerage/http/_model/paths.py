"""Finds the collection that a search reads, so that a write to that collection invalidates the search."""

from __future__ import annotations

import re

from ..._adapters.http.urls import Target

_FORM_OF_SEARCH = re.compile(r"(/(?:search|query|recommend|discover))/(?:batch|groups)$")  # as Qdrant has them


def searched_by(post: Target) -> Target:
    """Return the path to which a cached POST belongs, such as /books for /books/_search."""
    path = _FORM_OF_SEARCH.sub(r"\1", post.path)
    return Target(post.origin, path.removesuffix("/").rpartition("/")[0] or "/")

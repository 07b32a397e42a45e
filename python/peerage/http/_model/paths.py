"""Says which paths belong together: an item changes the lists above it, and a search reads the collection above it."""

from __future__ import annotations

import re

from ..._base.urls import Target
from ..._node.writes import new_tuple

ABOVE_MAX = 32  # a visitor may have chosen a path of thousands of segments
_FORM_OF_SEARCH = re.compile(r"(/(?:search|query|recommend|discover))/(?:batch|groups)$")  # as Qdrant has them


def above(target: Target) -> set[Target]:
    """Return the paths above a path, up to the root. Of a very deep one, those are the nearest and the highest."""
    segments = target.path.removesuffix("/").split("/", ABOVE_MAX)
    found = {new_tuple(Target, (target.origin, "/".join(segments[:end]) or "/")) for end in range(1, len(segments))}
    if len(segments) > ABOVE_MAX:
        found.add(_parent_of(target))
    found.discard(target)
    return found


def searched_by(post: Target) -> Target:
    """Return the path to which a cached POST belongs, such as /books for /books/_search."""
    return _parent_of(post._replace(path=_FORM_OF_SEARCH.sub(r"\1", post.path)))


def _parent_of(target: Target) -> Target:
    return Target(target.origin, target.path.removesuffix("/").rpartition("/")[0] or "/")

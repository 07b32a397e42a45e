"""Finds the paths of the objects that a DeleteObjects request of S3 lists in its body."""

from __future__ import annotations

import io
from urllib.parse import parse_qs

from ..._adapters.http.urls import Target, target_of
from ..._base.interruptions import expected


def listed_targets(url: str, body: bytes | None) -> set[Target]:
    if not body or "delete" not in parse_qs(url.partition("?")[2], keep_blank_values=True):
        return set()
    from xml.etree import ElementTree

    keys: list[str | None] = []
    try:
        for _, element in ElementTree.iterparse(io.BytesIO(body)):
            if element.tag.rpartition("}")[2] == "Object":
                keys += (key.text for key in element.iterfind("{*}Key"))
                element.clear()
    except expected(ElementTree.ParseError, LookupError, ValueError):  # the last two are for an unknown encoding
        return set()
    origin, bucket = target_of(url)
    return {Target(origin, f"{bucket.removesuffix('/')}/{key}") for key in keys if key}

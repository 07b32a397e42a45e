"""Finds the further objects that a write to S3 changes, and the other addresses of an object.

A bucket may stand in the host or in the path. Only an AWS hostname shows which of the two styles a request uses. For
any other host, both styles are assumed.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable
from typing import NamedTuple
from urllib.parse import parse_qs, unquote

from ..._adapters.http.headers import value_of
from ..._adapters.http.urls import Target, target_of
from ..._base.interruptions import expected
from ..._monitoring.diagnosis import upstreams
from .._model.calls import Call

_SIGNED = re.compile(r"(?:/|%2F)([\w-]*)(?:/|%2F)s3(?:express)?(?:/|%2F)aws4_request|^AWS |[?&]AWSAccessKeyId=", re.I)
_OF_AWS = re.compile(r"(?:(.+)\.)?(s3(?:[.-][\w-]+){0,3}\.amazonaws\.com(?:\.cn)?)")
_ADDRESS = re.compile(r"(?:[\d.]+|\[.*\])(?::\d+)?")


class _Bucket(NamedTuple):
    name: str
    start: str  # the prefix of the object keys in the request's path
    endpoint: str  # the origin without the bucket


def other_addresses(call: Call, targets: Iterable[Target], *, with_bucket: bool) -> set[Target]:
    """Return all addresses of the objects at these targets. `with_bucket` adds those of the bucket's listing."""
    own = target_of(call.url)
    signed = _SIGNED.search(value_of(call.headers, b"authorization").decode("latin-1")) or _SIGNED.search(call.url)
    of_aws = _OF_AWS.fullmatch(own.origin.partition("://")[2])
    if not signed and not of_aws:
        return set()
    endpoints = set(upstreams.named.copy())
    if of_aws:
        endpoints.add("https://s3.amazonaws.com")
        if signed and signed[1]:
            endpoints.add(f"https://s3.{signed[1]}.amazonaws.com")
    found: set[Target] = set()
    for bucket in _buckets_of(own, of_aws):
        keys = {each.path.removeprefix(bucket.start) for each in targets if each.path.startswith(bucket.start)}
        if with_bucket:
            keys.add("")
        for endpoint in endpoints | {bucket.endpoint}:
            for origin, start in _addresses_of(bucket.name, endpoint):
                found.update(Target(origin, start + key) for key in keys)
    return found


def renamed_targets(call: Call) -> set[Target]:
    """Return the possible paths of a RenameObject's source. Both the source and the URL may begin with the bucket."""
    source = unquote(value_of(call.headers, b"x-amz-rename-source").decode("utf-8", "replace")).removeprefix("/")
    if not source:
        return set()
    origin, path = target_of(call.url)
    first = path[1:].partition("/")[0]
    return {Target(origin, f"/{key}") for key in (source, source.partition("/")[2], f"{first}/{source}") if key}


def listed_targets(url: str, body: bytes | None) -> set[Target]:
    """Return the paths of the objects that a DeleteObjects request lists in its body."""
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


def _buckets_of(own: Target, of_aws: re.Match[str] | None) -> list[_Bucket]:
    """Return the buckets that a request's target may mean."""
    scheme, _, host = own.origin.partition("://")
    first = own.path[1:].partition("/")[0]
    in_path = [_Bucket(first, f"/{first}/", own.origin)] if first else []
    if of_aws:
        return [_Bucket(of_aws[1], "/", f"{scheme}://{of_aws[2]}")] if of_aws[1] else in_path
    if _ADDRESS.fullmatch(host):
        return in_path
    dots = [at for at, sign in enumerate(host) if sign == "."]  # a bucket's name may have dots too
    return in_path + [_Bucket(host[:at], "/", f"{scheme}://{host[at + 1 :]}") for at in dots]


def _addresses_of(bucket: str, endpoint: str) -> list[Target]:
    """Return the origins that may serve a bucket at an endpoint, each with the path prefix of the object keys."""
    scheme, _, host = endpoint.partition("://")
    if host.startswith(f"{bucket}."):
        return [Target(endpoint, "/"), Target(endpoint, f"/{bucket}/")]
    host = host.removeprefix("*.")
    in_path = Target(f"{scheme}://{host}", f"/{bucket}/")
    return [in_path] if _ADDRESS.fullmatch(host) else [in_path, Target(f"{scheme}://{bucket}.{host}", "/")]

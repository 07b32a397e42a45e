"""Lets requests with AWS's signature share a response, although that signature changes each second.

For a signature that this process has made, the cache key has a digest of the secret key. The access key id would not
do, because a caller with a wrong secret would get the private response. Any other signature is keyed verbatim.
"""

from __future__ import annotations

import collections
import hashlib
import re
from collections.abc import Callable
from typing import Any
from urllib.parse import unquote

from ..._adapters.http.headers import Headers, value_of
from ..._adapters.http.urls import target_of
from ..._base.interruptions import ignoring
from ..._base.patches import Changes
from ..._native import encode_headers
from .._model.calls import Call

REMEMBERED = 4096
_FEATURES = re.compile(rb" m/\S*")  # botocore lists the features that it has used in `User-Agent`, in a random order

# For each `Authorization` header that this process has made: the method and URL that were signed, and the signer.
signed: collections.OrderedDict[bytes, tuple[str, str, bytes]] = collections.OrderedDict()


def hook_signer(auth: Any, patch: Changes) -> None:
    """Record the signatures of all signers of `botocore.auth`. With awscrt, most signers come from another module."""

    def noting(add_auth: Callable[..., Any]) -> Callable[..., Any]:
        def add_and_note_auth(signer: Any, request: Any, *arguments: Any, **options: Any) -> Any:
            result = add_auth(signer, request, *arguments, **options)
            with ignoring(AttributeError, KeyError):  # the signature is then keyed verbatim
                _note(signer, request)
            return result

        return add_and_note_auth

    patch.wrap(auth.SigV4Auth, "add_auth", noting, takes=["request"])
    signers = [each for each in auth.AUTH_TYPE_MAPS.values() if isinstance(each, type)]
    for cls in dict.fromkeys(base for signer in signers for base in signer.__mro__):
        if "add_auth" in vars(cls) and cls.__name__ not in ("SigV4Auth", "BaseSigner"):
            patch.wrap(cls, "add_auth", noting, takes=["request"])


def _note(signer: Any, request: Any) -> None:
    if authorization := request.headers.get("Authorization"):
        scope = [getattr(signer, name, None) for name in ("_region_name", "_service_name")]  # version 2 has none
        who = signer.credentials.access_key, signer.credentials.secret_key, *scope
        digest = hashlib.sha256(repr(who).encode()).hexdigest().encode()
        ((_, as_sent),) = encode_headers([("Authorization", authorization)])
        signed[as_sent] = request.method, request.url, digest
        while len(signed) > REMEMBERED:
            signed.popitem(last=False)


def by_secret(call: Call) -> Headers:
    """Return a call's headers. If this process has signed the call, the signer replaces the signature and the date."""
    known = signed.get(value_of(call.headers, b"authorization"))
    if known is None or (known[0], _resource_of(known[1])) != (call.method, _resource_of(call.url)):
        return call.headers
    headers = [(b"authorization", b"signed by " + known[2])]
    for name, value in call.headers:
        if name == b"user-agent":
            headers.append((name, _FEATURES.sub(b"", value)))
        elif name not in (b"authorization", b"x-amz-date", b"date"):
            headers.append((name, value))
    return headers


def _resource_of(url: str) -> object:
    return target_of(url), unquote(url.partition("?")[2])

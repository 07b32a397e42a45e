"""Decides which credentials a pause applies to. It uses only the part that stays the same from request to request.

None of this is in a cache key. A mistake here pauses too many or too few callers, but never leaks a response.
"""

from __future__ import annotations

import base64
import functools
import json
import re
from urllib.parse import parse_qsl

from ..._adapters.http.headers import Headers, value_of
from ..._base.interruptions import ignoring
from .._model.calls import Call
from .._options.options import Options

_PARAMETER = re.compile(rb'([\w-]{1,64})="?([^\s",;&]+)')
_SIGNING_SCHEME = re.compile(rb"aws|digest|hawk|mac|sharedkey|sig")
_SIGNATURE_NAMES = {b"signature", b"oauth_signature", b"sig", b"nonce"}
_SIGNER_NAMES = set(b"access_token client_token credential id keyid oauth_consumer_key oauth_token username".split())
_JWT = re.compile(rb"eyJ[\w-]*\.(eyJ[\w-]*)\.[\w-]*")
_CLAIMS_OF_ONE_REQUEST = {"exp", "iat", "jti", "nbf", "nonce", "qsh", "uri", "uris"}
_ENDS_COOKIE = re.compile(rb";\s*(max-age=(0|-)|expires=[^;]*\b1970\b)", re.IGNORECASE)
_KEY_HEADER = re.compile(rb"(api[-_]?key|subscription[-_]key|token)$")
# These tokens change with each request, or don't identify whose limit applies. AWS's token belongs to the signature.
_OTHER_TOKEN = re.compile(
    rb"csrf|xsrf|forgery|verification|captcha|turnstile|continuation|idempoten|^x-amz-security-token$"
    rb"|(^|[-_])(next|nextpage|page|paging|pagination|cursor|scroll|sync|resume|client|request|trace|lock)[-_]?token$"
)
_KEY_PARAMETER = re.compile(
    r"key|token|appid|.*((api|app|access|auth|subscription)[-_]?key|(api|access|auth|private)[-_]?token)", re.IGNORECASE
)

Holder = tuple[object, ...]  # identifies a set of credentials; empty for a request without any


class Credentials:
    """The credentials of one request: the keys in its headers, or else those in its query, or else its cookies."""

    def __init__(self, call: Call, options: Options) -> None:
        self._options = options
        self._keys = _keys_in_headers(call.headers) or _keys_in_query(call.url)
        self._of_client = [part for part in (call.route.certificate, options.identity) if part]
        self._cookies = dict(map(_cookie_of, value_of(call.headers, b"cookie", b";").split(b";")))
        self.holder = self._holder_with(self._cookies)

    def holders_after(self, headers: Headers) -> set[Holder]:
        """Return each set of credentials that this client may have after a response with these headers.

        The client's jar may accept none of the response's cookies, only those whose names it has sent, or all. A
        visitor whose cookies are deleted does not pause all visitors without cookies.
        """
        lines = [value for name, value in headers if name == b"set-cookie"]
        kept = dict(self._cookies)
        for line in lines:
            name, value = _cookie_of(line.partition(b";")[0])
            kept[name] = value
            if _ENDS_COOKIE.search(line):
                del kept[name]
        renewed = {name: value for name, value in kept.items() if name in self._cookies}
        return {self.holder} | ({self._holder_with(renewed), self._holder_with(kept)} - {()})

    def _holder_with(self, cookies: dict[bytes, bytes]) -> Holder:
        names = () if self._keys else [name for name in cookies if name]
        counted = [(name, cookies[name]) for name in names if not self._options.ignores_cookie(name)]
        return tuple(sorted([*self._keys, *self._of_client, *counted], key=repr))


def _keys_in_headers(headers: Headers) -> list[object]:
    return [
        _signer_of(value)
        for name, value in headers
        if name in (b"authorization", b"x-api-key") or (value and _is_key_header(name))
    ]


@functools.lru_cache(256)
def _is_key_header(name: bytes) -> bool:
    return bool(_KEY_HEADER.search(name)) and not (name.endswith(b"token") and _OTHER_TOKEN.search(name))


def _keys_in_query(url: str) -> list[object]:
    fields = parse_qsl(url.partition("?")[2])
    return [_signer_of(value.encode("utf-8", "replace")) for name, value in fields if _KEY_PARAMETER.fullmatch(name)]


def _cookie_of(pair: bytes) -> tuple[bytes, bytes]:
    name, _, value = pair.partition(b"=")
    return name.strip(), value.strip().strip(b'"')


def _signer_of(header: bytes) -> object:
    """Return a token unchanged. For a signature, return only what identifies the signer."""
    scheme, _, rest = header.partition(b" ")
    if token := _JWT.fullmatch(rest or scheme):
        with ignoring(ValueError, RecursionError):
            claims = json.loads(base64.urlsafe_b64decode(token[1] + b"=="))
            return repr(sorted(claim for claim in claims.items() if claim[0] not in _CLAIMS_OF_ONE_REQUEST))
    if not rest or scheme.lower() in (b"basic", b"bearer"):
        return header
    parameters = {name.lower(): value for name, value in _PARAMETER.findall(rest)}
    if _SIGNATURE_NAMES.isdisjoint(parameters) and not _SIGNING_SCHEME.search(scheme.lower()):
        return header
    if b"credential" in parameters:  # AWS adds the day and the region
        return scheme, parameters[b"credential"].partition(b"/")[0]
    if signer := sorted(each for each in parameters.items() if each[0] in _SIGNER_NAMES):
        return scheme, *signer
    return scheme, rest.partition(b":")[0] if b":" in rest and not parameters else b""

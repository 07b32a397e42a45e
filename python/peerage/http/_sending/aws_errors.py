"""Writes an error in the protocol of the AWS service that a request calls, so that its SDK can parse that error."""

from __future__ import annotations

import html
import json
import re
from typing import NamedTuple

from ..._adapters.http.headers import Headers, value_of
from .._keys import hidden_writes
from .._model.calls import Call

_SIGNED_SERVICE = re.compile(rb"/([^/, ]+)/aws4_request")
_S3_SERVICES = b"s3", b"s3express", b"s3-object-lambda", b"s3-outposts"
_OTHER_XML_SERVICES = b"cloudfront", b"route53"  # with those of S3, these are all services that use REST with XML
_CBOR = b"rpc-v2-cbor"
_CBOR_MAP_OF_TWO = b"\xa2"
_CBOR_TEXT = b"\x79"  # two bytes of length follow

_EC2_XML = "<Response><Errors><Error>{}</Error></Errors></Response>"
_QUERY_XML = "<ErrorResponse><Error>{}</Error></ErrorResponse>"
_S3_XML = "<Error>{}</Error>"


class Content(NamedTuple):
    headers: Headers
    body: bytes


def error_for(call: Call, message: str, *, is_limit: bool) -> Content | None:
    """Return a throttling error or "service unavailable", or None unless the request is recognizably for AWS."""
    code = code_of(is_limit=is_limit)
    authorization = value_of(call.headers, b"authorization")
    signed = _SIGNED_SERVICE.search(authorization)
    service = signed[1] if signed else b"s3" if authorization.startswith(b"AWS ") else b""
    kind = value_of(call.headers, b"content-type")
    if value_of(call.headers, b"smithy-protocol") == _CBOR:
        body = _CBOR_MAP_OF_TWO + b"".join(map(_cbor_text, ("__type", code, "message", message)))
        return Content([(b"Content-Type", b"application/cbor"), (b"smithy-protocol", _CBOR)], body)
    if service in _S3_SERVICES:
        return _xml(_S3_XML, "SlowDown" if is_limit else code, message)
    if service in _OTHER_XML_SERVICES:
        return _xml(_QUERY_XML, "Throttling" if is_limit else code, message)
    if hidden_writes.is_action_of_aws(call):
        return _xml(_EC2_XML if service == b"ec2" else _QUERY_XML, code, message)
    if value_of(call.headers, b"x-amz-target"):
        return _json(kind if kind.startswith(b"application/x-amz-json") else b"application/json", code, message)
    if not value_of(call.headers, b"amz-sdk-invocation-id"):
        return None
    if authorization or kind == b"application/json":
        return _json(b"application/json", code, message)
    # An anonymous request names no service, and is usually for S3. A JSON client reads the code from the header.
    return _xml(_S3_XML, "SlowDown" if is_limit else code, message)


def is_of_sdk(call: Call) -> bool:
    """Return whether a request is signed for AWS, or comes from one of its SDKs."""
    is_signed = value_of(call.headers, b"authorization").startswith(b"AWS")
    return is_signed or bool(value_of(call.headers, b"amz-sdk-invocation-id"))


def code_of(*, is_limit: bool) -> str:
    return "ThrottlingException" if is_limit else "ServiceUnavailable"


def _xml(frame: str, code: str, message: str) -> Content:
    body = frame.format(f"<Code>{code}</Code><Message>{html.escape(message)}</Message>")
    headers = [(b"Content-Type", b"text/xml"), (b"x-amzn-ErrorType", code.encode())]
    return Content(headers, body.encode("utf-8", "replace"))


def _json(kind: bytes, code: str, message: str) -> Content:
    headers = [(b"Content-Type", kind), (b"x-amzn-ErrorType", code.encode())]
    return Content(headers, json.dumps({"__type": code, "message": message}).encode())


def _cbor_text(text: str) -> bytes:
    encoded = text.encode("utf-8", "replace")
    return _CBOR_TEXT + len(encoded).to_bytes(2, "big") + encoded

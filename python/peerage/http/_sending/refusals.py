"""The response for a request that a throttle has refused.

A refusal is a response, because SDKs retry after its `Retry-After`, but would give up on an exception.
"""

from __future__ import annotations

import html
import json
import math
import re

from ..._adapters.http.headers import Headers, value_of
from ..._errors.throttled import ThrottledError
from .._keys import hidden_writes
from .._model.calls import Call, Reply

_SIGNED_SERVICE = re.compile(rb"/([^/, ]+)/aws4_request")
_S3_SERVICES = b"s3", b"s3express", b"s3-object-lambda", b"s3-outposts"
_OTHER_XML_SERVICES = b"cloudfront", b"route53"  # with those of S3, these are all services that use REST with XML
_CBOR = b"rpc-v2-cbor"
_CBOR_MAP_OF_TWO = b"\xa2"
_CBOR_TEXT = b"\x79"  # two bytes of length follow

_EC2_XML = "<Response><Errors><Error>{}</Error></Errors></Response>"
_QUERY_XML = "<ErrorResponse><Error>{}</Error></ErrorResponse>"
_S3_XML = "<Error>{}</Error>"

_Content = tuple[Headers, bytes]  # a body, and the headers that describe it


def refusal_of(error: ThrottledError, call: Call) -> Reply:
    """Return a 429 for a limit or a pause, and a 503 otherwise. Its body has a form that the caller's SDK can parse."""
    is_limit = error.reason in ("paused", "rate")
    text = f"peerage has not sent this request: {error}"
    code = "ThrottlingException" if is_limit else "ServiceUnavailable"
    content = _error_of_aws(call, code, text, is_limit=is_limit)
    if content is None:
        details = {"type": "rate_limit" if is_limit else "unavailable", "code": error.reason, "message": text}
        # GitHub and AWS read "message", Slack reads "ok", and Discord reads "retry_after".
        fields = {"message": text, "error": details, "ok": False, "__type": code, "retry_after": error.retry_after}
        content = [(b"Content-Type", b"application/json")], json.dumps(fields).encode()
    of_body, body = content
    headers = [
        (b"Retry-After", b"%d" % math.ceil(error.retry_after)),
        (b"Via", b"1.1 peerage"),  # discord.py takes a 429 without it for a ban, and does not retry
        *of_body,
        (b"Content-Length", b"%d" % len(body)),
    ]
    if is_limit:
        return 429, b"Too Many Requests", b"HTTP/1.1", headers, body
    return 503, b"Service Unavailable", b"HTTP/1.1", headers, body


def _error_of_aws(call: Call, code: str, message: str, *, is_limit: bool) -> _Content | None:
    """Return an error in the protocol of the AWS service that a request calls, or None unless it recognizably does."""
    authorization = value_of(call.headers, b"authorization")
    signed = _SIGNED_SERVICE.search(authorization)
    service = signed[1] if signed else b"s3" if authorization.startswith(b"AWS ") else b""
    kind = value_of(call.headers, b"content-type")
    if value_of(call.headers, b"smithy-protocol") == _CBOR:
        body = _CBOR_MAP_OF_TWO + b"".join(map(_cbor_text, ("__type", code, "message", message)))
        return [(b"Content-Type", b"application/cbor"), (b"smithy-protocol", _CBOR)], body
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


def _xml(frame: str, code: str, message: str) -> _Content:
    body = frame.format(f"<Code>{code}</Code><Message>{html.escape(message)}</Message>")
    headers = [(b"Content-Type", b"text/xml"), (b"x-amzn-ErrorType", code.encode())]
    return headers, body.encode("utf-8", "replace")


def _json(kind: bytes, code: str, message: str) -> _Content:
    headers = [(b"Content-Type", kind), (b"x-amzn-ErrorType", code.encode())]
    return headers, json.dumps({"__type": code, "message": message}).encode()


def _cbor_text(text: str) -> bytes:
    encoded = text.encode("utf-8", "replace")
    return _CBOR_TEXT + len(encoded).to_bytes(2, "big") + encoded

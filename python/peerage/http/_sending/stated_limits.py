"""Recognizes the rate limits that GitHub, AWS and Google state in a response's body.

| vendor | status | body | pause, unless a header states one |
|---|---|---|---|
| GitHub | 403, 429, or 200 for GraphQL | a message on a secondary limit | a minute |
| GitHub | the same | a message or an error type for the primary limit | a second |
| AWS | 400, 403, 429, 502, 503, 509 | an error code that its SDKs count as throttling | none, since they back off |
| AWS | 429 | the same, for a model or for a client that is no SDK | a second |
| Google | 429 | a `RetryInfo` | its `retryDelay` |
"""

from __future__ import annotations

import json
import re
from typing import Any

from ..._adapters.http.headers import Headers, value_of
from ..._adapters.http.urls import target_of
from ..._base.durations import DAY_S
from ..._base.interruptions import expected
from .._model import content_codings
from .._model.calls import Call
from .pauses import LEAST_S, UNTIMED
from .refusals import is_of_sdk

BODY_BYTES_MAX = 16_384  # a longer body is no such error
SECONDARY_LIMIT_S = 60.0

_STATUSES_OF_AWS = 400, 403, 429, 502, 503, 509
# The SDKs also list TransactionInProgressException, which concerns only one transaction.
_CODES_OF_AWS = {
    "BandwidthLimitExceeded",
    "EC2ThrottledException",
    "LimitExceededException",
    "PriorRequestNotComplete",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestThrottledException",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
}
_XML_CODE = re.compile(rb"<Error>.{0,200}?<Code>(\w+)</Code>", re.DOTALL)
# These match only at the beginning, because the rest of a message may repeat what a visitor has typed.
_SECONDARY_LIMIT = re.compile(r"You have (exceeded a secondary rate limit|triggered an abuse detection)", re.IGNORECASE)
_PRIMARY_LIMIT = re.compile(r"API rate limit (already )?exceeded", re.IGNORECASE)
_TYPES_OF_GRAPHQL = "RATE_LIMITED", "RATE_LIMIT"
_RETRY_DELAY = re.compile(r"([0-9]{1,9}(?:\.[0-9]+)?)s")


def may_be_stated(call: Call, status: int, headers: Headers) -> bool:
    """Return whether a response's body is worth reading for a limit."""
    if status in (403, 429) and b"json" in value_of(headers, b"content-type"):
        return True
    if status in _STATUSES_OF_AWS:
        return is_of_sdk(call) or any(name.startswith(b"x-amz") for name, _ in headers)
    return is_graphql(call, status) and any(name.startswith((b"x-github-", b"x-ratelimit-")) for name, _ in headers)


def pause_s(call: Call, status: int, headers: Headers, body: bytes) -> float | None:
    """Return the pause for a limit that the response states, or None if it states none."""
    if len(body) > BODY_BYTES_MAX or not (status in _STATUSES_OF_AWS or is_graphql(call, status)):
        return None
    try:
        body = content_codings.decoded(body, headers)[:BODY_BYTES_MAX]
    except expected(ValueError):
        return None
    fields = _fields_of(body)
    if status == 200:
        return None if fields.get("data") else _of_github(fields)
    if not _CODES_OF_AWS.isdisjoint(_codes_of_aws(headers, body, fields)):
        return LEAST_S if status == 429 and (call.model or not is_of_sdk(call)) else UNTIMED
    if status == 429 and (delay_s := _of_google(fields)) is not None:
        return delay_s or LEAST_S
    return _of_github(fields) if status in (403, 429) else None


def is_graphql(call: Call, status: int) -> bool:
    return status == 200 and call.method == "POST" and target_of(call.url).path.endswith("/graphql")


def _fields_of(body: bytes) -> dict[str, Any]:
    try:
        parsed = json.loads(body)
    except expected(ValueError, RecursionError):
        return {}
    return next(iter(_objects_in(parsed)), {})  # Google wraps the error of a stream in a list


def _objects_in(value: object) -> list[dict[str, Any]]:
    return [each for each in (value if isinstance(value, list) else [value]) if isinstance(each, dict)]


def _of_github(fields: dict[str, Any]) -> float | None:
    errors = [fields, *_objects_in(fields.get("errors"))]
    messages = [str(error.get("message")) for error in errors]
    if any(map(_SECONDARY_LIMIT.match, messages)):
        return SECONDARY_LIMIT_S
    is_primary = any(map(_PRIMARY_LIMIT.match, messages)) or any(
        error.get("type") in _TYPES_OF_GRAPHQL for error in errors
    )
    return LEAST_S if is_primary else None


def _codes_of_aws(headers: Headers, body: bytes, fields: dict[str, Any]) -> set[str]:
    """Return the error's code from each place where a protocol of AWS has it, without a namespace or a suffix."""
    texts = [value_of(headers, name).decode("latin-1") for name in (b"x-amzn-errortype", b"x-amzn-query-error")]
    texts += [str(fields.get(name)) for name in ("__type", "code", "Code")]
    if in_xml := _XML_CODE.search(body):
        texts.append(in_xml[1].decode())
    return {re.split("[:;]", text)[0].rpartition("#")[2] for text in texts}


def _of_google(fields: dict[str, Any]) -> float | None:
    for error in _objects_in(fields.get("error")):
        for detail in _objects_in(error.get("details")):
            if delay := _RETRY_DELAY.fullmatch(str(detail.get("retryDelay"))):
                return min(float(delay[1]), DAY_S)
    return None

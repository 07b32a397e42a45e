"""Recognizes the exceptions that are an answer, such as "not found", and not a failure. This test is the default of the
option `expected`.

Classes are known by their package and name, so no library is imported. An attribute such as `code = 404` on any other
class means nothing.
"""

from __future__ import annotations

import sys
from typing import Any

TRY_AGAIN = 408, 429
DENIALS = 401, 403

# These exceptions have no HTTP status, but mean "not found", "forbidden" or "bad request".
ANSWERS = {
    ("django", "BadRequest"),
    ("django", "Http404"),
    ("django", "MultiPartParserError"),
    ("django", "ObjectDoesNotExist"),
    ("django", "PermissionDenied"),
    ("django", "SuspiciousOperation"),
    ("sqlalchemy", "NoResultFound"),
    ("sqlalchemy", "ObjectDeletedError"),
}
GROUPS = {("builtins", "BaseExceptionGroup"), ("exceptiongroup", "BaseExceptionGroup")}
# The attribute in which an exception or a response has its HTTP status.
STATUS_AT = {
    ("aiohttp", "ClientResponse"): "status",
    ("aiohttp", "ClientResponseError"): "status",
    ("aiohttp", "HTTPException"): "status_code",
    ("azure", "HttpResponseError"): "status_code",
    ("github", "GithubException"): "status",
    ("google", "GoogleAPICallError"): "code",
    ("httpx", "Response"): "status_code",
    ("httpx2", "Response"): "status_code",
    ("litestar", "HTTPException"): "status_code",
    ("ninja", "HttpError"): "status_code",
    ("requests", "Response"): "status_code",
    ("rest_framework", "APIException"): "status_code",
    ("starlette", "HTTPException"): "status_code",
    ("stripe", "StripeError"): "http_status",
    ("tornado", "HTTPClientError"): "code",
    ("tornado", "HTTPError"): "status_code",
    ("urllib", "HTTPError"): "code",
    ("werkzeug", "HTTPException"): "code",
    ("werkzeug", "Response"): "status_code",
}


def states_an_answer(error: BaseException) -> bool:
    """Return whether an exception has an HTTP status from 400 to 499 that does not ask for a retry, or is one of
    `ANSWERS`. A group of exceptions states an answer if all its members do."""
    classes = _classes_of(error)
    if not GROUPS.isdisjoint(classes):
        return all(map(states_an_answer, getattr(error, "exceptions", ())))
    if not ANSWERS.isdisjoint(classes):
        return True
    if ("botocore", "ClientError") in classes:
        return _is_answer_of_aws(vars(error).get("response") or {})
    if ("aiohttp", "HttpProcessingError") in _classes_of(error.__cause__):  # aiohttp gives a malformed response a 400
        return False
    for holder in error, vars(error).get("response"):  # most SDKs keep their client's response
        if (status := _status_of(holder)) is not None:
            from .http.limits import is_limit

            return _is_answer(status) and not is_limit(status, _headers_of(holder))
    return False


def states_a_denial(error: BaseException) -> bool:
    """Return whether an exception rejects its caller's credentials, and so may not apply to another caller."""
    classes = _classes_of(error)
    if not GROUPS.isdisjoint(classes):
        return any(map(states_a_denial, getattr(error, "exceptions", ())))
    response: Any = vars(error).get("response")
    if ("botocore", "ClientError") in classes:
        return (response or {}).get("ResponseMetadata", {}).get("HTTPStatusCode") in DENIALS
    return ("django", "PermissionDenied") in classes or _status_of(error) in DENIALS or _status_of(response) in DENIALS


def _classes_of(value: object) -> list[tuple[str, str]]:
    return [(str(cls.__module__).partition(".")[0], cls.__name__) for cls in type(value).__mro__]


def _status_of(holder: object) -> Any:
    for cls in _classes_of(holder):
        if cls in STATUS_AT:
            return getattr(holder, STATUS_AT[cls], None)
    return None


def _is_answer(status: object) -> bool:
    return isinstance(status, int) and 400 <= status <= 499 and status not in TRY_AGAIN


def _headers_of(holder: object) -> list[tuple[bytes, bytes]]:
    headers: Any = getattr(holder, "headers", None)
    fields = headers.items() if hasattr(headers, "items") else ()
    return [(str(name).lower().encode(errors="replace"), str(value).encode(errors="replace")) for name, value in fields]


def _is_answer_of_aws(response: dict[str, Any]) -> bool:
    """Return whether botocore's response is an answer. AWS sends rate limits and timeouts as a 400 with a code."""
    retries = sys.modules.get("botocore.retries.standard")
    retried = [
        *getattr(getattr(retries, "ThrottledRetryableChecker", None), "_THROTTLED_ERROR_CODES", ()),
        *getattr(getattr(retries, "TransientRetryableChecker", None), "_TRANSIENT_ERROR_CODES", ()),
    ]
    status = response.get("ResponseMetadata", {}).get("HTTPStatusCode")
    return _is_answer(status) and response.get("Error", {}).get("Code") not in retried

"""Detects requests that may write although their path does not show it. No `ttl` pattern may make them reads.

GraphQL and many APIs of AWS send reads and writes to one path. A write that counted as a read would be answered from
the cache, and so be lost without a sign. In doubt, a request is therefore a write.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import parse_qsl

from ..._adapters.http.headers import value_of
from ..._adapters.http.urls import target_of
from ..._base.interruptions import expected
from .._model import content_codings
from .._model.calls import Call
from . import body_fields

_OPERATION_HEADERS = {b"x-amz-target", b"x-http-method", b"x-http-method-override", b"x-method-override"}
_OF_PERSISTED_QUERIES = {"doc_id", "documentId", "extensions", "operationName", "queryId", "variables"}
_WRITING_WORDS = "mutation", "subscription"
_FIELDS = {"query", "Action", "Version", "_method", *_OF_PERSISTED_QUERIES}
_SIGNS = [word.encode() for word in ("Action", "_method", *_WRITING_WORDS, *_OF_PERSISTED_QUERIES)]
_DISGUISED_LETTER = re.compile(rb"\\u00[4-7]|%[4-7]|\x00")  # an escape of JSON or of a form, or UTF-16
# The tokens of GraphQL that matter here: the start of a block string or a string, a comment, a name and a bracket.
_TOKEN = re.compile(r'"""|"|#[^\r\n]*|[_A-Za-z]\w*|[{}()]', re.ASCII)
# These match an escape, or the end of a string. A pattern for the whole string would take memory for each escape.
_IN_STRING = {'"""': re.compile(r'\\"""|(""")'), '"': re.compile(r'\\.|(["\r\n])')}


def names_its_operation(call: Call) -> bool:
    """Return whether a header chooses what the request does."""
    return any(name in _OPERATION_HEADERS for name, _ in call.headers)


def is_action_of_aws(call: Call) -> bool:
    """Return whether a request uses AWS's query protocol, whose responses are XML."""
    is_form = b"x-www-form-urlencoded" in value_of(call.headers, b"content-type").lower()
    form = body_fields.in_form(call.body, {"Action", "Version"}) if is_form and call.body else {}
    return _is_action(_fields_in(call.url) | form)


@functools.lru_cache(256)
def url_may_write(url: str) -> bool:
    """Return whether a URL's query has a GraphQL mutation, an AWS `Action` or a method override."""
    return bool(_stated_write(_fields_in(url)))


def why_may_write(call: Call) -> str:
    """Return why a POST may write, whichever pattern fits it, or "" if it shows no sign of that."""
    in_url = _fields_in(call.url)
    if why := _stated_write(in_url):
        return why
    is_graphql = "graphql" in target_of(call.url).path.lower()
    kind = value_of(call.headers, b"content-type").lower()
    if call.body is None:
        may_hide_one = is_graphql or any(word in kind for word in (b"/json", b"graphql", b"multipart"))
        return "the body is a stream, which can't be checked" if may_hide_one else ""
    try:
        body = content_codings.decoded(call.body, call.headers)
    except expected(ValueError):
        return "the body can't be decompressed"
    if b"multipart" in kind and (is_graphql or b'name="operations"' in body or b'name="_method"' in body):
        return "the body is a multipart form with a GraphQL operation or a _method"
    if not is_graphql and _FIELDS.isdisjoint(in_url) and not _has_sign_of_write(body):
        return ""  # parsing JSON of many tiny lists would take twenty times its size
    whys = (_why_may_write(in_url | fields, is_graphql=is_graphql) for fields in _operations_in(body))
    return next(filter(None, whys), "")


def _has_sign_of_write(body: bytes) -> bool:
    return any(sign in body for sign in _SIGNS) or _DISGUISED_LETTER.search(body) is not None


def _fields_in(url: str) -> dict[str, str]:
    return dict(parse_qsl(url.partition("?")[2]))


def _is_action(fields: dict[str, Any]) -> bool:
    return "Action" in fields and "Version" in fields


def _stated_write(fields: dict[str, Any]) -> str:
    if _is_action(fields):
        return "the request names an Action of AWS"
    if "_method" in fields:  # Rails and Laravel take that for the method
        return "the request has a field _method"
    document = fields.get("query")
    is_mutation = isinstance(document, str) and _has_mutation(document)
    return "the request has a GraphQL mutation or subscription" if is_mutation else ""


def _operations_in(body: bytes) -> list[dict[str, Any]]:
    """Return the fields of each operation in a body, whatever its `Content-Type` says. A batch has several."""
    try:
        return body_fields.in_json(body, _FIELDS) or [{}]
    except expected(ValueError, RecursionError):
        form = body_fields.in_form(body, _FIELDS)
        as_document = {"query": body.decode("utf-8", "replace")}
        return [form, as_document] if form.keys() - {"Version"} else [as_document]


def _why_may_write(fields: dict[str, Any], *, is_graphql: bool) -> str:
    document = fields.get("query")
    if (why := _stated_write(fields)) or (document and isinstance(document, str)):
        return why
    if is_graphql or not _OF_PERSISTED_QUERIES.isdisjoint(fields):
        return "the request may be a persisted query of GraphQL, whose text only the server knows"
    return ""


def _has_mutation(document: str) -> bool:
    """Return whether a GraphQL document defines a mutation or a subscription, also beside other operations."""
    if not any(word in document for word in _WRITING_WORDS):
        return False
    depth = 0
    is_announced = False
    for token in _tokens_outside_strings(document):
        if token == "{" and is_announced:
            return True
        depth += (token in "{(") - (token in "})")
        is_announced = is_announced or (depth <= 0 and token in _WRITING_WORDS)
    return False


def _tokens_outside_strings(document: str) -> Iterator[str]:
    at = 0
    while (token := _TOKEN.search(document, at)) is not None:
        at = token.end()
        if (in_string := _IN_STRING.get(token[0])) is None:
            yield token[0]
        else:
            at = next((found.end() for found in in_string.finditer(document, at) if found[1]), len(document))

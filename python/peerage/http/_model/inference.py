"""Says whether a request goes to a machine-learning model, and to which.

Azure, Gemini and Bedrock name the model in the path. Other APIs name it in the body. That counts only on a path of
inference, because cars have a "model" too.
"""

from __future__ import annotations

import json
import re

from ..._adapters.http.headers import value_of
from ..._adapters.http.urls import target_of
from ..._base.interruptions import expected, ignoring
from . import content_codings
from .calls import Call

_IN_PATH = re.compile(
    r"""
      /deployments/ ([^/]+) / (?: chat/completions | completions | embeddings | images/\w+ | audio/\w+ ) $  # Azure
    | /(?:models|tunedModels)/ ([^/:]+) : (?i: \w{0,20} (?:generate|embed|predict|tokens) \w{0,20} ) $  # Gemini
    | /model/ (.{1,2048}) / (?: invoke[a-z-]* | converse | converse-stream | count-tokens ) $  # Bedrock
    """,
    re.VERBOSE,
)
_OF_INFERENCE = re.compile(
    r"""
    / (?: completions | embeddings | moderations | rerank | count_tokens
        | images/ (?:generations|edits|variations) | audio/ (?:speech|transcriptions|translations) ) $
    # Other APIs have these words too, as in /surveys/7/responses. So they count only at an API's root.
    | (?: ^ | /v\d\w{0,12} | /api | /openai | /anthropic )
      / (?: messages | responses (?:/compact|/input_tokens)? | chat | generate | embed | interactions ) $
    """,
    re.VERBOSE,
)
_OF_UPLOAD = re.compile(r"/(images/(?:edits|variations)|audio/(?:transcriptions|translations))$")
_KEY = b'"model"'
_FIRST_FIELD = re.compile(rb'\s*\{\s*"model"\s*:\s*"([^"\\]{1,1024})"')
_FORM_FIELD = re.compile(rb'; name="model"\r\n(?:[^\r\n]{1,200}\r\n){0,4}\r\n([^\r\n]{1,1024})\r\n--')


def model_of(call: Call) -> str | None:
    """Return the name of the model that a request goes to, or None for any other request.

    A visitor may have chosen that name. A streamed body is not read, so an upload of an image or a sound has the
    name of its endpoint instead, such as "audio/transcriptions". httpx streams all uploads."""
    if call.method != "POST":
        return None
    path = target_of(call.url).path.removesuffix("/")
    if found := _IN_PATH.search(path):
        return found[1] or found[2] or found[3]
    if call.body is None and (found := _OF_UPLOAD.search(path)):
        return found[1]
    if not call.body or not _OF_INFERENCE.search(path):
        return None
    try:
        body = content_codings.decoded(call.body, call.headers)
        is_form = value_of(call.headers, b"content-type").lower().startswith(b"multipart/")
        model = _in_form(body) if is_form else _in_json(body)
    except expected(ValueError, RecursionError):
        return None
    return model if model and isinstance(model, str) else None


def _in_form(body: bytes) -> str | None:
    found = _FORM_FIELD.search(body)
    return found[1].decode() if found else None


def _in_json(body: bytes) -> object:
    """Return the field "model" of a JSON object. SDKs put it first or after the prompt, which is then not parsed."""
    if first := _FIRST_FIELD.match(body):
        return first[1].decode()
    at = body.rfind(_KEY)
    if at < 1:
        return None
    if body[at - 1 : at] != b"\\":
        with ignoring(ValueError):  # the rest of a nested object has too many closing brackets
            return json.loads(b"{" + body[at:])["model"]
    parsed = json.loads(body)
    return parsed.get("model") if isinstance(parsed, dict) else None

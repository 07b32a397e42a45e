"""Says to which machine-learning model a request goes. native/core/http/inference.h has the rules."""

from __future__ import annotations

import json

from ..._adapters.http.headers import value_of
from ..._adapters.http.urls import target_of
from ..._base.interruptions import expected
from ..._native import model_in_body, model_in_path
from . import content_codings
from .calls import Call


def model_of(call: Call) -> str | None:
    """Return the name of the model that a request goes to, or None. A visitor may have chosen that name."""
    if call.method != "POST":
        return None
    model = model_in_path(target_of(call.url).path, call.body is None)
    if model != "" or not call.body:
        return model or None
    is_form = value_of(call.headers, b"content-type").lower().startswith(b"multipart/")
    try:
        name = model_in_body(content_codings.decoded(call.body, call.headers), is_form)
        model = name.decode() if is_form or b"\\" not in name else json.loads(b'"%s"' % name)
    except expected(ValueError):
        return None
    return model or None

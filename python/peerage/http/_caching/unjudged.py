"""Keeps the responses that were stored before the option `failed` was added, if its function accepts them.

That option is part of the key, so a miss also looks up the key without the option. A marker ensures that each such
entry is taken over only once. Otherwise the entry would return after a newer response, such as a 403, has ended it.
"""

from __future__ import annotations

import os

from ..._base.interruptions import ignoring
from ..._native import Error, Hit, encode_headers
from .._model.calls import Call
from .._model.views import ResponseView
from .store import Store


async def take(store: Store, call: Call) -> Hit | None:
    """Return the entry stored for this read without `failed`, or None. The caller must hold the key's fill lease."""
    failed = call.front.options.failed
    if failed is None:
        return None
    of_route = call.route, call.origin, os.getpid() if call.route.token else 0
    digest = call.digest_in(call.front.keys.before_failed.context_for(store.node.settings.get("secret"), *of_route))
    hit = await store.find(call.key.replace(call.digest, digest, 1), call)
    if hit is None:
        return None
    status, _, _, headers, body = hit.value[1:6]
    if not status or failed.ask(ResponseView(call, status, encode_headers(headers), body), None) is not False:
        return None
    with ignoring(Error):
        if await store.add_note(b"u" + digest + hit.value[-1].hex().encode()):
            return hit
    return None

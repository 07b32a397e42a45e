"""Keeps the responses that were stored before the option `failed` was added, if its function accepts them.

That option is part of the key, so a miss also looks under the key without it. A note lets each such entry be taken only
once. Otherwise it would come back after a newer answer, such as a 403, has ended it.
"""

from __future__ import annotations

import os

from ..._base.interruptions import ignoring
from ..._native import Error, Hit
from .._model.calls import Call
from .._model.records import Reply, lowered
from .._model.views import ResponseView
from .resources import Resource
from .store import Name


async def take(resource: Resource, name: Name, call: Call) -> Hit | None:
    """Return the entry that a read had without `failed`, or None. The caller must have the load of the read's key."""
    store = resource.store
    failed = resource.options.failed
    if failed is None:
        return None
    parts = resource.keys.before_failed.parts_of(store.node, call, resource.origin_name, name.tenant)
    digest = store.find_here(resource.generations, parts)[0]
    hit = await store.find(name.key.replace(name.digest, digest, 1), call)
    if hit is None or not (reply := Reply(*hit.value[1:6])).status:
        return None
    if failed.ask(ResponseView(call, reply.status, lowered(reply.headers), reply.body), None) is not False:
        return None
    claim = os.urandom(8)
    with ignoring(Error):
        if await store.add_note(b"u" + digest + hit.value[-1].hex().encode(), claim) == claim:
            return hit
    return None

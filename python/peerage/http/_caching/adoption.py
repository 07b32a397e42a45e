"""Takes over the entry that a request has under an earlier key. A key is a digest, so only the request can find it.

The option `failed` is part of the key, so a miss also looks up the key without that option, and keeps the response if
the function accepts it. A marker ensures that each such entry is taken over only once. Otherwise the entry would return
after a newer response, such as a 403, has ended it.

The keys of 0.13.0 have format 2, and its values format 1. If 0.13.0 created the path's generation, a caller looks for
the old entry before it fetches. The old key includes `ttl` and `stale`, so those options must be unchanged.

An invalidation can miss such a generation, because the generation is neither listed nor tagged. An invalidation that
may have missed one therefore ends the migration for its whole origin (http/_paths/directory.py).
"""

from __future__ import annotations

import fnmatch
import math
import operator
import os
import time

from ..._adapters.http.headers import value_of
from ..._base.interruptions import ignoring
from ..._cache.terms import new_hit
from ..._native import Error, Hit, encode_headers
from .._keys.request_keys import digest_of_body, keyed_digest
from .._model import signing_keys
from .._model.calls import Call
from .._model.views import ResponseView
from .._paths import directory
from .._sending import waits
from .store import STORED_S_MAX, Store

KEY_FORMAT = 2
ENTRY_FORMAT = 1
_KEYED_THEN = "x-stripe-client-user-agent"


async def take_unjudged(store: Store, call: Call) -> Hit | None:
    """Return the entry stored for this read without `failed`, or None. The caller must hold the key's fill lease."""
    failed = call.front.options.failed
    if failed is None:
        return None
    of_route = call.route, call.origin, os.getpid() if call.route.token else 0
    digest = call.digest_in(call.front.keys.context_before_failed(store.node.settings.get("secret"), *of_route))
    hit = await store.find(call.key.replace(call.digest, digest, 1), call)
    if hit is None:
        return None
    status, _, _, headers, body = hit.value[1:6]
    if not status or failed.ask(ResponseView(call, status, encode_headers(headers), body), None) is not False:
        return None
    marker = store.key_of(b"n", b"u" + digest + hit.value[-1].hex().encode())
    with ignoring(Error):
        if await store.add(marker, b"", STORED_S_MAX, waits.LOOKUP_S_MIN):
            return hit
    return None


async def find_former(store: Store, call: Call, generation: bytes) -> Hit | None:
    """Return the converted entry that 0.13.0 has stored for this read in one of its generations, or None."""
    hit = await store.find(store.key_of(b"e", _digest_of(store, call) + generation), call)
    if hit is None or type(hit.value) is not tuple or hit.value[:1] != (ENTRY_FORMAT,):
        return None
    if not await store.read_list(call) or directory.has_changed(store.node, call.origin):
        return None
    return _converted(hit, call)


def _digest_of(store: Store, call: Call) -> bytes:
    options = call.front.options
    keyed = call.keyed_headers
    if not any(fnmatch.fnmatchcase(_KEYED_THEN, pattern) for pattern in options.ignored_headers):
        keyed += (header for header in call.headers if header[0] == _KEYED_THEN.encode())
        keyed.sort(key=operator.itemgetter(0))
    request = call.method, call.url, call.body and digest_of_body(call), tuple(keyed), (call.tenant or b"", call.ttl_s)
    route = call.front.keys.keyed_route(call.route, call.origin, os.getpid())
    lifetimes = options.patterns.listed, options.stale_s, options.force
    ignored = options.ignored_headers, options.ignored_cookies
    for_storing = repr((lifetimes, *ignored, options.max_body, options.failed is not None))
    return keyed_digest(store.node, (KEY_FORMAT, request, route, for_storing))


def _converted(hit: Hit, call: Call) -> Hit:
    """Return the entry in format 2 without stored terms, so that the exchange applies its own `ttl` and `stale`."""
    _, token, status, reason, version, headers, body, first_age_s, _, _, _, stored_s = hit.value
    left_s = (hit.ttl_ms or 0) / 1000
    resident_s = max(hit.age_ms / 1000, stored_s - left_s)
    arrived_at = time.time() - resident_s
    has_authorization = bool(value_of(call.keyed_headers, b"authorization"))
    has_signing_keys = signing_keys.are_in(body, encode_headers(headers))
    arrival = arrived_at, arrived_at, b"%d" % math.ceil(first_age_s), has_authorization, has_signing_keys
    entry = 2, status, reason, version, headers, body, resident_s, 0, 0, 0, 0, ((), 0.0, arrival), token
    return new_hit(entry, hit.tier, hit.ttl_ms or 0)

"""Finds the paths that a write may have changed, and invalidates them."""

from __future__ import annotations

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import target_of
from ..._node.writes import new_tuple
from .._keys.request_keys import written_targets
from .._model.calls import Call
from .._model.inference import model_of
from .._paths.generations import Paths
from .._sending import waits
from . import s3_addresses
from .invalidation import Fleets, invalidate
from .s3_deletes import listed_targets


async def invalidate_after(fleets: Fleets, call: Call, response_headers: Headers, *, has_succeeded: bool) -> None:
    """A failed write spares the paths above it, because their stale lists may have to hide an outage."""
    own = target_of(call.url)
    named = written_targets(call.url, response_headers)
    if "?" in call.url:
        named |= listed_targets(call.url, call.body) | s3_addresses.renamed_targets(call)
    implied = s3_addresses.other_addresses(call, named, with_bucket=has_succeeded)
    changed = new_tuple(Paths, (named, implied, own if has_succeeded and model_of(call) is None else None))
    await invalidate(fleets, changed, waits.news_s(call), is_async=call.is_async)

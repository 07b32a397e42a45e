"""Sends a request that may change something, and invalidates before its caller hears of the outcome."""

from __future__ import annotations

from ..._adapters.http.headers import Headers
from ..._adapters.http.urls import target_of
from ..._node.writes import new_tuple
from .._keys.request_keys import written_targets
from .._model.calls import Call
from .._model.inference import model_of
from .._paths.generations import Paths
from .._sending import waits
from .._sending.fetch import Fetch
from . import s3_addresses
from .invalidation import Fleets, invalidate
from .s3_deletes import listed_targets


async def write(fetch: Fetch, fleets: Fleets) -> None:
    """Run the fetch, and invalidate what it may have changed. A streamed write does that again at its end."""
    call = fetch.call

    async def invalidate_paths() -> None:
        if fetch.may_have_written:
            has_succeeded = fetch.reply is not None and fetch.reply.status < 400
            changed = _changed_by(call, fetch.headers, has_succeeded=has_succeeded)
            await invalidate(fleets, changed, waits.news_s(call), is_async=call.is_async)

    try:
        await fetch.run([])
    except GeneratorExit:
        raise
    except BaseException:
        await invalidate_paths()
        raise
    try:
        await invalidate_paths()
    except GeneratorExit:
        raise
    except BaseException:
        await fetch.close()
        raise
    if fetch.is_flowing and fetch.may_have_written and call.can_read_ahead:
        call.incoming.on_end(lambda _error: invalidate_paths())


def _changed_by(call: Call, response_headers: Headers, *, has_succeeded: bool) -> Paths:
    """Return the paths that a write invalidates.

    A failed write spares the paths above it, because their stale lists may have to hide an outage.
    """
    own = target_of(call.url)
    named = written_targets(call.url, response_headers)
    if "?" in call.url:
        named |= listed_targets(call.url, call.body) | s3_addresses.renamed_targets(call)
    implied = s3_addresses.other_addresses(call, named, with_bucket=has_succeeded)
    return new_tuple(Paths, (named, implied, own if has_succeeded and model_of(call) is None else None))

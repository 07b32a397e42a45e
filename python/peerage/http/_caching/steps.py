"""The steps of an exchange that the driver leaves to Python (native/binding/http_driver.h).

An ordinary request needs none of these steps. `Limits` has the steps for throttles, `Fetch` those for the upstream,
`Waiter` those that wait for other callers' fetches, and `Steps` the rest.
"""

from __future__ import annotations

import math
import time
from typing import Any, NoReturn

from ..._base.interruptions import ignoring
from ..._base.warn_once import warn_once
from ..._cache.dependent.runs import enclosing
from ..._errors import errors
from ..._native import Error, Hit, Load, LoadTimeout, encode_headers, generation_tags
from ..._node.writes import Change, Verb
from .._keys import unshared_origins
from .._model import signing_keys
from .._model.calls import READ_TIMEOUT, WAITED_TOO_LONG, Reply
from .._paths import generations
from .._paths.callers import TimedCaller
from .._sending import waits
from . import adoption, background, contradictions, inflated_bodies, invalidation
from .coalescing import Waiter
from .shared_failures import Failure, FetchError, failure_of


class Steps(Waiter):
    _failure = Failure()  # the failure of another caller's fetch

    # Lookups.

    def depend(self) -> None:
        """Let an invalidation of a read also invalidate the result of the caller's cached function."""
        node = self.store.node
        tags = generation_tags(self.call.site.tag, self.call.path, generations.is_mixed(node))
        if (outer := enclosing()) is not None:
            for key in self.store.generation_keys(self.call):  # clearing a named cache deletes only its own generations
                outer.add_call(node.native, key, b"", tags, None, b"")

    async def is_listed(self) -> bool:
        return bool(await self.store.read_list(self.call))

    async def find_own_generations(self) -> tuple[bytes, bytes]:
        """Return the generations that 0.14.0 has created in a named cache: all concatenated, and the first one."""
        values = await self.store.own_generations(self.call)
        return b"".join(values), b"".join(values[:1])

    def raise_unavailable(self, error: Error) -> NoReturn:
        if isinstance(error, LoadTimeout):
            warn_once(
                "A shielded client has sent a request uncached, because the other workers have not answered within a "
                "quarter of a timeout"
            )
        else:
            warn_once(f"Shielded clients send their requests uncached, because the cache fails: {error}")
        raise error

    async def find(self, key: bytes, refused_token: bytes = b"") -> Hit | None:
        return await self.store.find(key, self.call, refused_token)

    async def adopt(self, former_generation: bytes | None) -> Hit | None:
        hit = await self.take_unjudged()
        if hit or not former_generation:
            return hit
        return await adoption.find_former(self.store, self.call, former_generation)

    async def take_unjudged(self) -> Hit | None:
        return await adoption.take_unjudged(self.store, self.call)

    async def prefer_redis(self) -> None:
        for key in *self.store.generation_keys(self.call), self.call.key:
            await self.store.prefer_redis(key)

    # Loads.

    def fail(self, load: Load, reply: Reply | None, is_shareable: bool) -> None:
        """End our load with an exception that has only plain values. The key keeps its value."""
        error = FetchError(failure_of(self, reply, is_shareable=is_shareable))
        self.store.node.native.fail(load.load_id, errors.encode(error), None, 0)

    async def drop_copies(self, began: float) -> None:
        """Drop the other workers' copies of an entry that a load has replaced. `began` is when that load began."""
        call = self.call
        if self.store.node.enabled:
            with ignoring(Error):
                await waits.tell(self._renew(began), call.news_s, is_async=call.is_async)

    async def _renew(self, began: float) -> None:
        renewal = Change(Verb.RENEW, [(self.call.key, b"")], amount=math.ceil((time.monotonic() - began) * 1000))
        await TimedCaller(self.store.node, is_async=self.call.is_async).change(renewal)

    def detach(self, hit: Hit) -> bool:
        """Start a revalidation in the background if there is room for one, and return True.

        Return False if this caller must revalidate, because its library can't send the request later."""
        call = self.call
        if not background.has_room_for(call.key):
            return True
        detached = call.detach()
        if detached is None:
            return False
        unseen = detached.call
        unseen.keep_cookies = detached.keep_cookies
        unseen.revalidate_for(call, hit)
        cover = call.cover
        start = background.start_task if call.is_async else background.start_thread
        start(call.key, lambda: unseen.arun(cover), detached.owners)
        return True

    def keep_cookies(self) -> None:
        self.call.keep_cookies(self.headers)

    # The failures of other callers.

    async def judge_failure(self, trouble: BaseException | None) -> tuple[Any, ...]:
        if isinstance(trouble, FetchError):
            failure = Failure(*trouble.fields)
        elif isinstance(trouble, LoadTimeout):
            failure = Failure(READ_TIMEOUT, read_timeout_s=math.inf, text=WAITED_TOO_LONG)
        else:
            failure = Failure()
        self._failure = failure
        is_timed = failure.read_timeout_s is not None
        if is_timed:
            with ignoring(Error):
                await self.note_wait()
        return failure.concerns(self.call), is_timed, failure.reply, failure.reason

    def shared_error(self) -> Exception | None:
        """Return the library's error that a waiter gets in place of the response or of its body, if there is one."""
        failure = self._failure
        is_whole = failure.reply is not None and failure.read_timeout_s is None
        return None if is_whole else self.call.errors.make(self.call, failure.name, failure.text)

    def raise_error(self, is_shared: bool) -> NoReturn:
        error = self.shared_error() if is_shared else self.error
        assert error is not None
        raise error

    # This caller's own fetch.

    def ask_failed(self) -> bool | None:
        """Return whether the option `failed` takes the response for a failure, or None if its function has raised."""
        verdict: bool | None = self.call.front.options.failed.ask(self.view(), None)
        self.is_declared = bool(verdict)
        return verdict

    def has_signing_keys(self, reply: Reply) -> bool:
        *_, headers, body = reply
        return signing_keys.are_in(body, encode_headers(headers))

    def note_added_headers(self) -> None:
        unshared_origins.note_added_headers(self.call.origin)

    def inflate(self, reply: Reply) -> Reply | None:
        return inflated_bodies.for_caller(reply, self.store.node) if self.call.inflates_all() else None

    async def contradict(self, etag: bytes) -> None:
        await contradictions.heed(etag, self.store, self.call)

    async def invalidate(self, has_succeeded: bool, is_flowing: bool) -> None:
        """Invalidate what a write may have changed. A streamed write does that again at its end."""
        call = self.call
        paths = invalidation.paths_of_write(call, has_succeeded=has_succeeded)
        await invalidation.invalidate_for(call, paths)
        if is_flowing:
            call.incoming.on_end(lambda _error: invalidation.invalidate_for(call, paths))

    # The log.

    def hint(self, why_unstored: str) -> None:
        call = self.call
        if why_unstored:
            call.site.counts.hints.note_unstored(why_unstored, call.front.options, self.headers)
        else:
            call.site.counts.hints.note_new_key(call.url, call.keyed_headers)

    def note_stale(self, age_s: float, is_shared: bool) -> None:
        failure = self._failure.name if is_shared else self.failure_name()
        self.call.site.counts.note_hidden_failure(self.call.key, age_s, failure)

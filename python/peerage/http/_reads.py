"""Answers a GET or HEAD that this process has no fresh response for.

    the key has                        the caller
    nothing                            fetches, or waits for the one caller in the fleet who does
    a fresh response                   gets it
    a stale one that may be served     gets it if somebody else revalidates it, and otherwise revalidates it
    any other stale one                revalidates it, or waits for the one caller who does
    an entry that is not shareable     fetches without waiting for anybody

A caller who has fetched gets the upstream's own response. After a failure, a stale response may take its place.
"""

from __future__ import annotations

import math
import time
from typing import Any, NamedTuple

from .._http_headers import CONDITIONS, Headers, is_unmodified, value_of
from .._interruptions import expected, ignoring
from .._native import Error, LoadTimeout
from . import _rules
from ._background import Background, Job
from ._calls import WAITED_TOO_LONG, Call, Fault
from ._entries import UNSHARED, Entry, entry_of
from ._failures import Failure, FetchError, failure_of
from ._fetch import Fetch, made_response
from ._keys import Keys
from ._limits import Limits
from ._options import Options
from ._origins import Origin, ServerError, TooManyRequests
from ._rules import PathTerms, Reply, Unstored
from ._store import PROGRESS_EVERY_S, UNLIMITED_WAIT_S, Found, Patience, Store

NOT_CACHED = Reply(504, b"Gateway Timeout", b"HTTP/1.1", [(b"Content-Length", b"0")])


class Resource(NamedTuple):
    """What all reads of one URL by one client have in common."""

    options: Options
    keys: Keys
    store: Store
    background: Background | None
    origin_name: str
    origin: Origin
    terms: PathTerms
    generation_key: bytes


class Name(NamedTuple):
    """The key of a read, and what it is made of."""

    key: bytes
    digest: bytes
    headers: Headers  # those that are keyed


def stored_response(call: Call, entry: Entry, parameters: bytes, cookies: Headers | tuple[()] = ()) -> Any:
    """Return the response in an entry, with its age."""
    age_s, fresh_s = entry.lifetime[:2]
    parameters += b"; ttl=%d" % math.floor(fresh_s - age_s)
    return made_response(call, entry.reply, parameters, *cookies, (b"Age", b"%d" % age_s))


class Read:
    """One caller's way to a response."""

    def __init__(self, resource: Resource, call: Call, name: Name, limits: Limits) -> None:
        self._resource = resource
        self._store = resource.store
        self._origin = resource.origin
        self._call = call
        self._name = name
        self._limits = limits
        queue_s = math.inf if limits.wait_s is None else limits.wait_s
        # Any waiter may take a fetch over, so the time after which it is repeated must be long enough for others too.
        self._patience = Patience(call.read_timeout_s, max(call.all_timeouts_s + queue_s, UNLIMITED_WAIT_S))
        self._forwarded = b"fwd=uri-miss"  # why the upstream is asked, for `Cache-Status`
        self._takes_stale = True
        self._old: Entry | None = None  # the entry that was not good enough
        self._fetch: Fetch | None = None  # this caller's own
        self._revalidated: Reply | None = None  # the stored reply, if that fetch has confirmed it
        self._made: Entry | None = None  # of that fetch, unless it has failed
        self._unstored: Unstored | None = None
        self._progress_at = 0.0

    async def respond(self, asked: dict[bytes, bytes]) -> Any:
        """Return the library's response, or raise its error. `asked` has the directives of the request."""
        try:
            return await self._respond(asked)
        except GeneratorExit:
            raise
        except BaseException:
            self._origin.count_error()
            await self._call.close()
            raise

    async def _respond(self, asked: dict[bytes, bytes]) -> Any:
        failure = None
        found = None
        try:
            if asked or self._has_conditions():
                response = await self._follow_request(asked)
                if response is not None:
                    return response
            found = await self._obtain()
        except FetchError as error:
            failure = error.failure
        except expected(LoadTimeout):
            return await self._hide_or(Failure("ReadTimeout"), has_timed_out=True)
        except expected(Error):  # no trouble of the cache may fail a request
            pass
        if self._fetch is None and found is not None and found.entry.is_servable:
            self._origin.count_answer(found.tier)
            parameters = self._forwarded + b"; collapsed" if found.tier == "load" else b"hit"
            return stored_response(self._call, found.entry, parameters)
        if self._fetch is None and failure is not None and failure.concerns(self._call, self._limits):
            return await self._hide_or(failure)
        if self._fetch is None:
            await self._fetch_alone()
        return await self._own_response()

    # What the request itself asks for.

    def _has_conditions(self) -> bool:
        return any(name in CONDITIONS for name, _ in self._call.headers)

    async def _follow_request(self, asked: dict[bytes, bytes]) -> Any:
        """Return the response to a request with directives or conditions, or None if `_obtain` must get it."""
        found = await self._store.find(self._name.key)
        is_accepted = b"no-cache" not in asked and (found is None or _rules.accepts(asked, found.entry.lifetime))
        if found is not None and found.entry.is_fresh and is_accepted:
            self._origin.count_answer(found.tier)
            return stored_response(self._call, self._as_conditions_ask(found.entry), b"hit")
        if b"only-if-cached" in asked:
            return made_response(self._call, NOT_CACHED, b"detail=only-if-cached")
        if self._has_conditions() and is_accepted:  # the caller keeps a copy of its own, so its 304 is for it alone
            fetch = Fetch(self._call, self._limits)
            await fetch.run([])
            return fetch.response(b"fwd=bypass; detail=conditional")
        if not is_accepted:
            self._forwarded = b"fwd=request"
            self._takes_stale = False
            self._old = None if found is None else found.entry
        return None

    def _as_conditions_ask(self, entry: Entry) -> Entry:
        reply = entry.reply
        if reply.status != 200 or not is_unmodified(self._call.headers, _rules.lowered(reply.headers)):
            return entry
        headers = [header for header in reply.headers if header[0].lower() != b"content-length"]
        return entry._replace(reply=Reply(304, b"Not Modified", reply.version, headers))

    # The table at the top of this file.

    async def _obtain(self) -> Found | None:
        """Return the best entry that coalescing gives. If that is not servable, the caller must fetch alone."""
        key = self._name.key
        if not self._takes_stale:
            return await self._store.replace(key, self._fetch_for_all, self._patience, self._origin.label)
        found = self._store.find_here(key)
        if found is None:
            found = await self._store.find_or_make(key, self._fetch_for_all, self._patience, self._origin.label)
        if self._fetch is not None or found is None or found.entry.is_fresh:
            return found
        old = found.entry
        self._old = old
        if not old.is_shareable:
            return None
        self._forwarded = b"fwd=stale"
        if not old.is_servable:
            found = await self._store.await_successor(key, old, self._revalidate, self._patience)
        elif self._resource.background is not None:
            self._resource.background.start(key, self._make_background_job)
        else:
            found = await self._store.try_successor(key, old, self._revalidate, self._patience) or found
        if self._fetch is None and found is not None:
            self._old = found.entry
        return found

    async def _revalidate(self) -> Entry:
        """Replace the old entry, unless an earlier holder of this right has done so. Return its successor."""
        assert self._old is not None
        present = await self._store.find(self._name.key)
        if present is not None and present.entry.token != self._old.token:
            return present.entry
        self._origin.usage.note("expired")
        return (
            await self._store.replace(self._name.key, self._fetch_for_all, self._patience, self._origin.label)
        ).entry

    def _make_background_job(self) -> Job:
        read = Read(self._resource, self._call.copy(), self._name, self._limits)
        read._old = self._old
        return read._revalidate_in_background

    async def _revalidate_in_background(self) -> None:
        assert self._old is not None
        try:
            with ignoring(FetchError, Error):
                await self._store.try_successor(self._name.key, self._old, self._revalidate, self._patience)
            if self._fetch is not None and self._fetch.has_failed:
                self._origin.note_hidden_failure(self._name.key, self._old.lifetime.age_s, self._fetch.failure_name())
        finally:
            await self._call.close()

    # This caller's own fetch.

    async def _fetch_for_all(self) -> Entry:
        """Fetch while others may wait. A failure raises FetchError, so that the key keeps its entry."""
        self._progress_at = time.monotonic()
        fetch = await self._send(is_awaited=True)
        if self._made is None:
            raise FetchError(failure_of(fetch, is_as_keyed=self._is_as_keyed())) from None
        return self._made

    async def _fetch_alone(self) -> None:
        """Fetch without the right to, and store the response if it tells others something new."""
        self._origin.usage.note("not_shared")
        await self._send(is_awaited=False)
        made = self._made
        if made is None or not made.replaces(self._old):
            return

        async def produce() -> Entry:
            return made

        with ignoring(FetchError, Error):
            await self._store.replace(self._name.key, produce, self._patience, self._origin.label)

    async def _send(self, *, is_awaited: bool) -> Fetch:
        old = self._old
        conditions = [] if old is None or self._has_conditions() else _rules.conditions_for(old.reply)
        fetch = Fetch(self._call, self._limits)
        self._fetch = fetch
        with self._origin.usage.run():
            await fetch.run(
                conditions,
                may_read_ahead=self._may_read_ahead,
                read_ahead_max=self._resource.options.max_body,
                on_progress=self._note_progress if is_awaited else None,
            )
        if fetch.reply is None or fetch.has_failed:
            self._origin.count_failed_fetch(_class_of_failure(fetch))
        elif old is not None and conditions and fetch.reply.status == 304:
            self._revalidated = _rules.revalidated(old.reply, fetch.reply)
            self._made = self._judge(fetch, self._revalidated, _rules.lowered(self._revalidated.headers))
        else:
            self._made = self._judge(fetch, fetch.reply, fetch.headers)
        return fetch

    def _may_read_ahead(self, status: int, headers: Headers) -> bool:
        if not _rules.has_body(self._call.method, status):
            return True
        if not _rules.is_failure(status) and self._why_unstored_head(status, headers) is not None:
            return False
        return _rules.may_read_ahead(headers, self._resource.terms, self._resource.options.max_body)

    async def _note_progress(self) -> None:
        if time.monotonic() >= self._progress_at + PROGRESS_EVERY_S:
            self._progress_at = time.monotonic()
            await self._store.note_progress(self._name.key, self._patience)

    # What of it is stored.

    def _judge(self, fetch: Fetch, reply: Reply, headers: Headers) -> Entry:
        """Return the entry for a response that is no failure."""
        assert fetch.sent_at is not None
        entry = UNSHARED
        why = self._why_unstored_head(reply.status, headers) or self._why_unstored_body(fetch, reply, headers)
        if why is None and not self._is_as_keyed():
            why = Unstored.CHANGED_REQUEST
        if why is None:
            terms = self._resource.terms
            lifetime = _rules.lifetime_of(reply.status, headers, terms, sent_at=fetch.sent_at, now=time.time())
            entry = entry_of(reply, lifetime)
            if not entry.is_shareable:
                why = Unstored.EXPIRED if lifetime.fresh_s else Unstored.NO_LIFETIME
        self._unstored = why
        if why is not None:
            self._origin.note_unstored(why, has_ttl=self._resource.options.has_ttl)
            return entry
        self._origin.note_stored()
        if self._old is None:
            self._origin.note_new_key(self._call.url, self._name.headers)
        return entry

    def _why_unstored_head(self, status: int, headers: Headers) -> Unstored | None:
        resource = self._resource
        has_authorization = bool(value_of(self._name.headers, b"authorization"))
        why = _rules.why_unstored(status, headers, resource.terms, has_authorization=has_authorization)
        return why or _rules.why_personal(headers, resource.keys.is_unkeyed, resource.options.ignores_cookie)

    def _why_unstored_body(self, fetch: Fetch, reply: Reply, headers: Headers) -> Unstored | None:
        length = _rules.stated_length(headers) if _rules.has_body(self._call.method, reply.status) else None
        if max(len(reply.body), length or 0) > self._resource.options.max_body:
            return Unstored.TOO_LARGE
        if not fetch.is_whole:
            return Unstored.STREAM
        if length is not None and length != len(reply.body):
            return Unstored.INCOMPLETE
        return None

    def _is_as_keyed(self) -> bool:
        """Return whether the upstream has got the request that the key describes."""
        sent = self._call.headers_as_sent()
        return sent is not None and self._resource.keys.keyed_headers(sent) == self._name.headers

    # The response.

    async def _own_response(self) -> Any:
        fetch = self._fetch
        assert fetch is not None
        if fetch.has_failed:
            stale = None if fetch.fault is Fault.OTHER else await self._stale_response(fetch.failure_name())
            if stale is not None:
                return stale
            self._unstored = Unstored.STATUS if fetch.error is None else Unstored.INCOMPLETE
        outcome = b"; stored" if self._unstored is None else b"; detail=" + self._unstored.value.encode()
        if self._revalidated is None:
            response = fetch.response(self._forwarded + outcome)
        else:
            response = self._revalidated_response(self._revalidated, outcome)
        self._origin.count_own_answer()
        return response

    def _revalidated_response(self, reply: Reply, outcome: bytes) -> Any:
        assert self._made is not None
        forwarded = b"fwd=stale" if self._takes_stale else self._forwarded
        cookies = [header for header in reply.headers if header[0].lower() == b"set-cookie"]
        entry = self._made._replace(reply=reply._replace(headers=_rules.for_others(reply.headers)))
        return stored_response(self._call, entry, forwarded + b"; fwd-status=304" + outcome, cookies)

    async def _hide_or(self, failure: Failure, *, has_timed_out: bool = False) -> Any:
        """Return a stale response in place of another caller's failure, or else return or raise that failure."""
        stale = await self._stale_response(failure.name)
        if stale is not None:
            return stale
        if has_timed_out:
            raise self._call.error_named(failure.name, WAITED_TOO_LONG) from None
        response = failure.response(self._call, self._forwarded + b"; collapsed; detail=status")
        self._origin.count_answer("load")
        return response

    async def _stale_response(self, failure: str) -> Any:
        """Return the stored response if it may hide a failure. It is looked up again, since a write may have come."""
        if self._old is None or not self._takes_stale or not self._old.hides_failure:
            return None
        found = None
        with ignoring(Error):
            found = await self._store.find(
                await self._store.entry_key(self._resource.generation_key, self._name.digest)
            )
        if found is None or not found.entry.hides_failure:
            return None
        await self._call.close()
        self._origin.count_own_answer()
        self._origin.note_hidden_failure(self._name.key, found.entry.lifetime.age_s, failure)
        return stored_response(self._call, found.entry, b"fwd=stale; detail=stale-if-error")


def _class_of_failure(fetch: Fetch) -> type[BaseException]:
    error = fetch.refusal or fetch.error
    if error is not None:
        return type(error)
    assert fetch.reply is not None
    return TooManyRequests if fetch.reply.status == 429 else ServerError

"""Fetches the response of a read, and makes an entry of it if it may be stored."""

from __future__ import annotations

import time

from ..._adapters.http.headers import CONDITIONS, Headers, value_of
from .._keys import unshared_origins
from .._model import cache_rules, signing_keys
from .._model.bodies import Progress
from .._model.cache_rules import Lifetime, Reply, Unstored
from .._model.cache_status import CacheStatus
from .._model.calls import Call
from .._model.entries import UNSHARED, Arrival, Entry, entry_of
from .._sending.answers import Answer, stored_answer
from .._sending.fetch import Fetch
from .._sending.throttling import Limits
from . import inflated_bodies
from .resources import Resource
from .store import Name


class ReadFetch(Fetch):
    """A fetch whose response others may get. After `make_entry`, it has an `entry`, unless the old one stays."""

    entry: Entry | None = None
    is_unconfirmed = False  # a 304 with other validators has come, which answers no caller
    _unstored: Unstored | None = None
    _revalidated: Reply | None = None  # the stored reply, if the upstream has confirmed it
    _has_stale = False  # an earlier response could hide a failure
    _is_wanted = False  # the head of the response makes it worth storing
    _kept_s = 0.0  # for how long the old entry was stored
    _is_declared = False  # the option `failed` has returned true for the response

    def __init__(self, call: Call, limits: Limits, resource: Resource, name: Name) -> None:
        super().__init__(call, limits)
        call.may_be_stored = True
        self._resource = resource
        self._name = name
        self._terms = resource.terms
        self._has_own_conditions = not CONDITIONS.isdisjoint(dict(call.headers))
        self._has_authorization = bool(value_of(name.headers, b"authorization"))

    async def make_entry(self, old: Entry | None, on_progress: Progress | None, *, is_conditional: bool = True) -> None:
        """Fetch, with the validators of the old entry unless the request has its own, and judge the response."""
        origin = self._resource.origin
        conditions: Headers = []
        self._has_stale = old is not None and old.hides_failure
        if old is not None:  # the new entry must serve the other clients that the old one has served
            self._kept_s = old.kept_s
            if old.other_terms and (on_progress is not None or old.reply.status):  # else it replaces nothing
                self._terms = old.other_terms
        may_add_conditions = not self._has_own_conditions and self.call.method != "POST"  # that would get a 412
        if old is not None and old.reply.status and is_conditional and may_add_conditions:
            conditions = cache_rules.conditions_for(old.reply)
        with origin.sending(self, is_traced=True):
            await self.run(conditions, on_progress)
            verdict = self._resource.options.failed is not None and self._ask_failed()
            if verdict:
                self._is_declared = self.has_failed = True
        if self.reply is None or self.has_failed:
            self._unstored = Unstored.STATUS if self.error is None else Unstored.INCOMPLETE
            if self._is_declared:
                self._unstored = Unstored.FAILED
            return
        if verdict is None:
            self._unstored = Unstored.FAILED
            self.entry = UNSHARED if self.reply.status >= 400 else None  # a 403 still ends the stale response
            origin.hints.note_unstored(self._unstored, self._resource.options.patterns)
            return
        if old is not None and conditions and self.reply.status == 304:
            self._revalidated = cache_rules.revalidated(old.reply, self.reply)
            if self._revalidated is None:
                self.is_unconfirmed = True
                return
            headers = cache_rules.lowered(self._revalidated.headers)
            self._unstored = self._why_unstored_head(old.reply.status, headers)
            self._judge(self._revalidated, headers, cache_rules.stated_length(headers))
        else:
            self._judge(self.reply, self.headers, self.length)
        if self._unstored is not None:
            origin.hints.note_unstored(self._unstored, self._resource.options.patterns)
            return
        origin.hints.note_stored()
        if old is None:
            origin.hints.note_new_key(self.call.url, self._name.headers)

    def _ask_failed(self) -> bool | None:
        """Return whether the option `failed` takes the response for a failure, or None if its function has raised."""
        failed = self._resource.options.failed
        if failed is None or self.reply is None or self.has_failed or not self.is_whole or self.reply.status == 304:
            return False
        return failed.ask(self.view(), None)

    @property
    def is_confirmed(self) -> bool:
        """Whether a 304 has let the old response live on."""
        return self._revalidated is not None and self._unstored is None

    def failure_name(self) -> str:
        return "a declared failure" if self._is_declared else super().failure_name()

    def _needs_content(self, status: int) -> bool:
        is_judged = status == 304 or self._has_stale or self._resource.options.failed is not None
        self._unstored = self._why_unstored_head(status, self.headers)
        if self._unstored is None:
            self._is_wanted = cache_rules.has_validator(self.headers) or any(self._lifetime_of(status, self.headers))
        return self._is_wanted or is_judged or self.has_failed or super()._needs_content(status)

    def _read_ahead_max(self, status: int) -> int | None:
        options = self._resource.options
        is_judged = self.has_failed or (self._has_stale and options.failed is not None)
        if (is_judged or self._is_wanted) and self._is_short(options.max_body):
            return options.max_body
        return super()._read_ahead_max(status)

    def _lifetime_of(self, status: int, headers: Headers) -> Lifetime:
        assert self.sent_at is not None
        return cache_rules.lifetime_of(status, headers, self._terms, sent_at=self.sent_at, now=time.time())

    def _judge(self, reply: Reply, headers: Headers, length: int | None) -> None:
        """Make the entry of a response whose head has been judged already. `length` is the length that it states."""
        self.entry = UNSHARED
        if self._unstored is not None:
            return
        has_signing_keys = False
        if self._is_wanted or self.is_whole:  # otherwise it has no lifetime, and its body is unread
            self._unstored = self._why_unstored_body(reply, length)
            if self._unstored is None and not self._is_as_keyed():
                self._unstored = Unstored.CHANGED_REQUEST
            if self._unstored is not None:
                return
            assert self.sent_at is not None
            has_signing_keys = signing_keys.are_in(reply.body, headers)
            stated_age = value_of(headers, b"age")
            arrival = Arrival(self.sent_at, time.time(), stated_age, self._has_authorization, has_signing_keys)
            self.entry = entry_of(reply, headers, self._terms, arrival)._replace(kept_s=self._kept_s)
        if has_signing_keys:
            self._unstored = Unstored.SIGNING_KEYS
        elif not self.entry.is_shareable:
            has_lifetime = self._lifetime_of(reply.status, headers).fresh_s
            self._unstored = Unstored.EXPIRED if has_lifetime else Unstored.NO_LIFETIME

    def _why_unstored_head(self, status: int, headers: Headers) -> Unstored | None:
        resource = self._resource
        why = cache_rules.why_unstored(status, headers, self._terms, has_authorization=self._has_authorization)
        if why is None and self._has_own_conditions and not cache_rules.has_validator(headers):
            return Unstored.CONDITIONAL
        return why or cache_rules.why_personal(headers, resource.options.ignored)

    def _why_unstored_body(self, reply: Reply, length: int | None) -> Unstored | None:
        if not cache_rules.has_body(self.call.method, reply.status):
            length = None
        if max(len(reply.body), self.call.incoming.bytes_ahead, length or 0) > self._resource.options.max_body:
            return Unstored.TOO_LARGE
        if not self.is_whole:
            return Unstored.STREAM
        if length is not None and length != len(reply.body):
            return Unstored.INCOMPLETE
        return None

    def _is_as_keyed(self) -> bool:
        """Return whether the upstream has got the request that the key describes."""
        resource = self._resource
        if (added := self.call.added_headers()) and resource.keys.keyed_headers(added):
            unshared_origins.note_added_headers(resource.origin_name)
        return self.call.is_as_keyed() and not unshared_origins.why(resource.origin_name, resource.options)

    def fits_key(self) -> bool:
        """Return whether the outcome of this fetch is that of any request with its key."""
        return self._is_as_keyed() and not cache_rules.varies_beyond_key(self.headers, self._resource.options.ignored)

    def answer_as(self, forward: str) -> Answer:
        """Return the caller's response. Its `Cache-Status` says why it was fetched, and why it was not stored."""
        detail = "" if self._unstored is None else self._unstored.value
        reply = self._revalidated
        entry = self.entry
        if reply is None or entry is None:
            return self.answer(CacheStatus(forward=forward, is_stored=not detail, detail=detail))
        given = reply.headers
        reply = entry.reply if entry.reply.status else cache_rules.for_others(reply)
        reply = inflated_bodies.for_caller(reply, self.call, self._resource)
        if value_of(self.headers, b"set-cookie"):
            cookies = [header for header in given if header[0].lower() == b"set-cookie"]
            reply = reply._replace(headers=reply.headers + cookies)
        status = CacheStatus(forward=forward, forward_status=304, is_stored=not detail, detail=detail)
        return stored_answer(self.call, reply, *entry.lifetime[:2], status)

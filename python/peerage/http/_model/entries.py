"""A response as the fleet stores it. docs/dev/HTTP.md describes the format, which binding/http_hits.c reads too."""

from __future__ import annotations

import os
from typing import Any, NamedTuple

from ..._adapters.http.headers import Headers
from ..._native import Hit, entry_age
from ..._node.writes import new_tuple
from . import cache_rules
from .cache_rules import Lifetime, PathTerms, Reply

FORMAT = 2
ITEM_COUNT = 13
KEPT_S = 3600  # how long an expired response is kept for its validator, and so is the note that a key shares nothing
STORED_S_MAX = 30 * 86400
SLACK_S = 1.0  # an entry is not stored again to gain less than this


class Arrival(NamedTuple):
    """What a lifetime depends on besides the options and the stored headers, so that other options can judge it."""

    sent_at: float  # this time and the next come from `time.time`
    arrived_at: float
    stated_age: bytes  # the header `Age`
    has_authorization: bool
    has_signing_keys: bool


class Entry(NamedTuple):
    """What is stored for a key. `token` is random, and tells this entry from its successors. It ends the stored
    value, where the engine looks for it (native/core/cache/conditional.h).

    An entry that is not shareable tells the callers of its key to fetch for themselves, without waiting for each
    other. It may still have a reply, for its validator or for failures."""

    token: bytes
    reply: Reply
    lifetime: Lifetime
    basis: tuple[Any, ...] = ()  # the PathTerms that have given the lifetime, the age on arrival, and the Arrival
    goes_early: bool = False  # it was stored under other options, so the store would drop it while it is still of use
    kept_s: float = 0.0  # the least time from its arrival for which it is stored, since other options may need it
    other_terms: PathTerms | None = None  # those under which it was stored, if only they let it hide a failure

    @property
    def is_fresh(self) -> bool:
        return self.lifetime.age_s < self.lifetime.fresh_s

    @property
    def is_servable(self) -> bool:
        """Whether the response is fresh, or may be served while somebody revalidates it."""
        return self.lifetime.age_s < self.lifetime.loading_s

    @property
    def hides_failure(self) -> bool:
        return self.lifetime.age_s < self.lifetime.failing_s

    @property
    def is_shareable(self) -> bool:
        """Whether the response was servable when it arrived. Its successor is then worth waiting for."""
        return self.lifetime.loading_s > 0

    def stored_s(self) -> float:
        """Return for how many seconds the store keeps this entry."""
        age_s, fresh_s, loading_s, failing_s = self.lifetime
        stored_s = max(loading_s, failing_s) - age_s
        if not self.is_shareable or cache_rules.conditions_for(self.reply):
            stored_s = max(stored_s, max(fresh_s - age_s, 0) + KEPT_S)
        if self.basis:
            stored_s = max(stored_s, self.kept_s - (age_s - self.basis[1]))
        return min(stored_s, STORED_S_MAX)

    def replaces(self, earlier: Entry | None) -> bool:
        """Return whether storing this entry would change anything. Two entries without a lifetime are often equal."""
        if earlier is None or earlier.lifetime.failing_s or (self.lifetime.failing_s and not earlier.other_terms):
            return True
        return cache_rules.conditions_for(self.reply) != cache_rules.conditions_for(earlier.reply)

    def pack(self, stored_s: float) -> tuple[Any, ...]:
        """Return the entry as the value that the store keeps for `stored_s` seconds."""
        status, reason, version, headers, body = self.reply
        return FORMAT, status, reason, version, tuple(headers), body, *self.lifetime, stored_s, self.basis, self.token


UNSHARED = Entry(b"", Reply(0, b"", b"", []), Lifetime())


def entry_of(reply: Reply, headers: Headers, terms: PathTerms, arrival: Arrival) -> Entry:
    """Return the entry for a response that may be stored. If it has expired already, it keeps what is still of use.

    `headers` are those of the reply, in lower case."""
    lifetime = cache_rules.lifetime_of(reply.status, headers, terms, sent_at=arrival.sent_at, now=arrival.arrived_at)
    if lifetime.age_s >= lifetime.loading_s or arrival.has_signing_keys:
        lifetime = Lifetime(lifetime.age_s, failing_s=lifetime.failing_s)
        if lifetime.age_s >= lifetime.failing_s:
            if not cache_rules.conditions_for(reply):
                return UNSHARED
            lifetime = Lifetime()
    basis = tuple(terms), lifetime.age_s, tuple(arrival)
    return new_tuple(Entry, (os.urandom(8), cache_rules.for_others(reply), lifetime, basis, False, 0.0, None))


def unpack(hit: Hit, terms: PathTerms) -> Entry:
    """Return the entry in a value, with its present age and the lifetime that these terms give it.

    A value of an unknown format gives `UNSHARED`, so a miss."""
    packed = hit.value
    if type(packed) is not tuple or len(packed) != ITEM_COUNT or packed[0] != FORMAT:
        return UNSHARED
    _, status, reason, version, headers, body, age_s, fresh_s, loading_s, failing_s, stored_s, basis, token = packed
    reply = new_tuple(Reply, (status, reason, version, list(headers), body))
    lifetime = new_tuple(Lifetime, (entry_age(hit), fresh_s, loading_s, failing_s))
    kept_s = stored_s + age_s - basis[1] if basis else 0.0
    entry: Entry = new_tuple(Entry, (token, reply, lifetime, basis, False, kept_s, None))
    if not basis or basis[0] == terms:
        return entry
    entry = judged_again(entry, terms, (hit.ttl_ms or 0) / 1000)
    other_terms = PathTerms(*basis[0]) if failing_s and not entry.lifetime.failing_s else None
    return entry._replace(kept_s=kept_s, other_terms=other_terms)


def fresh_reply(hit: Hit) -> tuple[Reply, float]:
    """Return the reply in an entry that `find_response` has found fresh, and the age up to which it stays fresh."""
    packed = hit.value
    return new_tuple(Reply, packed[1:6]), packed[7]


def judged_again(stored: Entry, terms: PathTerms, left_s: float) -> Entry:
    """Return an entry as it would be if it had arrived under these terms. The store keeps it for `left_s`."""
    _, first_age_s, fields = stored.basis
    arrival = Arrival(*fields)
    reply = stored.reply
    headers = cache_rules.lowered(reply.headers)
    if arrival.stated_age:
        headers.append((b"age", arrival.stated_age))
    if cache_rules.why_unstored(reply.status, headers, terms, has_authorization=arrival.has_authorization):
        return UNSHARED._replace(token=stored.token)
    entry = entry_of(reply, headers, terms, arrival)
    lifetime = entry.lifetime._replace(age_s=entry.lifetime.age_s + stored.lifetime.age_s - first_age_s)
    useful_s = min(max(lifetime.loading_s, lifetime.failing_s), STORED_S_MAX) - lifetime.age_s
    return entry._replace(token=stored.token, lifetime=lifetime, goes_early=useful_s > left_s + SLACK_S)

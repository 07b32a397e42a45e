"""Says why an origin of a shielded HTTP client misses, and what would help.

An origin is counted as a view is (http/_caching/origin_counts.py). But it has no decorator and no arguments,
and its upstream decides most of what is stored. So its verdict has sentences of its own.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from typing import TYPE_CHECKING

from . import cures, refusals, traffic
from .failures import PRESENT_S, RECENT_S
from .traffic import DETAIL

if TYPE_CHECKING:
    from .rows import RecentFailure, WorkerRow

TOO_MANY_REQUESTS = "HTTP 429"
_AS_LIMIT = " (a rate limit)"

# These reasons are not values of `detail` in `Cache-Status`.
FAILURE = "failure"
MISS = "miss"
STALE = "outdated"
CACHE_CONTROL = "cache-control"
UPLOAD = "upload"

DOUBTS_MIN = 20  # advice is given once this many POSTs were not cached although a pattern may have meant them

# Why a response is not stored, by the `detail` of its `Cache-Status`. Each text continues the words "Most responses".
UNSTORED = {
    "status": "have a status that is not stored, such as 401 or 403. Check the requests and their credentials.",
    "no-store": "have `Cache-Control: no-store`. If they may be stored anyway, pass `ttl=` and `force=True`.",
    "private": "are `private`, and their requests have no `Authorization`. If they may be stored anyway, name their "
    "paths in `ttl=` and pass `force=True`.",
    "set-cookie": "set a cookie. If that cookie names no user and changes no response, put it into `ignore_cookies=`.",
    "vary": "vary on `*` or on an ignored header. If that header is in `ignore_headers=`, take it out.",
    "no-lifetime": "state no lifetime. Give the paths that may be cached one in `ttl=`.",
    "expired": "are older than their lifetime when they arrive. Check this host's clock, or give their paths a `ttl=`.",
    "signing-keys": "are sets of signing keys, which are kept only to hide failures. Let the client cache them itself.",
    "too-large": "are larger than `max_body`. Raise it if `PEER_CACHE_BYTES` has room for them.",
    "stream": "are event streams, or take longer than a second while their caller may be streaming.",
    "incomplete": "end before their stated length. Check the upstream, and any proxy before it.",
    "changed-request": "answer a request that was changed after its key was made. Set all headers on the client.",
    "conditional": "answer a caller's own `If-Modified-Since` or `If-None-Match`, and have no validator.",
    "failed": "make the function of `failed=` raise. Let it handle them, also those without JSON.",
    FAILURE: "are failures, which are never stored.",
}

# Why the cache may not answer a request. Each text continues the words "Most requests".
_WITH_HEADER = "have the header `{}`, which only the upstream can answer."
UNCACHED = {
    "method": "count as writes. If a POST only reads, name it in `ttl=`, with its method and its whole path.",
    CACHE_CONTROL: "have a `Cache-Control` header that rules stored responses out, such as `no-cache`. If the client "
    "sends it without need, put that header into `ignore_headers=`.",
    UPLOAD: "stream their body, so that no key can be made of it. Pass the body as bytes.",
    "ttl": "have a `ttl` of 0, or a query that may write.",
    "bypass": "are made inside `peerage.bypass()`.",
    "unavailable": "find the cache unavailable or too slow. Run `peerage doctor`.",
    "transport": "go through a transport that may add credentials. If it adds none, pass `identity=` to `shield`.",
    "login": "use a connection that NTLM or Negotiate has authenticated. For one user, pass `identity=` to `shield`.",
    "conditional": "have an `If-Modified-Since` or `If-None-Match` of their caller's own.",
    "changed-request": "get a header after their key was made. Set all headers on the client.",
    "range": "ask for a range that is not cached, or are HEADs beside such ranges. A range needs a `ttl`, and "
    "`If-Match` with one strong ETag.",
    **{each.lower(): _WITH_HEADER.format(each) for each in ("If-Range", "If-Match", "If-Unmodified-Since", "Upgrade")},
}

# The other causes of misses. Each text continues the words "Most fetches".
_CAUSES = {
    "new": "are for new requests, or follow a write to their path. Check the URLs for a time or a random id, and put "
    "headers that change no response into `ignore_headers=`. A cache that is still filling looks the same.",
    "expired": "follow an expiry. If responses may be older, give their paths a longer `ttl=`.",
    "evicted": f"follow an eviction, because memory is full. {cures.MORE_MEMORY}",
    "invalidated": "follow an invalidation of the cache. Clear it less often.",
}


def name_of_limit(status: str) -> str:
    """Return the name of a rate-limit failure, given the name of its status, such as "HTTP 403"."""
    return status if status == TOO_MANY_REQUESTS else status + _AS_LIMIT


def is_limit(failure: RecentFailure | None) -> bool:
    """Return whether this failure is a rate limit of the upstream."""
    return failure is not None and is_name_of_limit(failure["exception"])


def is_name_of_limit(name: str) -> bool:
    return name.endswith((TOO_MANY_REQUESTS, _AS_LIMIT))


def only_reads(row: WorkerRow) -> WorkerRow:
    """Return an origin's row without the requests that have bypassed the cache. A function's row is unchanged."""
    reads = row.copy()
    reads["requests"] = max(row["requests"] - sum(count_uncached(row).values()), 0)
    for worker in row["traffic"]:
        runs, failed, seconds = worker["passed"]
        reads["runs"] = max(reads["runs"] - runs, 0)
        reads["computed"] = max(reads["computed"] - runs, 0)
        reads["failed"] = max(reads["failed"] - failed - worker["broken"], 0)
        reads["seconds"] = max(reads["seconds"] - seconds, 0.0)
    return reads


def count_unstored(row: WorkerRow) -> dict[str, int]:
    """Return the number of an origin's fetches that were not stored for each reason, the commonest reason first."""
    if row["kind"] != "origin":
        return {}
    counts = {note.removeprefix(DETAIL): count for note, count in row["reasons"].items() if note.startswith(DETAIL)}
    counts[FAILURE] = only_reads(row)["failed"]
    return traffic.commonest_first(counts)


def count_uncached(row: WorkerRow) -> dict[str, int]:
    """Return the number of an origin's requests that the cache was not allowed to answer, for each reason."""
    reasons = traffic.count_by(row["traffic"], "reason")
    return {reason: count for reason, count in reasons.items() if reason in UNCACHED}


def without_ended(counts: Mapping[str, int], total: WorkerRow) -> dict[str, int]:
    """Return the counts without the reasons that have not occurred within RECENT_S."""
    return {reason: n for reason, n in counts.items() if traffic.reason_ago_s(total["traffic"], reason) <= RECENT_S}


def without_models(uncached: dict[str, int], total: WorkerRow) -> dict[str, int]:
    """Return the counts without the POSTs to models, which few applications want to cache."""
    kinds = [each for each in total["traffic"] if not each["is_stream"] and each["kind"] not in ("GET", "HEAD")]
    if "method" not in uncached or not any(each["is_model"] for each in kinds):
        return uncached
    writes = sum(sum(traffic.fates_of(each).values()) for each in kinds if not each["is_model"])
    return traffic.commonest_first(uncached | {"method": min(uncached["method"], writes)})


def explain_patterns(total: WorkerRow) -> str:
    """Return why the patterns in `ttl` have cached no POST in any worker, or ""."""
    doubts = [doubt for each in total["traffic"] for doubt in each["doubts"]]
    working = {digest for digest, _, sentence in doubts if not sentence}
    posts: Counter[str] = Counter()
    for digest, count, sentence in doubts:
        posts[sentence] += 0 if digest in working else count
    return " ".join(f"{sentence}." for sentence, count in sorted(posts.items()) if count >= DOUBTS_MIN)


def explain_uncached(uncached: Mapping[str, int], total: WorkerRow) -> str:
    """Return the sentences on the commonest reason why requests bypass the cache."""
    reason, count = next(iter(uncached.items()))
    most = "Most" if 2 * count > total["requests"] else "Many"
    return f"{most} requests {UNCACHED[reason]}{_age_of(reason, total)}"


def _age_of(reason: str, total: WorkerRow) -> str:
    ago_s = traffic.reason_ago_s(total["traffic"], reason)
    return f" The last of them was {ago_s:.0f} s ago." if ago_s > PRESENT_S else ""


def explain_unstored(unstored: Mapping[str, int], total: WorkerRow) -> str:
    """Return the sentences on the commonest reason for not storing."""
    reason, count = next(iter(unstored.items()))
    most = "Most" if 2 * count > total["runs"] else "Many"
    text = f"{most} responses {UNSTORED.get(reason, f'are not stored: {reason}.')}"  # a newer release may have others
    if reason == FAILURE:
        text += f" {failure_advice(total['failure'])}."
    return text + _age_of(reason, total)


def explain_refusals(total: WorkerRow) -> str:
    """Return the sentences for an origin whose throttle refuses most requests, or ""."""
    refused = traffic.count_by(total["traffic"], "outcome").get(traffic.REFUSED, 0)
    ago_s = total["failure"]["refused_ago_seconds"] if total["failure"] else None
    if ago_s is None or ago_s > PRESENT_S or 2 * refused <= total["requests"]:
        return ""
    return f"Most requests {refusals.ADVICE}"


def explain_cause(cause: str, total: WorkerRow) -> str:
    """Return the sentences for a cause of misses, or "" if only the reasons in UNSTORED could explain it."""
    if cause not in _CAUSES:
        return ""
    most = "Most" if 2 * total["misses"][cause] > sum(total["misses"].values()) else "Many"
    return f"{most} fetches {_CAUSES[cause]}"


def failure_advice(failure: RecentFailure | None) -> str:
    """Return what to do about an origin that fails."""
    if is_limit(failure):
        return "The upstream asks for fewer requests: give the client a throttle, or lower that throttle's rate"
    if failure and failure["exception"] in ("HTTP 401", "HTTP 402", "HTTP 403", "HTTP 407"):
        return "Check the credentials of these requests, and their account"
    return "Check that upstream, and the network to it"

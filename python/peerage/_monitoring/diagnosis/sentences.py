"""Puts a verdict into plain words: what was observed, and what would help."""

from __future__ import annotations

import math

from ..._node.usage import CURE
from . import cures, lock_misses, queries, refusals, table_advice
from .rows import Sampled, WorkerRow, table_of

WORTHWHILE = 0.1  # the share of the misses that a longer ttl must save to be proposed
COLD = "A cache that is still filling looks the same until its keys repeat."

# The reasons why a result is not shared, by their names in `Usage.note`. Each text continues the words "Most runs".
UNSHARED = {
    "held": "make a result that others must not get: inside a transaction that has written, or from an outdated "
    f"argument. Such a result is withheld. {cures.AFTER_COMMIT}",
    **lock_misses.REASONS,
}


def explain(cause: str, total: WorkerRow, sampled: Sampled | None) -> str:
    """Return the sentences for a cause. `total` and `sampled` are those of the whole fleet."""
    if cause == "new":
        return f"{_of_new_keys(total, sampled)} {COLD}"
    if 2 * total["misses"][cause] > sum(total["misses"].values()):
        most = "Most"
    else:
        most = "Many"
    misses = f"{most} {'misses' if total['kind'] == 'cache' else 'runs'}"
    if cause == "expired":
        return f"{misses} follow an expiry. {_of_longer_ttl(total)}"
    if cause == "evicted":
        cure = cures.BOUND_RUNS if 2 * total["reasons"].get("long_lists", 0) > total["computed"] else cures.MORE_MEMORY
        return f"{misses} follow an eviction, because memory is full. {cure}"
    if cause in ("invalidated", "not_shared") and (advice := table_advice.of_own_writes(total, cause)):
        return f"{misses} {advice}"
    if cause == "invalidated":
        return f"{misses} {_of_invalidations(total)}"
    if cause == "code_changed":
        return f"{misses} replace a result of other code. That ends after a deploy. {cures.SAME_CODE}"
    return f"{misses} {_of_unshared(total) if cause == 'not_shared' else _of_unstored(total)}"


def of_absorbed(total: WorkerRow, *, is_cold: bool) -> str:
    """Return the sentences for a function that a cached caller calls. `is_cold` means that few keys have recurred."""
    return (
        f"It {'seldom' if total['hits'] else 'never'} hits, because it is called by `{total['caller']}`, whose own "
        f"cache answers the repeated calls. {cures.REMOVE_INNER}{f' {COLD}' if is_cold else ''}"
    )


def _of_new_keys(total: WorkerRow, sampled: Sampled | None) -> str:
    if total["kind"] == "cache":
        return f"Nearly all misses so far were for keys that have never had a value. {cures.STEADY_KEYS}"
    if total["kind"] == "view":
        return f"Nearly all runs so far were for new pages. {cures.IGNORE_QUERY}"
    if sampled is None or not sampled["changing"]:
        if sampled:
            return f"Nearly all runs so far were for new keys, although each argument repeats. {cures.CHECK_VARY}"
        return f"Nearly all runs so far were for new keys. {cures.CHECK_ARGUMENTS}"
    *first, last = (f"`{name}`" for name in sampled["changing"])
    if first:
        named = f"arguments {', '.join(first)} and {last} have"
    else:
        named = f"argument {last} has"
    subject = "one" if first else "it"
    is_unique = set(sampled["changing"]) <= set(sampled["unique"])
    if is_unique and not total["hits"]:
        observed = "not repeated"
    else:
        observed = "kept changing"
    observation = f"The {named} {observed} in {sampled['runs']:,} runs."
    if not set(sampled["changing"]).isdisjoint(sampled["objects"]):  # ignoring it would mix up different objects
        if total["tables"]:  # a row with `__cache_key__` would add a dependency on its busy table
            cure = f"{cures.PASS_PARTS}. If it is a row, {cures.PASS_ID}."
        else:
            cure = f"{cures.PASS_PARTS}, or {cures.OWN_KEY}. {cures.WRAPPER}"
        return f"{observation} If {subject} holds a part that does not change the result, such as a timestamp, {cure}"
    return f"{observation} If {subject} {cures.ROUND}{'' if is_unique else ' more coarsely'}. {cures.IGNORE}"


def _of_invalidations(total: WorkerRow) -> str:
    """Name the inner function or table behind most invalidations, if those explain the misses, and give the fix."""
    counts = total["outdated_by"]
    if not counts or 2 * sum(counts.values()) < total["misses"]["invalidated"]:
        return f"follow an invalidation. {cures.NARROW_TAGS}"
    if (table := table_of(source := max(counts, key=counts.__getitem__))) is None:
        return f"follow an invalidation, most often of `{source}`, which it uses. {cures.NARROW_TAGS}"
    if table:
        return table_advice.of_busy_table(total, table, queries.blame(total))
    return table_advice.OF_ALL_TABLES


def _of_longer_ttl(total: WorkerRow) -> str:
    """Estimate what twice the ttl would save, from how many keys returned within one ttl after their expiry.

    If a key is requested at random times, x times per ttl, that share is 1 - exp(-x). The function then runs once in x
    + 1 requests, and with twice the ttl once in 2x + 1."""
    expired = total["misses"]["expired"]
    returned = min(total["just_expired"] / expired, 0.999999)
    per_ttl = -math.log1p(-returned)
    saved = per_ttl / (2 * per_ttl + 1) * expired / sum(total["misses"].values())
    ttl = "lifetime" if total["kind"] == "view" else "ttl"
    if saved < WORTHWHILE:
        return cures.MUCH_LONGER_TTL.format(ttl)
    return f"{cures.TWICE_THE_TTL.format(ttl)} {saved:.0%} of them."


def _of_unshared(total: WorkerRow) -> str:
    counts = total["reasons"] | {"held": total["held"]}
    counts["held"] -= counts.get("unflushed", 0)  # those results are withheld too, but have a fix of their own
    reason = max(UNSHARED, key=lambda name: counts.get(name, 0))
    if 2 * counts.get(reason, 0) >= total["misses"]["not_shared"]:
        return UNSHARED[reason]
    if total["kind"] == "view":
        logged = {name.removeprefix(CURE): count for name, count in counts.items() if name.startswith(CURE)}
        if logged and 2 * sum(logged.values()) >= total["misses"]["not_shared"]:
            return f"make a page that can't be shared, and the log says why. {max(logged, key=logged.__getitem__)}."
        return f"make a response that can't be shared, such as a personal page or an error. {cures.CACHE_DATA}"
    return f"make a result that can't be shared. The log names the reason: {cures.PLAIN_VALUES}"


def _of_unstored(total: WorkerRow) -> str:
    if 2 * total["failed"] >= total["runs"] > 0:
        if refusals.have_followed(total.get("failure")):
            return refusals.ADVICE
        return f"raise an exception, which is no result. {cures.REMEMBER_ERROR} {cures.EXPECT_ANSWERS}"
    return (
        "store nothing: the result is too big for `PEER_CACHE_BYTES` or has `ttl=0`, or the run is cancelled or "
        f"raises an expected exception. {cures.STORE_LESS}"
    )

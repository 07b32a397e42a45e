"""Finds the stored result of a call for `function.peek`, without running the function or waiting for a run."""

from __future__ import annotations

from ..._keys.call_keys import Call
from ..._native import NO_WAIT, SKIP_LOADS, STALE, Hit, LoadTimeout, UnreachableError
from ..dependent import runs
from ..loading.callers import Caller
from ..terms import Request, Terms


async def find_stored(caller: Caller, terms: Terms, call: Call) -> Hit | None:
    """Return the result of a call, fresh or stale, or None."""
    outer = runs.enclosing()
    if outer is not None and outer.terms is terms:  # a result that depended on its predecessor would expire with it
        outer = None

    async def ask(flags: int) -> Hit | None:
        request = Request.of(terms, flags | NO_WAIT | SKIP_LOADS, call.key, call.channel)
        try:
            answer = await caller.ask(terms, request, [], outer=outer)
        except (LoadTimeout, UnreachableError):
            return None
        return answer if type(answer) is Hit else None

    hit = await ask(STALE)
    if hit is not None and hit.stale and hit.tier == "local":  # the owner may have a newer result than this copy
        hit = await ask(0) or hit
    if hit is None and outer is not None:
        outer.note_failure(caller.node.native, terms, (call.key, call.channel), call.tags)
    return hit

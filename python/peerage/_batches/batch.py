"""Loads the ids of one call of a `cached_many` function that this process lacks.

Each id has a load of its own, with the usual rules for cancellation, errors and `load_timeout`. A batch only decides
the order:

1. Claim each id. The answer is its value, its load, or that another caller has the load.
2. Run the function once, with the ids whose loads it holds.
3. Only then wait for the others. If their loads pass to this caller meanwhile, go to 2.

If they pass because a run is late, the batch takes all its other ids too, however many they are.

So two batches never wait for each other, unless one is called within the run of another.

An entry is `(value,)`, or `()` for an id that the function has left out.
"""

from __future__ import annotations

import contextvars
import math
import time
from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from .. import _load_ends as load_ends
from .. import checks, errors, loads
from .._changes import CHANGES_AT_ONCE, Place
from .._config.environment import warn_once
from .._loading.callers import Caller
from .._loading.single import error_of, warn_of_loop
from .._native import (
    HAS_RESULT,
    HELD,
    HERE,
    LOADING,
    LOADS,
    MISS,
    PASS,
    SKIP_LOADS,
    STALE,
    ClosedError,
    Failed,
    Hit,
    Load,
    LoadTimeout,
    Manifest,
)
from ..greenlets import restore
from ..loops import in_loop
from ..terms import Item, Loaded, Request, Terms

RUN_IDS_MAX = 10_000        # an owner remembers a bounded number of permits
WAITED_IDS_MAX = 1024       # their owners say four times a second that each load goes on
NESTED_WAIT_S = 1.0
LOAD_TIMEOUT_S = 10.0       # the engine's default

CLAIM = LOADS | SKIP_LOADS
Entry = tuple[Any, ...]

# The terms of the functions whose runs have led to this call.
_running: contextvars.ContextVar[tuple[Terms, ...]] = contextvars.ContextVar("peerage.batches", default=())


class Partial(Protocol):
    """The function with its other arguments."""

    @property
    def has_tags(self) -> bool: ...
    def work(self, ids: list[Any]) -> loads.Work: ...
    def tags(self, one: Any) -> Sequence[str]: ...


class Batch:
    """`load` fills `entries`, by id. `places` has the key and channel of each id that may be cached."""

    def __init__(self, caller: Caller, terms: Terms, call: Partial, places: dict[Any, Place]) -> None:
        self._caller, self._node, self._terms, self._call, self._places = caller, caller.node, terms, call, places
        self.entries: dict[Any, Entry] = {}
        self.hits: dict[Any, Hit] = {}
        self._held: dict[Any, int] = {}     # the load of each id
        self._unshared: set[Any] = set()    # ids to run for this caller alone
        self._time_left_s = terms.timeout_ms / 1000 or math.inf
        self._patience_s = self._initial_patience_s()
        self._waited_s = 0.0
        self._claim = CLAIM                 # the flags of step 1
        self._claims: list[Any] = []        # answers whose loads are not yet in `_held`
        self._draft = loads.draft_for(caller.node.native, terms)      # of the next run
        self._private: set[Any] = set()     # ids to run for the caller's transactions alone
        self._was_held: set[Any] = set()    # ids whose results a transaction of another caller has kept

    def _initial_patience_s(self) -> float:
        """How long it waits for others before it runs their ids too. They may need the loads or the loop that it
        blocks."""
        if not self._caller.is_async and in_loop():
            warn_of_loop(self._call.work([]).function)
            return 0.0
        outer = _running.get()
        return 0.0 if self._terms in outer else NESTED_WAIT_S if outer else math.inf

    async def load(self, ids: list[Any]) -> None:
        self._unshared.update(one for one in ids if one not in self._places)
        pending = [one for one in ids if one in self._places]
        try:
            if self._draft.is_in_transaction:
                pending = await self._recall(pending)
            while pending or self._unshared or self._private:
                pending = pending[RUN_IDS_MAX:] + await self._acquire(pending[:RUN_IDS_MAX])
                if self._held or self._unshared or self._private:
                    with self._draft:
                        await self._run([one for one in ids if one in self._held or one in self._unshared
                                         or one in self._private])
                    self._draft = loads.draft_for(self._node.native, self._terms)
        finally:
            self._lose()

    def _lose(self) -> None:
        taken = set(self._held.values())
        self._caller.lose([one for one in self._claims if type(one) is Load and one.load_id not in taken])
        self._claims.clear()
        while self._held:
            self._node.native.lose(self._held.popitem()[1])

    async def _recall(self, ids: list[Any]) -> list[Any]:
        """Take what the caller's transactions have made. Returns the ids to ask the node for."""
        left, failed = [], {}
        for one in ids:
            place = self._places[one]
            runs_itself, answer = self._draft.runs_itself(place, self._call.tags(one)), self._draft.recall(place)
            if isinstance(answer, Exception):
                failed[one] = answer
            elif not self._take(one, answer):
                self._private.add(one) if runs_itself else left.append(one)
        if failed and not await self._falls_back(list(failed), error := next(iter(failed.values()))):
            raise error
        return left

    # -- asking ----------------------------------------------------------------------------

    async def _acquire(self, ids: list[Any]) -> list[Any]:
        """Get values, or something to run. Returns the ids that others are still loading."""
        loading = await self._ask(ids, self._claim, self._time_left_s)
        if self._patience_s <= 0:
            self._unshared.update(loading)
            return []
        if not loading or self._held or self._unshared or self._private:
            return loading
        left, rest = await self._wait(loading[:WAITED_IDS_MAX]), loading[WAITED_IDS_MAX:]
        if self._held and self._waited_s * 1000 > self._load_timeout_ms() / 2:
            self._claim, left, rest = CLAIM | HAS_RESULT, [], left + rest       # a load for each, beside the late one
        return left + (await self._ask(rest, self._claim, self._time_left_s) if self._held else rest)

    def _load_timeout_ms(self) -> float:
        return self._terms.load_timeout_ms or self._node.settings.get("load_timeout", LOAD_TIMEOUT_S) * 1000

    async def _wait(self, ids: list[Any]) -> list[Any]:
        begun = time.monotonic()
        try:
            return await self._ask(ids, LOADS, min(self._time_left_s, self._patience_s))
        except LoadTimeout:
            if self._time_left_s <= self._patience_s:
                raise
            self._patience_s = 0.0
            return ids
        finally:
            self._waited_s = time.monotonic() - begun
            self._time_left_s -= self._waited_s

    async def _request(self, ids: list[Any], flags: int, timeout_s: float) -> list[Any]:
        timeout_ms = 0 if timeout_s == math.inf else max(round(timeout_s * 1000), 1)
        common = Request.of(self._terms, flags)._replace(timeout_ms=timeout_ms)
        self._claims.clear()
        try:
            if ids:
                await self._caller.ask_batch([self._places[one] for one in ids], common, self._claims)
        except ClosedError:
            return [PASS] * len(ids)
        return self._claims.copy()

    async def _ask(self, ids: list[Any], flags: int, timeout_s: float) -> list[Any]:
        """Ask for these ids, and sort the answers. Returns those that others are loading."""
        loading, unusual, held = [], {}, []
        for one, answer in zip(ids, await self._request(ids, flags, timeout_s), strict=True):
            if type(answer) is Load:
                self._held[one] = answer[0]
            elif answer is LOADING:
                loading.append(one)
            elif answer is PASS:
                self._unshared.add(one)
            elif type(answer) is Failed and answer.encoded == HELD:
                held.append(one)
            elif not self._take(one, answer):
                unusual[one] = answer
        self._claims.clear()
        unreadable = await self._read_unusual(unusual, flags) if unusual else []
        if unreadable and not flags & HERE:
            unreadable = await self._ask(unreadable, CLAIM | HERE, timeout_s)
        self._unshared.update(unreadable)
        return loading + (await self._ask_again(held, timeout_s) if held else [])

    async def _ask_again(self, ids: list[Any], timeout_s: float) -> list[Any]:
        """Two runs of these ids were held. Only a caller whose own result would be shared waits once more."""
        waited_twice = self._was_held.intersection(ids)
        self._was_held.update(ids)
        draft = self._draft
        alone = [one for one in ids if one in waited_twice or (
            draft.is_in_transaction and draft.stops_waiting(self._places[one], self._call.tags(one)))]
        self._private.update(await self._ask(alone, CLAIM, timeout_s))
        for one in alone if draft.is_involved else ():
            if one in self._held:
                draft.release(self._places[one][0], self._held.pop(one))
                self._private.add(one)
        others = set(alone)
        return [one for one in ids if one not in others]

    def _take(self, one: Any, answer: Any) -> bool:
        if type(answer) is not Hit or type(answer[0]) is not tuple:
            return False
        self.entries[one], self.hits[one] = answer[0], answer
        self._terms.usage.answers[answer[1]] += 1
        return True

    async def _take_whole(self, one: Any, answer: Any, flags: int) -> bool:
        if type(answer) is Hit and type(answer[0]) is Manifest:
            answer = await self._caller.read_pieces(self._terms, self._places[one], flags, answer)
        return self._take(one, answer)

    async def _read_unusual(self, answers: dict[Any, Any], flags: int) -> list[Any]:
        """Values in pieces, and others' errors. Returns the ids whose answers are of no use in this process."""
        unreadable = []
        failed: dict[bytes, list[Any]] = {}
        for one, answer in answers.items():
            if type(answer) is Failed:
                failed.setdefault(answer.encoded, []).append(one)
            elif not await self._take_whole(one, answer, flags):
                unreadable.append(one)
        for ids in failed.values():
            if (error := error_of(answers[ids[0]], at_owner=False)) is MISS:
                unreadable += ids
            elif not await self._falls_back(ids, error):
                raise error
        return unreadable

    def _may_be_stale(self, one: Any) -> bool:
        return one in self._places and self._draft.may_fall_back(self._places[one], self._call.tags(one))

    async def _falls_back(self, ids: list[Any], error: Exception) -> bool:
        """The error ends the call, unless each of these ids has a stale result."""
        if self._terms.falls_back(error) and not self._draft.has_lost_write() and all(map(self._may_be_stale, ids)):
            answers = await self._request(ids, STALE | SKIP_LOADS, math.inf)
            taken = [await self._take_whole(one, answer, STALE) for one, answer in zip(ids, answers, strict=True)]
            if all(taken):
                errors.log_hidden(self._terms.function_name, error)
                return True
        return False

    # -- running ---------------------------------------------------------------------------

    async def _run(self, ids: list[Any]) -> None:
        work, outer = self._call.work(ids), _running.get()
        self._unshared.clear()
        for one, load_id in self._held.items() if self._terms.transactions else ():
            self._draft.take(self._places[one][0], load_id)
        token = _running.set((*outer, self._terms))
        try:
            result = await work.acall() if self._caller.is_async else work.call()
        except BaseException as error:
            if not loads.ends_caller(error):
                await self._fail(ids, error)
            if not (isinstance(error, Exception) and await self._falls_back(ids, error)):
                raise
        else:
            await self._finish(entries_of(self._terms, ids, result))
        finally:
            self._private.clear()
            restore(token)

    def _leave_to_transactions(self, kept: set[Place]) -> None:
        self._held = {one: load_id for one, load_id in self._held.items() if self._places[one] not in kept}

    async def _fail(self, ids: list[Any], error: BaseException) -> None:
        native, tags = self._node.native, self._call.tags
        # Nobody knows which id of several an expected exception is about, so it is no answer for other lists.
        is_expected = isinstance(error, self._terms.expected)
        is_ambiguous = is_expected and len(ids) > 1
        if self._draft.is_involved:
            places = {self._places[one]: tags(one) for one in (*self._held, *self._private)}
            self._leave_to_transactions(self._draft.keep({place: [] for place in places}) if is_ambiguous
                                        else self._draft.keep_error(places, error))
        if is_expected:
            outdated = [self._places[one] for one, load_id in self._held.items() if native.has_older(load_id)]
            for at in range(0, len(outdated), CHANGES_AT_ONCE):
                await self._caller.run_blocking(load_ends.withdraw, native, outdated[at : at + CHANGES_AT_ONCE])
        if is_ambiguous:
            self._lose()
        load_ends.fail(native, self._terms, {load_id: tags(one) for one, load_id in self._held.items()}, error)
        self._held.clear()

    async def _finish(self, made: dict[Any, Any]) -> None:
        native, terms = self._node.native, self._terms
        ids = [*self._held, *(self._private if self._draft.remembers else ())]
        items = self._pack(ids, made)
        if self._draft.is_involved:
            by_id = dict(zip(ids, items, strict=True))
            self._leave_to_transactions(self._draft.keep({self._places[one]: [item] for one, item in by_id.items()}))
            items = [by_id[one] for one in self._held]
        if load_ends.needs_pieces(native, items):
            items = await self._caller.run_blocking(load_ends.write_pieces, native, terms, items)
        native.finish_batch(list(self._held.values()), items)
        self._held.clear()
        self.entries.update({one: entry if type(entry) is tuple else entry.value for one, entry in made.items()})
        terms.usage.answers["load"] += len(made)

    def _pack(self, ids: list[Any], made: dict[Any, Any]) -> list[Item]:
        native, terms, tags = self._node.native, self._terms, self._call.tags
        if not self._call.has_tags and (items := terms.plain_items(native, [made[one] for one in ids])) is not None:
            return items
        return [terms.items(native, made[one], tags(one))[0] for one in ids]


def entries_of(terms: Terms, ids: list[Any], result: Any) -> dict[Any, Entry | Loaded[Entry]]:
    """What the function's result says about each of these ids."""
    name = terms.function_name
    if not isinstance(result, Mapping):
        raise TypeError(f"{name} must return a mapping from ids to values, such as a dict, not {checks.kind(result)}")
    made: dict[Any, Entry | Loaded[Entry]] = {}
    for one in ids:
        value = result.get(one, MISS)
        if not isinstance(value, Loaded):
            made[one] = () if value is MISS else (value,)
        elif value.also:
            raise TypeError(f"{name}: cached_many does not support Loaded(also=...)")
        else:
            made[one] = Loaded((value.value,), None, value.ttl, value.stale, value.tags, value.shared)
    if result and not any(made.values()) and type(next(iter(result))) not in set(map(type, ids)):
        warn_once(f"{name} returns ids of another type than it was given, so the given ones are cached as absent")
    return made

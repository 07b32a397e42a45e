"""Loads the results that this process lacks for one call of a `cached_many` function.

Each id has a load of its own, with the rules of `_cache/loading/`. A batch only decides the order:

1. Claim each id. The answer is its value, its load (the right to compute it), or that another caller holds the load.
2. Run the function once, with the ids whose loads this caller holds.
3. Only then wait for the others. If their loads pass to this caller meanwhile, go to 2.

If loads pass to this caller because a run is late, the batch takes all its other ids too, however many there are.

So two batches never wait for each other, unless one is called within the run of another.

An entry is `(value,)`, or `()` for an id that the function has left out.
"""

from __future__ import annotations

import collections
import contextvars
import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Protocol

from ..._base import checks
from ..._base.durations import wait_clock
from ..._base.greenlets import releasing_hub, restore
from ..._base.interruptions import INTERRUPTIONS
from ..._errors import errors
from ..._native import HAS_RESULT, HERE, LOADS, MISS, SKIP_LOADS, STALE, Hit, Load, LoadTimeout, Node
from ..._node.loops import in_loop
from ..._node.usage import Outcome
from ..._node.writes import Place
from .. import seams
from ..dependent.runs import enclosing
from ..isolation.calls import Calls, Restriction
from ..loading import locked_runs
from ..loading.answers import Answer, Failure, Verdict
from ..loading.attempt import Attempt
from ..loading.callers import Caller
from ..loading.outcomes import Judge
from ..loading.single import warn_of_loop
from ..loading.spared import find_spared, find_stale
from ..loading.steps import UNCOUNTED, Step, Steps
from ..loading.work import NOTHING, Work
from ..terms import Item, Loaded, Request, Terms

RUN_IDS_MAX = 10_000  # an owner remembers a bounded number of fill leases
WAITED_IDS_MAX = 1024  # the most ids to wait for at once, since their owners report on each load four times a second
NESTED_WAIT_S = 1.0
LOAD_TIMEOUT_S = 10.0  # the engine's default

CLAIM = LOADS | SKIP_LOADS
Entry = tuple[Any, ...]

# This holds the terms of the functions whose runs have led to the current call.
_running: contextvars.ContextVar[tuple[Terms, ...]] = contextvars.ContextVar("peerage.batches", default=())


class Partial(Protocol):
    """One call of the function without its ids. A batch supplies the ids for each run."""

    @property
    def has_tags(self) -> bool: ...
    @property
    def given(self) -> tuple[Any, ...]: ...
    def work(self, ids: list[Any]) -> Work: ...
    def note_run(self, ids: list[Any]) -> None: ...
    def place(self, id_: Any) -> Place: ...
    def tags(self, id_: Any) -> Sequence[str]: ...
    def inputs(self, ids: Iterable[Any]) -> Mapping[Any, seams.Inputs]: ...


class Batch:
    """Gets the entries of many ids, from the cache or by running the function.

    `load` fills `entries`, by id. `places` has the key and channel of each id that may be cached.
    """

    def __init__(self, caller: Caller, judge: Judge, call: Partial, places: dict[Any, Place]) -> None:
        terms = judge.terms
        self._judge = judge
        self._caller = caller
        self._node = caller.node
        self._terms = terms
        self._call = call
        self._places = places
        self.entries: dict[Any, Entry] = {}
        self.hits: dict[Any, Hit] = {}
        calls = Calls(terms, places, call.tags, call.given)
        self._attempt = Attempt(
            caller.node.native, calls, call.inputs(places), is_async=caller.is_async, outer=enclosing()
        )
        self._steps = Steps(self._attempt)
        self._queued: set[Any] = set()  # ids whose step is QUEUE
        self._put_off: list[Any] = []  # ids that others were loading when `_take_spared` asked
        self._unshared: set[Any] = set()  # ids to run for this caller alone
        self._time_left_s = terms.timeout_ms / 1000 or math.inf
        self._releases_hub = caller.holds_hub() and locked_runs.has_yielded(caller.node.native, places.values())
        self._patience_s = self._initial_patience_s()
        self._claim = CLAIM  # the flags of step 1

    def _initial_patience_s(self) -> float:
        """Return how long the batch waits for other callers before it runs their ids itself. Those callers may need a
        load or the event loop that this batch blocks."""
        if not self._caller.is_async and in_loop():
            warn_of_loop(self._call.work([]).function)
            return 0.0
        if self._caller.holds_hub() and not self._releases_hub:
            return 0.0
        outer = _running.get()
        if self._terms in outer:
            return 0.0
        return NESTED_WAIT_S if outer else math.inf

    async def load(self, ids: list[Any], ids_per_run: int) -> None:
        attempt = self._attempt
        pending = ids
        try:
            while pending:
                part = pending[:ids_per_run]
                with releasing_hub() if self._releases_hub else NOTHING:
                    pending = pending[ids_per_run:] + await self._acquire(await self._recall(part))
                pending += self._put_off
                self._put_off = []
                if self._has_work():
                    own = {*attempt.loads, *self._unshared, *attempt.private}
                    with attempt:
                        await self._run([id_ for id_ in part if id_ in own])
                    attempt.end_run()
        except BaseException as error:
            if isinstance(error, INTERRUPTIONS):
                attempt.rewind(_running)
            if isinstance(error, Exception):
                attempt.decline()
            if attempt.outer is not None:
                for id_ in ids:
                    attempt.outer.note_failure(*self._described(id_))
            raise
        finally:
            attempt.give_up()

    def _described(self, id_: Any) -> tuple[Node, Terms, Place, Sequence[str]]:
        """Return the description of one id's call, for the enclosing run."""
        return self._attempt.node, self._terms, self._call.place(id_), self._call.tags(id_)

    def _has_work(self) -> bool:
        return bool(self._attempt.loads or self._unshared or self._attempt.private)

    async def _recall(self, ids: list[Any]) -> list[Any]:
        """Take the results that the caller's own transactions have computed, and return the ids that are left."""
        attempt = self._attempt
        self._unshared.update(id_ for id_ in ids if id_ not in self._places)
        if self._unshared:
            ids = [id_ for id_ in ids if id_ in self._places]
        if recalled := attempt.isolation.recall(ids):
            failed = {id_: Failure(found) for id_, found in recalled.items() if isinstance(found, BaseException)}
            await self._read_failures(failed)
            ids = [id_ for id_ in ids if id_ not in failed and not self._take(id_, recalled.get(id_))]
        if why := attempt.isolation.restriction():
            ids = await self._take_spared(ids, why)
        if bypassed := attempt.bypass(ids):
            self._terms.usage.note("not_shared", len(bypassed))
            self._terms.usage.note("held", sum(id_ not in attempt.isolation.locked_out for id_ in bypassed))
        if attempt.private:
            return [id_ for id_ in ids if id_ not in attempt.private]
        return ids

    async def _take_spared(self, ids: list[Any], why: Restriction) -> list[Any]:
        """Take the results and loads that the caller's restriction allows. Return the ids that it must run itself.

        A caller that has only unflushed changes holds no lock, so it waits for the runs of others, after its own.
        """
        attempt = self._attempt
        found, loading = await find_spared(self._caller, attempt, {id_: self._places[id_] for id_ in ids}, why)
        if loading and why is Restriction.UNFLUSHED and self._patience_s == math.inf:
            self._put_off = loading
            if not attempt.loads:
                waited = {id_: self._places[id_] for id_ in loading[:WAITED_IDS_MAX]}
                later = await find_spared(self._caller, attempt, waited, why, may_wait=True)
                found |= later.found
                self._put_off = later.loading + loading[WAITED_IDS_MAX:]
        failed = {id_: each for id_, each in found.items() if type(each) is Failure}
        await self._read_failures(failed)
        settled = {*failed, *attempt.loads, *self._put_off}
        return [id_ for id_ in ids if id_ not in settled and not self._take(id_, found.get(id_))]

    # -- lookups ---------------------------------------------------------------------------

    async def _acquire(self, ids: list[Any]) -> list[Any]:
        """Ask for these ids until there are values or a load to run. Return the ids that others still load."""
        begun = wait_clock()
        loading = await self._ask(ids, self._claim)
        if self._patience_s <= 0:
            self._unshared.update(loading)
            return []
        if not loading or self._has_work():
            return loading
        left = await self._wait(loading[:WAITED_IDS_MAX])
        rest = loading[WAITED_IDS_MAX:]
        if self._attempt.loads and (wait_clock() - begun) * 1000 > self._load_timeout_ms() / 2:
            rest = left + rest
            left = []
            self._claim = CLAIM | HAS_RESULT  # claim a load for each id, even while the late run holds one
        return left + (await self._ask(rest, self._claim) if self._attempt.loads else rest)

    def _load_timeout_ms(self) -> float:
        return self._terms.load_timeout_ms or self._node.settings.get("load_timeout", LOAD_TIMEOUT_S) * 1000

    async def _wait(self, ids: list[Any]) -> list[Any]:
        """Wait for the loads of other callers. Return the ids that they are still loading."""
        begun = wait_clock()
        queued = self._queued.intersection(ids)
        queue_left_s = self._attempt.queue_left_s() if queued else math.inf
        try:
            answers = await self._request(ids, LOADS, min(self._time_left_s, self._patience_s, queue_left_s))
        except LoadTimeout:
            if not queued:
                if self._time_left_s <= self._patience_s:
                    raise
                self._patience_s = 0.0
            answers = [Verdict.HELD if id_ in queued else Verdict.LOADING for id_ in ids]
        finally:
            self._time_left_s -= wait_clock() - begun
        self._queued -= queued
        return await self._sort(ids, answers)

    async def _request(self, ids: list[Any], flags: int, timeout_s: float, loader: bytes = b"") -> list[Answer]:
        timeout_ms = 0
        if timeout_s != math.inf:
            timeout_ms = max(round(timeout_s * 1000), 1)
        common = Request.of(self._terms, flags, loader=loader)._replace(timeout_ms=timeout_ms)
        places = [self._places[id_] for id_ in ids]
        return await self._caller.ask_batch(self._terms, places, common, self._attempt.claims, self._attempt.receiver)

    async def _ask(self, ids: list[Any], flags: int, loader: bytes = b"") -> list[Any]:
        return await self._sort(ids, await self._request(ids, flags, self._time_left_s, loader))

    async def _sort(self, ids: list[Any], answers: list[Answer]) -> list[Any]:
        """Act on the answer for each id. Return the ids that others are loading, for which the batch may wait."""
        loading = []
        failed = {}
        by_step = collections.defaultdict(list)
        for id_, answer in zip(ids, answers, strict=True):
            if type(answer) is Load:
                self._attempt.take(id_, answer)
                self._steps.count_load(id_)
            elif answer is Verdict.LOADING:
                loading.append(id_)
            elif type(answer) is Failure:
                failed[id_] = answer
            elif not self._take(id_, answer):
                by_step[self._steps.next(id_, answer if type(answer) is Verdict else Verdict.UNREADABLE)].append(id_)
        self._attempt.end_claims()
        await self._read_failures(failed)
        for step, some in by_step.items():
            loading += await self._follow(step, some)
        return loading

    async def _follow(self, step: Step, ids: list[Any]) -> list[Any]:
        """Carry out one step for these ids. Return those for which the batch may wait after its own run."""
        match step:
            case Step.QUEUE | Step.WAIT:
                self._queued.update(ids if step is Step.QUEUE else ())
                return ids
            case Step.RELOAD:
                return await self._ask(ids, CLAIM, UNCOUNTED)
            case Step.CLAIM | Step.LOAD_HERE:
                loading = await self._ask(ids, CLAIM | HERE * (step is Step.LOAD_HERE))
                self._unshared.update(id_ for id_ in loading if id_ not in self._attempt.private)
            case Step.RUN_UNCACHED | Step.GIVE_UP:
                self._terms.usage.note("not_shared", len(ids))
                self._unshared.update(ids)
        return []

    def _take(self, id_: Any, answer: object) -> bool:
        if type(answer) is not Hit or type(answer[0]) is not tuple:
            return False
        self.entries[id_], self.hits[id_] = answer[0], answer
        self._terms.usage.answers[answer[1]] += 1
        if answer[1] == "load":
            self._terms.usage.waited += 1
        self._attempt.drop(id_)
        return True

    async def _read_failures(self, failed: dict[Any, Failure]) -> None:
        """Raise the exception of an earlier run, unless stale results take its place."""
        alike: dict[bytes, list[Any]] = {}
        for id_, failure in failed.items():
            alike.setdefault(failure.encoded, []).append(id_)
        for ids in alike.values():
            if not await self._falls_back(ids, error := failed[ids[0]].note_in(self._judge)):
                raise error

    async def _falls_back(self, ids: list[Any], error: BaseException) -> bool:
        """Use the stale results of these ids in place of the error. Return False unless each id has one."""
        if self._judge.may_hide(error) and self._places.keys() >= {*ids} and self._attempt.falls_back(ids):
            answers = await self._find_stale(ids)
            if all([self._take(id_, answer) for id_, answer in zip(ids, answers, strict=True)]):
                errors.log_hidden(self._terms.function_name, error)
                for id_ in ids:
                    if (hit := self.hits[id_]).stale:
                        self._terms.usage.note_stale(self._places[id_][0], hit.age_ms / 1000, self._terms.negative_ms)
                return True
        return False

    async def _find_stale(self, ids: list[Any]) -> Sequence[object]:
        found = await find_stale(self._caller, self._attempt, {id_: self._places[id_] for id_ in ids})
        if found is None:
            return await self._request(ids, STALE | SKIP_LOADS, math.inf)
        return [found.get(id_) for id_ in ids]

    # -- running ---------------------------------------------------------------------------

    async def _run(self, ids: list[Any]) -> None:
        attempt = self._attempt
        work = self._call.work(ids)
        self._unshared.clear()
        self._call.note_run(ids)
        token = _running.set((*_running.get(), self._terms))
        try:
            if self._caller.is_async:
                result = await work.acall()
            else:
                result = work.call()
        except BaseException as error:
            outcome = work.outcome_of(error)
            self._judge.note(error, outcome)
            await attempt.fail(error, outcome, is_ambiguous=len(ids) > 1 and outcome is Outcome.ANSWER)
            attempt.give_up()
            if not await self._falls_back(ids, error):
                raise
        else:
            await self._finish(entries_of(self._terms, ids, result))
        finally:
            restore(token)

    async def _finish(self, made: dict[Any, Any]) -> None:
        attempt = self._attempt
        ids = [*attempt.loads, *(attempt.private if attempt.wants_results else ())]
        if attempt.outer is not None:
            for id_, entry in made.items():
                attempt.outer.note_result(*self._described(id_), entry)
        with seams.rows.current.together([made[id_] for id_ in ids]) if self._terms.pickle else NOTHING:
            items = self._pack(ids, made)
        if ids and attempt.has_to_ask():
            await attempt.ask_connections()
        if attempt.has_to_hold():
            by_id = {id_: [item] for id_, item in zip(ids, items, strict=True)}
            attempt.hold(by_id)
            items = [by_id[id_][0] for id_ in attempt.loads]
        await attempt.finish_all(items)
        self.entries.update({id_: entry if type(entry) is tuple else entry.value for id_, entry in made.items()})
        self._terms.usage.answers["load"] += len(made)

    def _pack(self, ids: list[Any], made: dict[Any, Any]) -> list[Item]:
        native = self._node.native
        terms = self._terms
        tags = self._call.tags
        run = self._attempt.record
        if run is not None and terms.pickle and seams.rows.current.are_possible():
            packed = []
            for id_ in ids:
                run.note_packing(self._call.place(id_))
                packed.append(terms.items(native, made[id_], tags(id_))[0])
            return packed
        if not self._call.has_tags and (items := terms.plain_items(native, [made[id_] for id_ in ids])) is not None:
            return items
        return [terms.items(native, made[id_], tags(id_))[0] for id_ in ids]


def entries_of(terms: Terms, ids: list[Any], result: Any) -> dict[Any, Entry | Loaded[Entry]]:
    name = terms.function_name
    if not isinstance(result, Mapping):
        raise TypeError(f"{name} must return a mapping from ids to values, such as a dict, not {checks.kind(result)}")
    made: dict[Any, Entry | Loaded[Entry]] = {}
    given_types = set(map(type, ids))
    converted = None  # the values whose ids have another type, such as 7 for "7", by the text of the id
    for id_ in ids:
        value = result.get(id_, MISS)
        if value is MISS:
            if converted is None:
                converted = {str(key): found for key, found in result.items() if type(key) not in given_types}
            value = converted.get(str(id_), MISS) if converted else MISS
        if not isinstance(value, Loaded):
            made[id_] = () if value is MISS else (value,)
        elif value.also:
            raise TypeError(f"{name}: cached_many does not support Loaded(also=...); leave also= out")
        else:
            made[id_] = Loaded((value.value,), None, value.ttl, value.stale, value.tags, value.shared)
    return made

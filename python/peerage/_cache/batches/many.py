"""Defines a `cached_many` function, which takes a list of ids. Its keys, tags and definition are those of a
function of one id. `batch.py` loads what this process lacks."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from inspect import Parameter
from types import FunctionType
from typing import Any

from ..._base import checks
from ..._base.greenlets import run_to_end
from ..._base.signatures import POSITIONAL
from ..._keys.call_keys import VARIABLE, Arguments, Call
from ..._keys.key_values import ATOMS
from ..._keys.keys import MANY_END, Key, Names, is_readable, named
from ..._keys.vary.variation import Variation
from ..._native import MISS, Hit, batch_keys, bypassing
from ..._node import tracing
from ..._node.writes import Place
from ..asking import Report, ainvalidate, invalidate
from ..dependent import unseen
from ..functions import likeness
from ..functions.functions import Definition
from ..functions.members import BoundFunction
from ..isolation import databases
from ..loading.outcomes import Judge
from ..loading.work import Work, loaded
from ..seams import Inputs, SessionOption, Visit
from .batch import RUN_IDS_MAX, Batch, entries_of

UNSUPPORTED = "at_owner", "around", "early"


def refuse_unsupported(options: dict[str, Any]) -> None:
    for name in UNSUPPORTED:
        if options.get(name):
            raise TypeError(
                f"cached_many does not support {name}=: the ids of one run have different owners. "
                + ("If the cache has it, pass early=0" if name == "early" else "Leave the option out")
            )


class ManyFunction:
    """The callable that `cached_many` returns. `types.py` describes it to type checkers.

    It has no annotated attributes, because from Python 3.14 on these would hide the function's `__annotations__`."""

    __class__ = likeness.passing_for(FunctionType)
    __getattr__ = likeness.attribute_of_function
    hits = 0  # in the local store

    def __init__(self, definition: ManyDefinition) -> None:
        self.definition = definition
        self.__qualname__ = definition.origin[1]

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        return self.definition.call(args, kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        if instance is None:
            return self
        return BoundFunction(self, instance)

    def __reduce__(self) -> str:
        return str(self.__qualname__)

    def call_key(self, /, *args: Any, **kwargs: Any) -> bytes:
        """Return the key of a call that has one id in place of the list."""
        return self.definition.signature.write(*args, **kwargs)


class ListCall:
    """The arguments of one call. `ids` has each id once."""

    def __init__(self, definition: ManyDefinition, args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        self._definition = definition
        self._signature = definition.signature
        self._args = args
        self._kwargs = kwargs
        self._name, at = definition.list_parameter
        self._at = None
        if at is not None and at < len(args):
            self._at = at
        if self._at is None and self._name not in kwargs:
            raise TypeError(f"{definition.origin[1]}(): missing a required argument: {self._name!r}")
        self.ids = self._distinct(kwargs[self._name] if self._at is None else args[self._at])
        self.visit: Visit | None = None  # with `session=`, this is set when the lookup begins
        self._end = b""  # the suffix that `vary` adds to each key
        self._calls: dict[Any, Call] = {}  # the call of each id, unless its key says all about it
        self._keys: dict[Any, bytes] = {}  # the keys of the ids that this process lacks

    def _distinct(self, ids: Any) -> tuple[Any, ...]:
        called = self._definition.origin[1]
        if isinstance(ids, (str, bytes, bytearray)) or not isinstance(ids, Iterable):
            raise TypeError(
                f"{called}(): {self._name!r} is a list of ids, not one {checks.kind(ids)}; pass [id] for a single id"
            )
        listed = list(ids)
        try:
            return tuple(dict.fromkeys(listed))
        except TypeError as error:
            raise TypeError(
                f"{called}(): the ids in {self._name!r} must be hashable, because they become the keys "
                f"of a dict: {error}"
            ) from None

    def arguments(self, in_place: Any) -> Arguments:
        """Return the call's arguments with `in_place` instead of the list of ids."""
        if self._at is None:
            return self._args, {**self._kwargs, self._name: in_place}
        return (*self._args[: self._at], in_place, *self._args[self._at + 1 :]), self._kwargs

    def write_keys(self, end: bytes = b"") -> list[bytes]:
        """Return the key of each id. `end` is the key suffix from `vary`, if the caller has it already."""
        timings = self._definition.timings
        began = timings.hits_left and time.perf_counter()
        plan = self._signature.plan
        keywords = tuple(self._kwargs)
        vary = self._definition.terms.names.vary
        if vary is not None:  # once for all ids
            self._end = end or vary()
            plan = self._signature.plan_with(lambda: self._end)
        if self._at is None:
            at = len(self._args) + keywords.index(self._name)
        else:
            at = self._at
        keys = batch_keys(plan, (*self._args, *self._kwargs.values()), keywords, at, self.ids)
        if began:
            timings.add_keys(time.perf_counter() - began, len(keys))
        return keys

    def places(self, keys: dict[Any, bytes]) -> dict[Any, Place]:
        """Return the key and channel of each id, except for those that run uncached."""
        self._keys = keys
        is_plain = not self.has_tags and not bypassing.get() and is_readable(b"".join(keys.values()))
        if is_plain and not (self._signature.supplied or self._signature.may_lack_source(self._args, self._kwargs)):
            return {id_: (key, b"") for id_, key in keys.items()}
        self._calls = {id_: self._signature.call(key, *self.arguments(id_), self._end) for id_, key in keys.items()}
        runs_uncached = self._definition.runs_uncached
        return {id_: (call.key, call.channel) for id_, call in self._calls.items() if not runs_uncached(call)}

    @property
    def has_tags(self) -> bool:
        """Whether the results may have tags. Variants in a channel, and rows that are records, add hidden tags."""
        signature = self._signature
        return (
            signature.has_tags
            or signature.has_channel
            or bool(signature.shared_tags)
            or any(call.tags for call in self._calls.values())
        )

    @property
    def given(self) -> tuple[Any, ...]:
        """The function and its arguments, without the ids."""
        return self._definition.function, *self.arguments(None)

    def place(self, id_: Any) -> Place:
        """Return the key and channel of an id, also of one that runs uncached."""
        if self._calls:
            return self._calls[id_].key, self._calls[id_].channel
        return self._keys[id_], b""

    def tags(self, id_: Any) -> Sequence[str]:
        return self._calls[id_].tags if self._calls else ()

    def inputs(self, ids: Iterable[Any]) -> dict[Any, Inputs]:
        """Return, by id, the arguments that may be older than the run. They are the same for all ids of plain types."""
        found: dict[Any, Inputs] = {}
        common: list[Inputs | None] = []
        if self._calls or self._signature.ignored or self.visit:
            for each in ids:
                is_plain = type(each) in ATOMS
                if is_plain and common:
                    inputs = common[0]
                else:
                    inputs = self._definition.inputs_of(
                        self._calls[each].objects if self._calls else None, *self.arguments(each), self.visit
                    )
                    if is_plain:
                        common.append(inputs)
                if inputs is not None:
                    found[each] = inputs
        return found

    def work(self, ids: list[Any]) -> Work:
        definition = self._definition
        function = self._definition.function
        if self.visit:
            function = self.visit.watched(function, is_async=definition.is_async)
        return Work(definition.terms, function, *self.arguments(list(ids)))

    def note_run(self, ids: list[Any]) -> None:
        """Count a run with these ids. If the run is sampled, its first id stands for the whole list."""
        definition = self._definition
        if len(ids) > 1:
            definition.usage.note("further_ids", len(ids) - 1)
        if not bypassing.get() and definition.observer.count_run():
            definition.observer.sample(self._calls[ids[0]].text if self._calls else self._keys[ids[0]])


class ManyDefinition(Definition):
    methods = "invalidate", "ainvalidate", "invalidate_all", "ainvalidate_all", "cache_info"
    list_parameter: tuple[str, int | None]

    def __init__(self, *arguments: Any, max_ids: int | None = None) -> None:
        self._ids_per_run = max_ids or RUN_IDS_MAX
        super().__init__(*arguments)
        self.readings.list_parameter = self.list_parameter[0]

    def _prefix(self, names: Names, version: int | str | None) -> bytes:
        """Return the prefix of the function's keys. It differs from that of a `cached` function with the same name."""
        checks.name("a function", self.name)
        return names.prefix + b":" + named("a function", self.name + MANY_END, version)

    def _make_callable(self) -> Any:
        self.list_parameter = _find_list(self.function, self.signature.parameters)
        if self.list_parameter[0] in self.signature.ignored:
            raise ValueError(
                f"{self.origin[1]}(): {self.list_parameter[0]!r} is the list of ids, which can't be ignored; "
                "take it out of ignore="
            )
        return ManyFunction(self)

    def call(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        call = ListCall(self, args, kwargs)
        if (variation := self._awaited_variation) is not None:
            return self._named(self._acall_varied(call, variation, variation.end_when_called()))
        keys = call.write_keys()
        if self.is_async:
            return self._named(self._acall(call, keys))
        self.prepare()
        if self.session:
            return run_to_end(self._call_in_session(call, keys, self.session))
        entries = self._peek_all(keys)
        if MISS in entries:
            run_to_end(self._load(call, keys, entries))
        return _present(call.ids, entries)

    async def _acall_varied(self, call: ListCall, variation: Variation, when_called: bytes | None) -> dict[Any, Any]:
        return await self._acall(call, call.write_keys(await variation.end_of_run(when_called)))

    async def _acall(self, call: ListCall, keys: list[bytes]) -> dict[Any, Any]:
        await self.aprepare()
        if self.session:
            return await self._call_in_session(call, keys, self.session)
        entries = self._peek_all(keys)
        self._bind(call, entries)
        if MISS in entries:
            await self._load(call, keys, entries)
        return _present(call.ids, entries)

    async def _call_in_session(self, call: ListCall, keys: list[bytes], option: SessionOption) -> dict[Any, Any]:
        """Get the entries, and merge the rows of the hits into the session. If that fails, the id runs uncached."""
        visit = option.visit(*call.arguments(None))
        call.visit = visit
        entries = self._peek_all(keys)
        cached = {id_ for id_, entry in zip(call.ids, entries, strict=True) if entry is not MISS}
        hits = {}
        if MISS in entries:
            with visit.storing():
                hits = await self._fill(call, keys, entries)
        if Definition.verifier is not None:
            await self._verify(call, {id_: shown for id_, hit in hits.items() if (shown := visit.preview(hit))})
        found = {
            id_: visit.join(entry[0]) if entry and (id_ in cached or id_ in hits) else entry
            for id_, entry in zip(call.ids, entries, strict=True)
        }
        if unjoined := [id_ for id_, entry in found.items() if entry is None]:
            self.usage.note("not_shared", len(unjoined))
            found.update({id_: loaded(entry).value for id_, entry in (await self._run(call, unjoined)).items()})
        return _present(call.ids, list(found.values()))

    def _bind(self, call: ListCall, entries: list[Any]) -> None:
        if self.terms.pickle:
            args, kwargs = call.arguments(None)
            for entry in entries:
                self.bound(entry, args, kwargs)

    def _peek_all(self, keys: list[bytes]) -> list[Any]:
        if bypassing.get() or Definition.verifier is not None or databases.has_invalidated(self.terms):
            return [MISS] * len(keys)
        began = self.timings.hits_left and time.perf_counter()
        entries = self._node.native.peek_batch(keys, self.terms.reading)
        hits = len(keys) - entries.count(MISS)
        self.cached.hits += hits
        if began:
            self.timings.add_copies(time.perf_counter() - began, hits)
        return entries

    @contextlib.contextmanager
    def _observed(self, judge: Judge) -> Iterator[None]:
        try:
            with tracing.trace_question(self.usage, judge.expects) if tracing.tracer else contextlib.nullcontext():
                yield
        except Exception as error:
            self.usage.count_raised(is_expected=judge.expects(error))
            raise

    async def _load(self, call: ListCall, keys: list[bytes], entries: list[Any]) -> None:
        await self._verify(call, await self._fill(call, keys, entries))

    async def _fill(self, call: ListCall, keys: list[bytes], entries: list[Any]) -> dict[Any, Hit]:
        """Fill in the entries that are MISS. Return the Hit of each id for which the function did not have to run."""
        lacking = {id_: key for id_, key, entry in zip(call.ids, keys, entries, strict=True) if entry is MISS}
        judge = Judge(self.terms)
        with self._observed(judge):
            args, _ = call.arguments(next(iter(lacking)))
            self.decoration.note_call(args)
            timed = self.usage.costs.time_call()
            batch = None
            try:
                batch = Batch(self._caller, judge, call, call.places(lacking))
                await batch.load(list(lacking), self._ids_per_run)
            finally:
                if timed is not None:
                    fetched = 0
                    if batch:
                        fetched = sum(hit.tier != "load" for hit in batch.hits.values())
                    timed.end(is_hit=fetched == len(lacking), keys=len(lacking))
            self._stamp.warn_guest(self.usage.label)
            self._bind(call, [hit.value for hit in batch.hits.values()])
            entries[:] = map(batch.entries.get, call.ids, entries)
        return batch.hits

    async def _run(self, call: ListCall, ids: list[Any]) -> dict[Any, Any]:
        """Run the function with these ids, without the cache, and return their entries."""
        made = {}
        for at in range(0, len(ids), self._ids_per_run):
            part = ids[at : at + self._ids_per_run]
            work = call.work(part)
            made.update(entries_of(self.terms, part, await self._run_work(work)))
        return made

    async def _verify(self, call: ListCall, hits: dict[Any, Hit]) -> None:
        if (verifier := Definition.verifier) is not None:
            unseen.note_calls(self.terms, (repr(id_).encode() for id_ in call.ids))
            again = await unseen.run_again(self._node.native, self.terms, lambda: self._run(call, list(hits)))
            for id_, made in again.items():
                verifier(call.work([id_]), hits[id_], made)

    def invalidate(self, /, *args: Any, **kwargs: Any) -> Report:
        """Delete the results of these ids on every node."""
        changes = self.invalidation.changes(self._single_calls(args, kwargs), self.versions.others())
        return invalidate(self._node, self.terms, changes).report

    async def ainvalidate(self, /, *args: Any, **kwargs: Any) -> Report:
        """Delete the results of these ids on every node, from an event loop."""
        changes = self.invalidation.changes(self._single_calls(args, kwargs), await self.versions.aothers())
        return (await ainvalidate(self._node, self.terms, changes)).report

    def key_of_only_id(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Key:
        """Return the key of a call whose list has one id."""
        calls = self._single_calls(args, kwargs)
        if len(calls) != 1:
            raise TypeError(f"{self.origin[1]}(): each id has its own result, so explain needs a list of one id")
        return self.key(*calls[0][0], **calls[0][1])

    def _single_calls(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> list[Arguments]:
        """Return the arguments of a call once for each of its ids."""
        call = ListCall(self, args, kwargs)
        return list(map(call.arguments, call.ids))


def _find_list(function: Callable[..., Any], parameters: list[Parameter]) -> tuple[str, int | None]:
    """Return the name of the parameter that takes the ids, and its position if it has one."""
    at = int(bool(parameters) and parameters[0].name in ("self", "cls"))
    if at == len(parameters) or parameters[at].kind in VARIABLE:
        raise TypeError(
            f"{function.__qualname__}(): cached_many needs a first parameter that takes the list of ids, "
            "and this function has none; add one"
        )
    return parameters[at].name, at if parameters[at].kind in POSITIONAL else None


def _present(ids: tuple[Any, ...], entries: list[Any]) -> dict[Any, Any]:
    return {id_: entry[0] for id_, entry in zip(ids, entries, strict=True) if entry}

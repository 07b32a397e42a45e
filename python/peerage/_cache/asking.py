"""Asking this process's node, from a thread or from an event loop. Caches, decorated functions and counters
do it through these functions."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from itertools import chain
from typing import Any

from .. import _native
from .._base import greenlets
from .._node import tracing
from .._node.writes import ADD, TOUCH, Change, Item, Outcome, Place
from .._node.writes import Report as Report
from .._node.writes import Verb as Verb
from . import seams
from .isolation import own_invalidations
from .dependent.runs import note_own_values, note_writes
from .._native import (
    MISS, NO_WAIT, PASS, WHOLE_BYTES_MAX, ClosedError, Hit, Load, LoadTimeout, Manifest, TooBigError, collecting,
)  # fmt: skip
from .._node.loops import in_loop
from .._node.node import Node
from .terms import Request, Terms

# With these flags, a lookup raises UnreachableError if no worker knows the value, and does not wait.
PROMPTLY = _native.SKIP_LOADS | _native.RESULT | _native.HASTY


def _pieces() -> Any:
    """The module for values above 8 MiB, which few programs need."""
    from . import large_values as pieces

    return pieces


# -- values -----------------------------------------------------------------------------------


def lookup(node: Node, terms: Terms, key: bytes, channel: bytes, flags: int = 0, in_span: bool = False) -> Any:
    """A Hit, or MISS if nobody has the key."""
    if asyncio._get_running_loop() is not None or (node.in_greenlets and greenlets.is_hub_held()):
        flags |= NO_WAIT        # a load may need the loop or hub that this call blocks
    try:
        if tracing.tracer is not None and not in_span:
            with tracing.trace_question(terms.usage) as answered:
                return answered(lookup(node, terms, key, channel, flags, in_span=True))
        answer = node.ready().ask(*Request.of(terms, flags, key, channel))
        if type(answer) is not Hit:
            return MISS
        if type(answer[0]) is not Manifest:
            return answer
        return greenlets.run_blocking(_pieces().read, node.native, terms, (key, channel), flags, answer) or MISS
    except ClosedError:
        return MISS


async def alookup(node: Node, terms: Terms, key: bytes, channel: bytes, flags: int = 0, in_span: bool = False) -> Any:
    """`lookup`, from an event loop."""
    if tracing.tracer is not None and not in_span:
        with tracing.trace_question(terms.usage) as answered:
            return answered(await alookup(node, terms, key, channel, flags, in_span=True))
    hit = await ask_from_loop(node, Request.of(terms, flags, key, channel))
    if type(hit) is not Hit:
        return MISS
    if type(hit[0]) is not Manifest:
        return hit
    return await asyncio.to_thread(_pieces().read, node.native, terms, (key, channel), flags, hit) or MISS


KEYS_AT_ONCE = 256      # in one question, so that the answer comes within PEER_TIMEOUT


def get_many(
    node: Node, terms: Terms, keys: list[Any], places: list[tuple[bytes, bytes]]
) -> dict[Any, Any]:
    """The values that exist, by the caller's keys. `places` has the full key and the channel of each. Each owner is
    asked once for all of its keys. Those that it is not sure of are asked for again, each by itself."""
    common = Request.of(terms, NO_WAIT if in_loop() or greenlets.is_hub_held() else 0)
    parts = [slice(at, at + KEYS_AT_ONCE) for at in range(0, len(keys), KEYS_AT_ONCE)]
    answers = [node.ready().ask_many(keys[part], places[part], common) for part in parts]
    found = answers[0] if len(answers) == 1 else dict(chain.from_iterable(one.items() for one in answers))
    if _native.any_manifest(found):
        greenlets.run_blocking(_pieces().read_many, node.native, terms, dict(zip(keys, places, strict=True)), found)
    terms.usage.count_many(len(keys), len(found))
    return found


async def aget_many(
    node: Node, terms: Terms, keys: list[Any], places: list[tuple[bytes, bytes]]
) -> dict[Any, Any]:
    """`get_many`, from an event loop."""
    client = await node.loop_client()
    common = Request.of(terms, 0)
    found: dict[Any, Any] = {}
    for at in range(0, len(keys), KEYS_AT_ONCE):
        part = slice(at, at + KEYS_AT_ONCE)
        values, unsure = await _send(client, client.ask_many, (keys[part], places[part], common))
        found.update(values)
        missing = [at + i for i in unsure]
        answers = await _ask_all(node, [common.at(*places[i]) for i in missing])
        found.update((keys[i], a.value) for i, a in zip(missing, answers, strict=True) if a is not MISS)
    if _native.any_manifest(found):
        await asyncio.to_thread(_pieces().read_many, node.native, terms, dict(zip(keys, places, strict=True)), found)
    terms.usage.count_many(len(keys), len(found))
    return found


async def ask_from_loop(node: Node, question: tuple[Any, ...]) -> Any:
    """The answer to the fields of a Request. If the node has closed, it is PASS: the caller goes on as without a cache."""
    answer = None
    future: asyncio.Future[Any] | None = None
    try:
        loop = asyncio._get_running_loop()
        if loop is None or node.role.is_guest or not node.is_running:
            await node.aready()
        client = node.loops.client(loop)
        future = asyncio.Future(loop=loop)
        if (answer := client.ask(question, future)) is None:
            try:
                answer = await future
            finally:
                client.leave(future)
        return answer
    except ClosedError:
        return PASS
    finally:
        if answer is None and future and future.done() and not future.cancelled() and not future.exception():
            if type(future.result()) is Load:       # its caller was cancelled meanwhile
                node.native.lose(future.result().load_id)


async def _found_in_time(future: asyncio.Future[Any], answer: Any) -> Any:
    try:
        found = await future if answer is None else answer
    except LoadTimeout:
        return MISS
    return found if type(found) is Hit else MISS


async def _ask_all(node: Node, questions: list[Request]) -> list[Any]:
    client = await node.loop_client()
    loop = asyncio.get_running_loop()
    asked = []
    try:
        for question in questions:
            future = loop.create_future()
            asked.append((future, client.ask(question, future)))
        return [await _found_in_time(future, answer) for future, answer in asked]
    finally:
        for future, _ in asked:
            client.leave(future)


# -- changes ------------------------------------------------------------------------------------


ATOMIC = ADD, Verb.INCR, TOUCH, Verb.REPLACE


def change(node: Node, *changes: Change, quiet: bool = False) -> Outcome:
    """Carry them out, one after the other. `quiet`: the report may lack the addresses, and a set's `existed`."""
    if is_in_run := collecting.get() is not None:
        _tell_run(changes)
    done = Outcome()
    for one in changes:
        if len(one.places) == 1:
            try:
                done.append(node.ready().change(*one.single(quiet)))
            except TooBigError as error:
                done.append(greenlets.run_blocking(_pieces().write_instead, node.native, one, error))
            if one.verb is TOUCH and done[-1][1]:
                greenlets.run_blocking(_pieces().touch, node.native, one)
        elif one.places:
            native = node.ready()
            if _native.any_above(one.items, WHOLE_BYTES_MAX):
                one = greenlets.run_blocking(_pieces().write_large, node.native, one, done)
            for batch in one.batches(quiet):
                done.append(native.change_many(*batch))
    if is_in_run:
        _tell_written(changes, done)
    node.note_write()
    return done


def _tell_run(changes: tuple[Change, ...]) -> None:
    note_own_values(key for one in changes if one.verb != TOUCH for key, _ in one.places)


def _tell_written(changes: tuple[Change, ...], done: Outcome) -> None:
    """Tell the run which names it has written. An atomic change always comes alone, and may have done nothing."""
    if done and (not (is_atomic := changes[0].verb in ATOMIC) or done.applied):
        note_writes([name for one in changes for name, _ in one.places], is_atomic=is_atomic)


def add(node: Node, place: Place, item: Item) -> bool:
    """Store the item if its key has no value. This takes fewer steps than `change`, because an add that finds a value
    mostly sends no request."""
    if is_in_run := collecting.get() is not None:
        note_own_values([place[0]])
    try:
        is_added = node.ready().change(place[0], place[1], ADD, 0, item, True)[0]
    except TooBigError:
        return change(node, Change(ADD, [place], [item])).applied
    if is_in_run and is_added:
        note_writes([place[0]], is_atomic=True)
    node.note_write()
    return bool(is_added)


async def achange(node: Node, *changes: Change, quiet: bool = False) -> Outcome:
    """`change`, from an event loop."""
    if is_in_run := collecting.get() is not None:
        _tell_run(changes)
    done = Outcome()
    for one in changes:
        client = await node.loop_client()
        if len(one.places) == 1:
            try:
                done.append(await _send(client, client.change, one.single(quiet)))
            except TooBigError as error:
                done.append(await asyncio.to_thread(_pieces().write_instead, node.native, one, error))
            if one.verb is TOUCH and done[-1][1]:
                await asyncio.to_thread(_pieces().touch, node.native, one)
        else:
            if _native.any_above(one.items, WHOLE_BYTES_MAX):
                one = await asyncio.to_thread(_pieces().write_large, node.native, one, done)
            for batch in one.batches(quiet):
                done.append(await _send(client, client.change_many, batch))
    if is_in_run:
        _tell_written(changes, done)
    node.note_write()
    return done


def invalidate(node: Node, terms: Terms, deletes: list[Change], *, is_wide: bool = True) -> Outcome:
    """`change`. If the cache follows transactions, those of the caller repeat it after their commit."""
    begun = own_invalidations.is_needed and own_invalidations.begin(node.native, deletes)
    if terms.transactions:
        with seams.transactions.current.repeated(node.native, terms, deletes, is_wide=is_wide, is_async=False):
            done = change(node, *deletes)
    else:
        done = change(node, *deletes)
    if begun:
        own_invalidations.end(begun)
    return done


async def ainvalidate(node: Node, terms: Terms, deletes: list[Change], *, is_wide: bool = True) -> Outcome:
    """`invalidate`, from an event loop. With Django's decorators, it leaves other functions their hits, as it always has."""
    begun = own_invalidations.is_needed and own_invalidations.begin(node.native, deletes)
    if terms.transactions:
        with seams.transactions.current.repeated(node.native, terms, deletes, is_wide=is_wide, is_async=True):
            done = await achange(node, *deletes)
    else:
        done = await achange(node, *deletes)
    if begun:
        own_invalidations.end(begun)
    return done


async def _send(client: _native.LoopClient, request: Callable[..., Any], arguments: tuple[Any, ...]) -> Any:
    """Send a request, and return its answer. If that does not come at once, wait until the future has it."""
    future = asyncio.get_running_loop().create_future()
    if (answer := request(arguments, future)) is not None:
        return answer
    try:
        return await future
    finally:
        client.leave(future)


# Of a counter: name, key, window_ms, amount, limit or None.
Amount = tuple[bytes, bytes, int, int, int | None]


def take(node: Node, amount: Amount) -> tuple[bool, int]:
    """Add to a counter within its limit. Was it added, and the sum as it is now."""
    return node.ready().counter_take(*amount)


async def atake(node: Node, amount: Amount) -> tuple[bool, int]:
    """`take`, from an event loop."""
    client = await node.loop_client()
    taken: tuple[bool, int] = await _send(client, client.counter_take, amount)
    return taken

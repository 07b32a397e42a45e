"""Generates the calls of one client of scripts/crashes.py, and checks their results against what it has written.

A client has keys of its own and calls one after the other, so it knows the value of each. A write without an answer may
take effect at any later time, or never. So its key is not written again, and may show either value from then on.
"""

from __future__ import annotations

import itertools
import random
from collections import Counter
from typing import Any, NamedTuple

UNCONFIRMED = "unconfirmed"
PLACES = "copies", "sessions"
VERBS = {"value": ("set", "set", "add", "delete", "get"), "count": ("incr", "incr", "get")}
SLOTS = 20  # keys of each kind that are written at a time


class ClientCall(NamedTuple):
    verb: str
    place: str  # a cache, "codes", or "site" for what no ledger follows
    key: str
    number: int = 0


class Ledger:
    """Tracks the values that each key of one client may have, and collects the results that contradict them."""

    def __init__(self, name: str, chance: random.Random) -> None:
        self._name, self._chance, self._serial = name, chance, itertools.count(1)
        self._slots: dict[tuple[str, str, int], str] = {}
        self._allowed: dict[tuple[str, str], set[int | None]] = {}  # by place and key
        self._last_write: dict[str, ClientCall] = {}
        self._retired: set[str] = set()
        self.counts: Counter[str] = Counter()
        self.violations: list[str] = []

    def next_calls(self) -> list[ClientCall]:
        """Return one to eight random calls, each for another key."""
        calls: list[ClientCall] = []
        for slot in self._chance.sample(range(SLOTS), self._chance.choice((1, 1, 2, 8))):
            kind = self._chance.choice(("value", "value", "value", "count", "code"))
            calls.append(self._code_call(slot) if kind == "code" else self._cache_call(kind, slot))
        return calls

    def new_sets(self, count: int) -> list[ClientCall]:
        """Return `count` calls that set small values, for keys that `next_calls` never writes."""
        return [
            ClientCall("set", place, self._key("login", place, next(self._serial)), 1)
            for place in PLACES
            for _ in range(count // len(PLACES))
        ]

    def _key(self, kind: str, place: str, slot: int) -> str:
        key = self._slots.get((kind, place, slot))
        if key is None or key in self._retired:
            key = self._slots[kind, place, slot] = f"{self._name}-{kind}-{next(self._serial)}"
            self._allowed[place, key] = {None}
        return key

    def _cache_call(self, kind: str, slot: int) -> ClientCall:
        place = self._chance.choice(PLACES)
        verb = self._chance.choice(VERBS[kind])
        return ClientCall(verb, place, self._key(kind, place, slot), next(self._serial))

    def _code_call(self, slot: int) -> ClientCall:
        key = self._key("code", "codes", slot)
        return ClientCall("take" if key in self._last_write else "put", "codes", key, next(self._serial))

    def audit_calls(self, is_last: bool) -> list[ClientCall]:
        """Return calls that read every key.

        Reading a one-time code spends it, so half of the valid codes are left for the next crash.
        """
        return [
            ClientCall("take" if place == "codes" else "get", place, key)
            for (place, key), allowed in self._allowed.items()
            if place != "codes" or None in allowed or is_last or self._chance.random() < 0.5
        ]

    def note(self, call: ClientCall, result: Any) -> None:
        allowed = self._allowed[call.place, call.key]
        self.counts[UNCONFIRMED if result == UNCONFIRMED else call.verb] += 1
        if result == UNCONFIRMED:
            if call.verb != "get":
                allowed |= _after(call, allowed)
                self._retired.add(call.key)
            return
        expected = _after(call, allowed) if call.verb == "incr" else allowed
        if call.verb == "add":
            expected = {value is None for value in allowed}
        if call.verb in ("get", "take", "incr", "add") and result not in expected:
            self.violations.append(
                f"{call.verb} of {call.key} in {call.place} gave {result}, not one of {expected}; "
                f"last confirmed: {self._last_write.get(call.key)}"
            )
            allowed.add(result)  # report it once
            self._retired.add(call.key)
        elif call.verb == "take":
            self._retired.add(call.key)
            if result is not None:
                self._confirm(call)
        elif call.verb != "get":
            self._confirm(call)

    def _confirm(self, call: ClientCall) -> None:
        self._allowed[call.place, call.key] = _after(call, self._allowed[call.place, call.key])
        self._last_write[call.key] = call


def _after(write: ClientCall, before: set[int | None]) -> set[int | None]:
    """Return the values that a key may have after this write, given those that it may have had before."""
    if write.verb == "incr":
        return {(count or 0) + write.number for count in before}
    if write.verb == "add":
        return {write.number if value is None else value for value in before}
    return {write.number if write.verb in ("set", "put") else None}

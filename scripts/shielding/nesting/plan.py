"""Generates random functions and steps from a seed, and computes what each call would return without a cache."""

from __future__ import annotations

import random
from collections.abc import Mapping
from typing import NamedTuple

from shielding.plan import Fleet

FUNCTIONS = 12
ITEMS = 3
STEPS = 300
# The caches, with the parts of a visitor that each has in its `vary`.
CACHES = {"plain": (), "tenants": ("tenant",), "users": ("user",), "both": ("tenant", "user")}
TENANTS = "north", "south"
# The ways in which a function may learn a part of its visitor, whether or not its cache varies on that.
SOURCES = {
    "router": "tenant",
    "inner_key": "tenant",
    "ignored": "tenant",
    "session": "user",
    "template": "user",
    "decorator": "user",
}
# How the functions of `vary` find the visitor.
VARY_FORMS = "context", "flask", "flask_ids"
VISITORS = [{"tenant": tenant, "user": user} for tenant in TENANTS for user in ("ann", "bob")]


class Function(NamedTuple):
    """One cached function of a plan.

    Its result contains its row, its source, the parts of the visitor that its cache varies on, and its inner results.
    """

    name: str
    cache: str
    kind: str  # cached, closure, cached_many, get_or_load or at_owner
    inner: list[Function]
    source: str = ""  # one of SOURCES

    @property
    def reads_row(self) -> bool:
        return not self.inner

    @property
    def has_source(self) -> bool:
        return bool(self.source) or any(each.has_source for each in self.inner)

    @property
    def reads_database_of_tenant(self) -> bool:
        return SOURCES.get(self.source) == "tenant" or any(each.reads_database_of_tenant for each in self.inner)

    @property
    def stays_with_caller(self) -> bool:
        return self.kind != "at_owner" and all(each.stays_with_caller for each in self.inner)

    def answer(self, item: int, visitor: Mapping[str, str], rows: Mapping[tuple[str, int], int]) -> str:
        """Return what a call gives without a cache."""
        inner = [each.answer(item, visitor, rows) for each in self.inner]
        parts = [str(rows.get((self.name, item), 0))] if self.reads_row else inner
        return self.text(visitor, [*parts, visitor[SOURCES[self.source]]] if self.source else parts)

    def text(self, visitor: Mapping[str, str], parts: list[str]) -> str:
        return f"{self.name}({' '.join([*(visitor[part] for part in CACHES[self.cache]), *parts])})"


class Step(NamedTuple):
    worker: int
    # The verb is call, refresh, ask_database or ask_missing. Within the open transaction, it is call_inside, write,
    # invalidate, invalidate_text, commit or rollback.
    verb: str
    function: str = ""
    item: int = 0
    visitor: int = 0


class Plan:
    def __init__(self, seed: int, fleet: Fleet) -> None:
        self._random = random.Random(seed)
        self._fleet = fleet
        self.is_async = seed % 3 == 2
        self.vary_form = self._random.choice(VARY_FORMS)
        self.functions: dict[str, Function] = {}
        for number in range(FUNCTIONS):
            self.functions[f"part_{number}"] = self._draw_function(number)
        self.steps: list[Step] = []
        while len(self.steps) < STEPS:
            self._add_calls()
            self._random.choice([self._add_transaction] * 3 + [self._add_refresh, self._add_questions])()

    def _draw_function(self, number: int) -> Function:
        choice = self._random.choice
        inner = []
        if number >= FUNCTIONS // 3:
            inner = self._random.sample(list(self.functions.values()), choice([1, 2]))
        cache = choice(["plain", "plain", *CACHES])
        kinds = ["cached", "cached", "closure", "cached_many"]
        # 0.14.0 does not see what a template's helper reads from `context.parent`.
        sources = [each for each in SOURCES if not (each == "template" and self._fleet.has_older_worker)]
        if not (inner and self._fleet.has_older_worker):  # nothing shows that an older release has loaded a key
            kinds.append("get_or_load")
        source = choice([""] * 2 * len(sources) + sources)
        if cache == "users" and (
            SOURCES.get(source) == "tenant" or any(each.reads_database_of_tenant for each in inner)
        ):
            cache = "both" if self._fleet.has_older_worker else cache  # 0.14.0 assumes any `vary` covers the tenant
        if self._fleet.has_older_worker and kinds[-1] == "get_or_load" and source:
            kinds.pop()
        if cache == "plain" and not (self.is_async or source or any(each.has_source for each in inner)):
            kinds.append("at_owner")
        return Function(f"part_{number}", cache, choice(kinds), inner, source)

    def _add_calls(self, writer: int | None = None) -> None:
        choice = self._random.choice
        for _ in range(self._random.randrange(8)):
            step = Step(
                self._random.randrange(self._fleet.workers),
                "call",
                choice(list(self.functions)),
                self._random.randrange(ITEMS),
                self._visitor(),
            )
            if writer is not None and choice([True, False]):
                step = step._replace(worker=writer, verb="call_inside")
            self.steps.append(step)

    def _add_questions(self) -> None:
        """Add calls with the session of a tenant's own database, and one whose item is no longer found."""
        choice = self._random.choice
        workers = range(self._fleet.workers - self._fleet.has_older_worker)
        for _ in range(4):
            way = choice(["ignored", "held", "named", "get_or_load"])
            self.steps.append(Step(choice(workers), "ask_database", way, choice(range(ITEMS)), self._visitor()))
        self.steps.append(Step(choice(workers), "ask_missing", item=len(self.steps)))

    def _add_refresh(self) -> None:
        """Add a commit after which one visitor refreshes the result, and nobody invalidates it."""
        choice = self._random.choice
        writer = self._random.randrange(self._fleet.workers - self._fleet.has_older_worker)
        function = choice([each for each in self.functions.values() if each.reads_row])
        if function.kind not in ("cached_many", "get_or_load"):  # they have no `refresh`
            row = function.name, choice(range(ITEMS))
            self.steps += Step(writer, "write", *row), Step(writer, "commit")
            self.steps.append(Step(writer, "refresh", *row, self._visitor()))

    def _visitor(self) -> int:
        return self._random.randrange(len(VISITORS))

    def _add_transaction(self) -> None:
        choice = self._random.choice
        writer = self._random.randrange(self._fleet.workers - self._fleet.has_older_worker)
        end = choice(["commit", "rollback"])
        for _ in range(choice([1, 2])):
            row = choice([name for name, each in self.functions.items() if each.reads_row]), choice(range(ITEMS))
            self.steps.append(Step(writer, "write", *row))
            self._add_calls(writer)
            if end == "commit" or choice([True, False]):
                self.steps.append(Step(writer, choice(["invalidate", "invalidate_text"]), *row))
                self._add_calls(writer)
        self.steps.append(Step(writer, end))

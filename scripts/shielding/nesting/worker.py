"""A worker that defines a plan's functions, and takes its steps. It takes the commands of `rig.Worker`."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import importlib
import sys
from pathlib import Path
from typing import Any

import sqlalchemy as sa
from sqlalchemy.orm import Session

import peerage
from shielding.nesting.plan import CACHES, VISITORS, Function, Plan
from shielding.nesting.questions import Questions
from shielding.nesting.sources import PARTS, Sources, in_request, vary_on
from shielding.plan import FLEETS
from shielding.serving import members_of, serve

session: contextvars.ContextVar[Session | None] = contextvars.ContextVar("session", default=None)

# A function without `name=` must stand in a module's source. So each worker writes one.
SOURCE = {
    "cached": "@caches[{cache!r}].cached\n{sync}def {name}(item: int):\n    return {wait}run({name!r}, item)\n",
    "closure": (
        "def make_{name}(name):\n    @caches[{cache!r}].cached\n    {sync}def part(item: int):\n"
        "        return {wait}run(name, item)\n    return part\n{name} = make_{name}({name!r})\n"
    ),
    "at_owner": "@caches[{cache!r}].cached(at_owner=True)\ndef {name}(item: int):\n    return run({name!r}, item)\n",
    "cached_many": (
        "@caches[{cache!r}].cached_many\n{sync}def {name}(items: list[int]):\n"
        "    return {{item: {wait}run({name!r}, item) for item in items}}\n"
    ),
    "get_or_load": "",
}
given: dict[str, Any] = {}  # the objects that this worker passes to that module


class Commands:
    def __init__(self, seed: int, fleet: str, number: int, folder: Path) -> None:
        self._plan = Plan(seed, FLEETS[fleet])
        self._engine = sa.create_engine(f"sqlite:///{folder / 'rows.db'}")
        self._peers = peerage.Peers.from_env()
        self._caches = {
            name: self._peers.cache(name, vary=[vary_on(part, self._plan.vary_form) for part in parts])
            for name, parts in CACHES.items()
        }
        self._writer = contextvars.Context()  # of the request that has the open transaction
        self._runs = 0
        self._questions = Questions(self._peers, folder)
        self._sources = Sources(self._peers, self._questions.engines)
        self._module = self._define(folder / f"worker_{number}")

    def _define(self, folder: Path) -> Any:
        words = {"sync": "async ", "wait": "await "} if self._plan.is_async else {"sync": "", "wait": ""}
        given.update(caches=self._caches, run=self._arun if self._plan.is_async else self._run)
        sources = [SOURCE[each.kind].format(**each._asdict(), **words) for each in self._plan.functions.values()]
        folder.mkdir()
        (folder / "parts.py").write_text(
            "\n".join([f"from {__name__} import given\nglobals().update(given)", *sources])
        )
        sys.path.insert(0, str(folder))
        return importlib.import_module("parts")

    def start(self) -> None:
        self._peers.start()

    def members(self) -> list[dict[str, bool | str]]:
        return members_of(self._peers)

    def stats(self) -> Any:
        return self._peers.stats()

    def runs(self) -> int:
        return self._runs

    # -- the functions -------------------------------------------------------------------------------

    def _run(self, name: str, item: int) -> str:
        function = self._plan.functions[name]
        return self._result(function, item, [self._get(each, item) for each in function.inner])

    async def _arun(self, name: str, item: int) -> str:
        function = self._plan.functions[name]
        return self._result(function, item, [await self._aget(each, item) for each in function.inner])

    def _result(self, function: Function, item: int, parts: list[str]) -> str:
        self._runs += 1
        if function.reads_row:
            query = sa.text("SELECT count(*) FROM change WHERE name = :name AND item = :item")
            with Session(self._engine) as own:
                parts = [str((session.get() or own).scalar(query, {"name": function.name, "item": item}))]
        if function.source:
            parts = [*parts, self._sources.read(function.source)]
        return function.text({name: variable.get() for name, variable in PARTS.items()}, parts)

    def _send(self, function: Function, item: int) -> Any:
        if function.kind != "get_or_load":
            return getattr(self._module, function.name)([item] if function.kind == "cached_many" else item)
        cache = self._caches[function.cache]
        load = cache.aget_or_load if self._plan.is_async else cache.get_or_load
        return load(f"{function.name}:{item}", functools.partial(given["run"], function.name, item))

    def _get(self, function: Function, item: int) -> Any:
        answer = self._send(function, item)
        return answer[item] if function.kind == "cached_many" else answer

    async def _aget(self, function: Function, item: int) -> Any:
        answer = await self._send(function, item)
        return answer[item] if function.kind == "cached_many" else answer

    # -- the steps -----------------------------------------------------------------------------------

    def step(self, verb: str, name: str, item: int, visitor: int) -> Any:
        if verb == "ask_database":
            return self._questions.company(name, VISITORS[visitor]["tenant"], item)
        if verb == "ask_missing":
            return self._questions.deleted_article(item)
        context = contextvars.Context() if verb in ("call", "refresh") else self._writer
        for part, value in VISITORS[visitor].items():
            context.run(PARTS[part].set, value)
        if verb in ("commit", "rollback"):
            self._writer = contextvars.Context()
            return context.run(getattr(context[session], verb))
        if verb == "invalidate_text":
            return context.run(in_request, self._invalidate, self._plan.functions[name], str(item))
        actions = {"write": self._write, "invalidate": self._invalidate, "refresh": self._refresh}
        return context.run(in_request, actions.get(verb, self._call), self._plan.functions[name], item)

    def _call(self, function: Function, item: int) -> Any:
        return asyncio.run(self._aget(function, item)) if self._plan.is_async else self._get(function, item)

    def _refresh(self, function: Function, item: int) -> Any:
        answer = getattr(self._module, function.name).refresh(item)
        return asyncio.run(answer) if self._plan.is_async else answer

    def _write(self, function: Function, item: int) -> None:
        own = session.get() or Session(self._engine)
        session.set(own)
        own.execute(sa.text("INSERT INTO change VALUES (:name, :item)"), {"name": function.name, "item": item})

    def _invalidate(self, function: Function, item: int | str) -> None:
        if function.kind == "get_or_load":
            self._caches[function.cache].delete(f"{function.name}:{item}")
        else:
            getattr(self._module, function.name).invalidate([item] if function.kind == "cached_many" else item)


def main(seed: int, fleet: str, number: int, folder: str) -> None:
    serve(Commands(seed, fleet, number, Path(folder)))

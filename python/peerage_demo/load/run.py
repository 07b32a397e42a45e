"""Makes one measurement: starts a fleet, sends requests, and collects the results."""
from __future__ import annotations

import asyncio
import gc
import json
import math
from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path

from .. import expiries, recorded
from ..upstream import Fetch
from . import counting, schedule
from .client import Answer, ConnectionEnded
from .fleet import Fleet, FleetError, Settings, Worker

TIMEOUT_S = 5.0
AGE_SLACK_S = 0.25


@dataclass(frozen=True)
class Plan:
    settings: Settings
    rate: float = 200.0
    seconds: float = 20.0
    seed: int = 1
    kill_every_s: float | None = None
    recycle_every_s: float | None = None
    join_every_s: float | None = None
    logs: Path | None = None

    def events(self) -> list[schedule.Event]:
        made = [event for kind, every_s in (("kill", self.kill_every_s),
                                            ("recycle", self.recycle_every_s),
                                            ("join", self.join_every_s))
                for event in schedule.events(self.seed, kind, every_s, self.seconds)]
        return sorted(made, key=lambda e: e.due_s)


@dataclass
class Outcomes:
    """Collects the results of the requests. A latency counts from the time when the request was due.
    Otherwise requests that are sent late would make the fleet look fast."""

    requests: int = 0
    wrong: int = 0
    retried: int = 0
    errors: Counter[str] = field(default_factory=Counter)
    tiers: Counter[str] = field(default_factory=Counter)
    events: Counter[str] = field(default_factory=Counter)
    latencies_ms: list[float] = field(default_factory=list)
    hit_latencies_ms: list[float] = field(default_factory=list)
    late_ms: list[float] = field(default_factory=list)
    age_ms_max: float = 0.0
    served: list[tuple[recorded.Stamp, float]] = field(default_factory=list)     # and when it was asked for

    def judge(self, target: schedule.Target, answer: Answer, asked_at: float) -> None:
        """Count a complete answer as right, wrong or an error. `judge_ages` follows for all of them."""
        if answer.status != 200:
            self.errors[f"status {answer.status}"] += 1
            return
        self.tiers[answer.headers.get("peerage-tier", "none")] += 1
        stamp = recorded.find_stamp(answer.body)
        if stamp is None or (stamp.channel, stamp.request) != (target.channel, target.request):
            self.wrong += 1
            return
        self.age_ms_max = max(self.age_ms_max, (answer.first_byte_at - stamp.at) * 1000)
        self.served.append((stamp, asked_at))

    def judge_ages(self, expires_at: Mapping[str, float], ttl_s: float) -> None:
        """No request that begins after a result has expired may get it. A worker that was killed may not have noted
        the expiry. Its function then counts as having taken as long as a request may."""
        for stamp, asked_at in self.served:
            if asked_at > expires_at.get(str(stamp), stamp.at + TIMEOUT_S + ttl_s) + AGE_SLACK_S:
                self.errors["older than its TTL"] += 1


@dataclass(frozen=True)
class Result:
    plan: Plan
    outcomes: Outcomes
    counts: counting.Counts

    def as_json(self) -> dict[str, object]:
        plan, outcomes, counts = self.plan, self.outcomes, self.counts
        fields: dict[str, object] = {
            "nodes": plan.settings.nodes,
            "coordination": plan.settings.coordination,
            "encryption": plan.settings.encryption,
            "rate": plan.rate,
            "seconds": plan.seconds,
            "ttl_s": plan.settings.ttl_s,
            "distinct": counts.distinct,
            "requests": outcomes.requests,
            "errors": sum(outcomes.errors.values()),
            "wrong": outcomes.wrong,
            "retried": outcomes.retried,
            "kills": outcomes.events["kill"],
            "fetches": counts.fetches,
            "lost": counts.lost,
            "needed": counts.needed,
            "fetches_per_key_per_ttl": round(counts.per_key_per_ttl, 3),
            "age_ms_max": round(outcomes.age_ms_max, 1),
            "p50_ms": percentile(outcomes.latencies_ms, 50),
            "p99_ms": percentile(outcomes.latencies_ms, 99),
            "p99_hit_ms": percentile(outcomes.hit_latencies_ms, 99),
        }
        for kind, every_s in (("recycle", plan.recycle_every_s), ("join", plan.join_every_s)):
            if every_s is not None:
                fields[f"{kind}s"] = outcomes.events[kind]
        return fields


def percentile(values: list[float], rank: float) -> float:
    """The nearest rank, so the result is one of the values."""
    if not values:
        return 0.0
    ordered = sorted(values)
    return round(ordered[max(0, math.ceil(rank / 100 * len(ordered)) - 1)], 2)


async def measure(plan: Plan, said: Callable[[str], None],
                  progressed: Callable[[float, Outcomes], None]) -> Result:
    """Run the plan. Calls `said` with a line for each phase, and `progressed` several times a second."""
    events = plan.events()
    joins = sum(e.kind == "join" for e in events)
    said(f"starting {plan.settings.nodes} workers and the upstream")
    async with Fleet(plan.settings, extra_slots=joins, logs=plan.logs) as fleet:
        said(f"all {plan.settings.nodes} ready; measuring {plan.seconds:g} s "
             f"at {plan.rate:g} requests/s")
        generator = _Generator(plan, fleet)
        gc.collect()
        gc.freeze()
        try:
            await generator.run(events, progressed)
            log = await fleet.log()
            generator.outcomes.judge_ages(expiries.read(fleet.expiries), plan.settings.ttl_s)
            counts = counting.count(log, fleet.killed_at, plan.settings.ttl_s)
        finally:
            gc.unfreeze()
        if plan.logs is not None:
            _keep(plan.logs / "fetches.json", log, counts, fleet)
    return Result(plan, generator.outcomes, counts)


def _keep(path: Path, log: list[Fetch], counts: counting.Counts, fleet: Fleet) -> None:
    """Write the data of the count and the extra fetches. The logs of the workers tell why these happened."""
    path.write_text(json.dumps({
        "events": fleet.events,
        "extra": [[asdict(extra), asdict(served)] for extra, served in counts.extra],
        "fetches": [asdict(fetch) for fetch in log],
    }, indent=1))


class _Generator:
    def __init__(self, plan: Plan, fleet: Fleet) -> None:
        self.plan, self.fleet, self.outcomes = plan, fleet, Outcomes()
        self.loop = asyncio.get_running_loop()
        self.arrivals = schedule.arrivals(plan.seed, plan.rate, plan.seconds, schedule.targets())

    async def run(self, events: list[schedule.Event],
                  progressed: Callable[[float, Outcomes], None]) -> None:
        start = self.loop.time() + 0.05
        asked = [asyncio.ensure_future(self.offer(start)),
                 asyncio.ensure_future(self.disturb(start, events))]
        side = asyncio.ensure_future(self.watch(start, progressed))
        try:
            done, left = await asyncio.wait([*asked, side], return_when=asyncio.FIRST_EXCEPTION,
                                            timeout=self.plan.seconds + 60)
            for each in done:
                each.result()
            if left:
                raise FleetError("the run did not end within 60 s after its last request")
        finally:
            for each in (*asked, side):
                each.cancel()
            await asyncio.gather(*asked, side, return_exceptions=True)

    async def offer(self, start: float) -> None:
        flying: list[asyncio.Future[None]] = []
        try:
            for arrival in self.arrivals:
                due = start + arrival.due_s
                wait = due - self.loop.time()
                if wait > 0:
                    await asyncio.sleep(wait)
                self.outcomes.late_ms.append(max(0.0, (self.loop.time() - due) * 1000))
                flying.append(asyncio.ensure_future(self.ask(arrival, due)))
            await asyncio.gather(*flying)
        finally:
            for one in flying:
                one.cancel()

    async def ask(self, arrival: schedule.Arrival, due: float) -> None:
        self.outcomes.requests += 1
        asked_at = self.loop.time()
        answer = await self.attempt(arrival, asked_at + TIMEOUT_S)
        latency_ms = (self.loop.time() - due) * 1000
        self.outcomes.latencies_ms.append(latency_ms)
        if answer is None:
            return
        if answer.headers.get("peerage-tier", "load") != "load":
            self.outcomes.hit_latencies_ms.append(latency_ms)
        self.outcomes.judge(arrival.target, answer, asked_at)

    async def attempt(self, arrival: schedule.Arrival, give_up_at: float) -> Answer | None:
        """Ask a worker. If the connection ends without an answer, ask another one, as a load balancer
        does."""
        tried: list[Worker] = []
        for _ in range(2):
            up = [w for w in self.fleet.up() if w not in tried]
            if not up:
                self.outcomes.errors["no worker up"] += 1
                return None
            worker = up[arrival.pick % len(up)]
            if tried:
                self.outcomes.retried += 1
            tried.append(worker)
            try:
                return await worker.client.get(arrival.target.path, give_up_at - self.loop.time())
            except asyncio.TimeoutError:
                self.outcomes.errors[f"no answer in {TIMEOUT_S:g} s"] += 1
                return None
            except ConnectionEnded:
                if worker.ending or worker.is_gone:
                    worker.up = False
        self.outcomes.errors["ended twice"] += 1
        return None

    async def disturb(self, start: float, events: list[schedule.Event]) -> None:
        under_way: list[asyncio.Future[None]] = []
        try:
            for event in events:
                await asyncio.sleep(max(0.0, start + event.due_s - self.loop.time()))
                up = [w for w in self.fleet.up() if not w.ending]
                if event.kind == "join":
                    under_way.append(asyncio.ensure_future(self.fleet.join()))
                elif len(up) > 1:
                    act = self.fleet.kill if event.kind == "kill" else self.fleet.recycle
                    under_way.append(asyncio.ensure_future(act(up[event.pick % len(up)])))
                else:
                    continue        # never end the last worker
                self.outcomes.events[event.kind] += 1
            await asyncio.gather(*under_way)
        finally:
            for each in under_way:
                each.cancel()

    async def watch(self, start: float, progressed: Callable[[float, Outcomes], None]) -> None:
        end = start + self.plan.seconds
        while self.loop.time() < end:
            self.fleet.check()
            progressed(max(0.0, self.loop.time() - start), self.outcomes)
            await asyncio.sleep(0.2)
        progressed(self.plan.seconds, self.outcomes)

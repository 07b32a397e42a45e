"""Measures what the upstream and the visitors see in a stampede, a ban and a hang. Lower is better in each row."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ..measure import Row, Size, best_of
from .contenders import CACHES
from .upstream import CREDENTIALS, RETRY_AFTER_S, SHORT_LIFETIME_S, SLOW_S
from .worker import TIMEOUT_S, WORKERS, Outcome, Site, Visit, site

CROWD = 32
FEEDS = 10
GAP_S = 0.025  # the time between the visitors of a steady stream
WAITED_S = TIMEOUT_S / 3

LABELS = {
    "cold": f"{CROWD} callers of a new URL: fetches",
    "expiry": f"{CROWD} callers of an expired URL: fetches",
    "ban": "80 visits during a 429: requests",
    "hang_at_once": "hang: most fetches at once",
    "hang_failures": "hang: failures among 120 visits of expired pages",
    "hang_waits": "hang: those of them that waited",
    "crossed": "two users, in two headers: answers for the wrong one",
    "changing_header": "20 visits with an irrelevant header that changes: fetches",
}
LINES = {label: f"http_clients_traffic_{name}" for name, label in LABELS.items()}

Counts = dict[str, int]  # by contender


class Played(NamedTuple):
    requests: Counts
    outcomes: dict[str, list[Outcome]]


def http_clients_traffic(size: Size) -> Iterator[Row]:
    with site(size, "limited") as running:
        for scenario in _users, _stampedes, _ban, _hang:  # the hang comes last, because it opens our breaker
            for name, counts in scenario(running):
                others: dict[str, float] = dict(counts)
                ours = others.pop("ours")
                best = best_of({who: count for who, count in others.items() if not who.startswith("ours")})
                ratio = None if others[best] else ours + 1  # keeps runs comparable when the baseline is zero
                yield Row(f"http_clients_traffic_{name}", "requests", ours, others, best, ratio_is=ratio)


def _play(
    running: Site, paths: Sequence[str], gap_s: float, headers: Sequence[dict[str, str]] = (), stagger_s: float = 0
) -> Played:
    """Visit the paths with each cache, and give the visits to the workers in turn.

    Each cache begins `stagger_s` after the one before it."""
    upstream = running.upstream
    upstream.requests.clear()
    start = time.monotonic() + 0.2
    plans: list[list[Visit]] = [[] for _ in running.workers]
    for place, contender in enumerate(CACHES):
        for number, path in enumerate(paths):
            at = start + place * stagger_s + number * gap_s
            visit = Visit(contender, upstream.url(contender, path), at, headers[number] if headers else {})
            plans[number % WORKERS].append(visit)
    for worker, plan in zip(running.workers, plans, strict=True):
        plan.sort(key=lambda visit: visit.at)
        worker.begin("visit_on_time", plan)
    ended: list[tuple[Visit, list[object]]] = []
    for worker, plan in zip(running.workers, plans, strict=True):
        ended += zip(plan, worker.answer(), strict=True)
    outcomes: dict[str, list[Outcome]] = {contender: [] for contender in CACHES}
    for visit, outcome in sorted(ended, key=lambda pair: pair[0].at):
        outcomes[visit.contender].append(Outcome._make(outcome))
    return Played({contender: upstream.requests[contender] for contender in CACHES}, outcomes)


def _users(running: Site) -> Iterator[tuple[str, Counts]]:
    crossed = dict.fromkeys(CACHES, 0)
    for name in CREDENTIALS:
        _play(running, [f"page/{name}"], 0, [{name: "ann"}])
        for contender, (outcome,) in _play(running, [f"page/{name}"], 0, [{name: "bob"}]).outcomes.items():
            crossed[contender] += outcome.beginning == "ann"
    yield "crossed", crossed
    numbered = [{"X-Visit": str(number)} for number in range(20)]
    yield "changing_header", _play(running, ["page/numbered"] * len(numbered), 0.1, numbered).requests


def _stampedes(running: Site) -> Iterator[tuple[str, Counts]]:
    yield "cold", _play(running, ["slow/page"] * CROWD, 0, stagger_s=SLOW_S).requests
    time.sleep(SHORT_LIFETIME_S)
    yield "expiry", _play(running, ["slow/page"] * CROWD, 0, stagger_s=SLOW_S).requests


def _ban(running: Site) -> Iterator[tuple[str, Counts]]:
    yield "ban", _play(running, [f"busy/{number}" for number in range(80)], GAP_S, stagger_s=SLOW_S).requests
    time.sleep(RETRY_AFTER_S)


def _hang(running: Site) -> Iterator[tuple[str, Counts]]:
    """Three of four visitors ask for an expired feed that each worker has seen. The others ask for new pages."""
    _play(running, [f"feed/{number // WORKERS}" for number in range(FEEDS * WORKERS)], GAP_S)
    time.sleep(SHORT_LIFETIME_S)
    is_new = [number % WORKERS == number // WORKERS % WORKERS for number in range(160)]
    paths = [f"page/new-{number}" if new else f"feed/{number % FEEDS}" for number, new in enumerate(is_new)]
    running.upstream.hangs = True
    outcomes = _play(running, paths, GAP_S).outcomes
    of_feeds = {who: [one for one, new in zip(outcomes[who], is_new, strict=True) if not new] for who in CACHES}
    yield "hang_at_once", {who: running.upstream.most_hanging[who] for who in CACHES}
    yield "hang_failures", {who: sum(one.status != 200 for one in of_feeds[who]) for who in CACHES}
    yield "hang_waits", {who: sum(one.took_s > WAITED_S for one in of_feeds[who]) for who in CACHES}

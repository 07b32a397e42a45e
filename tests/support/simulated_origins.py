"""A simulated fleet whose workers call two named origins: one with POSTs, and one with reads that all miss."""

import dataclasses
from collections import Counter

from rig.simulated_fleet import TICK_S, SimulatedFleet

from peerage import ThrottledError
from peerage._keys.key_values import escaped
from peerage._monitoring.diagnosis import origins, traffic, upstreams

ORIGINS = "https://chat.example", "https://feed.example"


@dataclasses.dataclass
class Upstream:
    """How an origin answers, and how many requests it gets in a second."""

    status: int = 200
    takes_s: float = 0
    rate: float = 4
    is_refused: bool = False  # by a limit of its throttle


class Fetch:
    def __init__(self, clock, origin, usage, takes_s):
        self.since = clock.now
        self.origin = origin
        self.usage = usage
        self.takes_s = takes_s  # None: as long as its upstream does
        self.is_answered = False
        self._clock = clock

    @property
    def unanswered_s(self):
        return 0.0 if self.is_answered else self._clock.now - self.since


class FleetWithOrigins(SimulatedFleet):
    """`outcomes` has what the callers of each origin have got. An origin whose throttle is paused refuses them."""

    def __init__(self, peers, monkeypatch, random):
        self.upstreams = {origin: Upstream() for origin in ORIGINS}
        self.outcomes = {origin: Counter() for origin in ORIGINS}
        self.timeout_s = 60
        self._open = []
        self._due = dict.fromkeys(ORIGINS, 0.0)
        named = {origin: upstreams.NamedUpstream(origin, "c", is_called=True) for origin in ORIGINS}
        monkeypatch.setattr(upstreams, "named", named)
        super().__init__(peers, monkeypatch, random, functions=())

    def start(self, address, **options):
        super().start(address, **options)
        worker = self.workers[-1]
        for origin in ORIGINS:
            worker.usages[origin] = usage = traffic.Traffic(self._node.figures.names_of("c"), origin)
            usage.tally += b"/" + escaped(origin)
            worker.figures.watch(usage)

    def set(self, origin, **changes):
        vars(self.upstreams[origin]).update(changes)

    def send(self, origin, takes_s=None):
        fetch = Fetch(self.clock, origin, self._random.choice(self.workers).usages[origin], takes_s)
        if self.throttles.get(origin, {}).get("paused_seconds") or self.upstreams[origin].is_refused:
            self._end(fetch, traffic.REFUSED, ThrottledError)
        else:
            fetch.usage.fetches.add(fetch)
            self._open.append(fetch)

    def call(self):
        for origin, upstream in self.upstreams.items():
            self._due[origin] += TICK_S * upstream.rate
            while self._due[origin] >= 1:
                self._due[origin] -= 1
                self.send(origin)
        self.clock.now += 0.001
        self._open = list(filter(self._goes_on, self._open))

    def _goes_on(self, fetch):
        upstream = self.upstreams[fetch.origin]
        if fetch.unanswered_s >= (fetch.takes_s or upstream.takes_s):
            fetch.is_answered = True
            failure = f"HTTP {upstream.status}" if upstream.status >= 500 else None
            self._end(fetch, traffic.FAILED if failure else traffic.ANSWERED, failure)
        elif fetch.unanswered_s >= self.timeout_s:
            self._end(fetch, traffic.FAILED, TimeoutError)
        return fetch in fetch.usage.fetches

    def _end(self, fetch, outcome, failure):
        usage = fetch.usage
        usage.fetches.discard(fetch)
        if outcome != traffic.REFUSED:
            usage.count_fetch(fetch, is_good=failure is None)
        reason = "method" if fetch.origin == ORIGINS[0] else origins.MISS
        if outcome == traffic.REFUSED:
            usage.count_refusal(failure)
        elif failure is not None:
            usage.count_failed_run(failure, self.clock.now)
        elif self.upstreams[fetch.origin].status == 401:
            reason = "status"
            usage.note(origins.DETAIL + reason)
        usage.count_request(outcome, reason)
        self.outcomes[fetch.origin][outcome] += 1

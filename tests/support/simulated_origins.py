"""A simulated fleet whose workers call two named origins: one with POSTs, and one with reads that all miss."""

import dataclasses
from collections import Counter

from rig.simulated_fleet import TICK_S, SimulatedFleet

from peerage import ThrottledError
from peerage._monitoring.diagnosis import traffic, upstreams
from peerage.http._caching.origin_counts import Origin

ORIGINS = "https://chat.example", "https://feed.example"
STREAM_PARTS = 4
FIRST_OUTCOME = 3  # the first outcome's value in `enum http_outcome`


@dataclasses.dataclass
class Upstream:
    """How an origin answers one kind of request, and how many of those it gets in a second."""

    origin: str
    method: str = "POST"
    model: str = ""
    status: int = 200
    takes_s: float = 0
    rate: float = 4
    is_refused: bool = False  # whether a limit of the origin's throttle refuses the requests
    gap_s: float | None = None  # if set, the origin streams its responses, with this time between their parts
    spread: float = 1  # a response is slower or faster by up to this factor
    stray: tuple[int, ...] = ()  # statuses that some visitors get; each status goes to a tenth of them
    due: float = 0


@dataclasses.dataclass
class Fetch:
    upstream: Upstream
    counts: Origin
    sending: object
    since: float  # when the fetch last heard from the upstream
    takes_s: float | None  # None means that the upstream's `takes_s` applies
    factor: float
    parts: int = 0


class FleetWithOrigins(SimulatedFleet):
    """A simulated fleet that calls origins. `outcomes` counts what the callers of each origin have got.

    Calls are refused while their origin's throttle is paused. `upstreams` has one kind of request for each origin,
    under the origin's name, unless the test passes `kinds`.
    """

    def __init__(self, peers, monkeypatch, random, kinds=None):
        self.upstreams = kinds or {
            origin: Upstream(origin, method) for origin, method in zip(ORIGINS, ("POST", "GET"), strict=True)
        }
        self.outcomes = {origin: Counter() for origin in ORIGINS}
        self.sent = Counter()  # counts the requests by kind
        self.timeout_s = 60
        self._open = []
        named = {origin: upstreams.NamedUpstream(origin, "c", is_called=True) for origin in ORIGINS}
        monkeypatch.setattr(upstreams, "named", named)
        super().__init__(peers, monkeypatch, random, functions=())

    def start(self, address, **options):
        super().start(address, **options)
        worker = self.workers[-1]
        worker.counts = {origin: Origin(self._node.figures.names_of("c"), origin) for origin in ORIGINS}
        for counts in worker.counts.values():
            counts.clock = self.clock.monotonic
            worker.figures.watch(counts.usage)

    def set(self, kind, **changes):
        vars(self.upstreams[kind]).update(changes)

    def send(self, kind, takes_s=None):
        upstream = self.upstreams[kind]
        counts = self._random.choice(self.workers).counts[upstream.origin]
        self.sent[kind] += 1
        sending = counts.begin(upstream.method.encode(), upstream.model.encode(), 0, upstream.method == "GET")
        factor = upstream.spread ** self._random.uniform(-1, 1)
        fetch = Fetch(upstream, counts, sending, self.clock.now, takes_s, factor)
        names = upstream.origin, f"{upstream.origin}#model {upstream.model}"
        is_paused = any(self.throttles.get(name, {}).get("paused_seconds") for name in names)
        if is_paused or upstream.is_refused:
            error = ThrottledError("refused", reason="paused" if is_paused else "rate", retry_after=1)
            self._end(fetch, traffic.REFUSED, error=error, is_refused=True)
        else:
            sending.sent()
            self._open.append(fetch)

    def call(self):
        for kind, upstream in self.upstreams.items():
            upstream.due += TICK_S * upstream.rate
            while upstream.due >= 1:
                upstream.due -= 1
                self.send(kind)
        self.clock.now += 0.001
        self._open = [fetch for fetch in self._open if (self._flows if fetch.parts else self._waits)(fetch)]

    def _waits(self, fetch):
        upstream = fetch.upstream
        waited_s = self.clock.now - fetch.since
        if waited_s >= (fetch.takes_s or upstream.takes_s * fetch.factor):
            return self._answer(fetch)
        if waited_s >= self.timeout_s:
            self._end(fetch, traffic.FAILED, error=TimeoutError(), has_failed=True)
        return waited_s < self.timeout_s

    def _answer(self, fetch):
        upstream = fetch.upstream
        status = [*upstream.stray, *[upstream.status] * 10][self._random.randrange(10)]
        is_stream = upstream.gap_s is not None and status == 200
        fetch.sending.head(status, is_stream)
        if status >= 500 or status == 429:
            self._end(fetch, traffic.FAILED, has_failed=True, is_limited=status == 429)
        else:
            self._end(fetch, traffic.ANSWERED, unstored="status" if status >= 400 and upstream.method == "GET" else "")
        if is_stream:
            fetch.sending.follow()
            fetch.sending.note_reading(is_reading=True)
            self._take_part(fetch)
        return is_stream

    def _take_part(self, fetch):
        fetch.sending.note_part(b"data")
        fetch.parts += 1
        fetch.since = self.clock.now

    def _flows(self, fetch):
        waited_s = self.clock.now - fetch.since
        if waited_s >= fetch.upstream.gap_s * fetch.factor:
            self._take_part(fetch)
        elif waited_s >= self.timeout_s:
            fetch.sending.end_body(False, fetch.counts.usage.note_cause(TimeoutError))
            return False
        if fetch.parts == STREAM_PARTS:
            fetch.sending.end_body(True, "")
        return fetch.parts < STREAM_PARTS

    def _end(self, fetch, outcome, **fields):
        fetch.sending.end(**fields)
        reason = ("uri-miss", fields.get("unstored", "")) if fetch.upstream.method == "GET" else ("method", "method")
        fetch.counts.request(FIRST_OUTCOME + traffic.OUTCOMES.index(outcome), *reason, False)
        self.outcomes[fetch.upstream.origin][outcome] += 1

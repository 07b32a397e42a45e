"""Measures how well a quota uses an upstream that limits requests and tokens, and what an entry with a cost takes."""

from __future__ import annotations

import contextlib
import http.server
import threading
import time
from collections.abc import Iterator
from typing import Any

from . import rivals
from .measure import Row, Size, best_of, row_of
from .nodes import Process
from .throttle_costs import cpu_of_call, prepared_caller
from .verbs import fleet

TOKENS = 100_000  # in TOKENS_PERIOD_S
TOKENS_PERIOD_S = 2
REQUESTS_PER_S = 100
REQUESTS_BURST = 20
ANSWER_S = 0.05
LEAST_USED = 95
# A request arrives a little after its turn, so both throttles stay 2% below the upstream's limits.
RATE = {"rate": "98/s", "burst": 15}
WITHOUT_QUOTA = "a pause at each 429"
THROTTLES: dict[str, dict[str, Any]] = {"ours": RATE | {"quota": "98000/2s"}, WITHOUT_QUOTA: RATE}
STRATEGIES = "fixed-window", "sliding-window-counter"


class Bucket:
    def __init__(self, size: float, per_second: float) -> None:
        self.size = size
        self.per_second = per_second
        self._level = size
        self._filled = time.monotonic()

    def add(self, amount: float) -> None:
        now = time.monotonic()
        refilled = min(self._level + (now - self._filled) * self.per_second, self.size)
        self._level = min(refilled + amount, self.size)
        self._filled = now

    def seconds_until(self, amount: float) -> float:
        """Return how long it takes until the bucket has this amount."""
        self.add(0)
        return max(amount - self._level, 0) / self.per_second


class Model(http.server.ThreadingHTTPServer):
    """A mock of a language model's API. It reserves a request's tokens, and refunds the unused ones."""

    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), ModelRequest)
        self.refusals = 0
        self._lock = threading.Lock()
        self._tokens = Bucket(TOKENS, TOKENS / TOKENS_PERIOD_S)
        self._requests = Bucket(REQUESTS_BURST, REQUESTS_PER_S)
        self._used = 0
        self._arrivals: list[float] = []

    def reserve(self, tokens: int) -> float:
        """Return 0 if the request may run, or else the seconds until it could."""
        with self._lock:
            self._arrivals.append(time.monotonic())
            wait_s = max(self._tokens.seconds_until(tokens), self._requests.seconds_until(1))
            if wait_s:
                self.refusals += 1
            else:
                self._tokens.add(-tokens)
                self._requests.add(-1)
            return wait_s

    def settle(self, reserved: int, used: int) -> None:
        with self._lock:
            self._tokens.add(reserved - used)
            self._used += used

    def percent_used(self) -> float:
        """Return the used share of all tokens that there were, from the first request to the last."""
        seconds = self._arrivals[-1] - self._arrivals[0]
        return 100 * self._used / (TOKENS + seconds * self._tokens.per_second)


class ModelRequest(http.server.BaseHTTPRequestHandler):
    """Answers `GET /RESERVED/USED`."""

    protocol_version = "HTTP/1.1"
    server: Model

    def do_GET(self) -> None:
        reserved, used = map(int, self.path.split("/")[1:])
        if wait_s := self.server.reserve(reserved):
            self.send_response(429)
            self.send_header("Retry-After", f"{wait_s:.3f}")
        else:
            time.sleep(ANSWER_S)
            self.server.settle(reserved, used)
            self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *arguments: object) -> None:
        pass


def run_model(workers: list[Process], limits: dict[str, Any], seconds: int) -> Model:
    with Model() as model:
        threading.Thread(target=model.serve_forever, daemon=True).start()
        try:
            for worker in workers:
                worker.begin("ask_model", model.server_port, seconds, limits)
            for worker in workers:
                worker.answer()
        finally:
            model.shutdown()
    return model


def quota_use(size: Size) -> Iterator[Row]:
    with fleet(size, ["throttle_node"] * 4, 4) as workers:
        ours, theirs = (run_model(workers, limits, size.calls(15, 1)) for limits in THROTTLES.values())
    used = ours.percent_used()
    others = {WITHOUT_QUOTA: theirs.percent_used(), "least": LEAST_USED}
    yield Row("quota_use_tokens", "% of the quota", used, others, "least", 1.0, ratio_is=LEAST_USED / used)
    others = {WITHOUT_QUOTA: theirs.refusals}
    share = ours.refusals / max(theirs.refusals, 1)
    yield Row("quota_use_refusals", "answers", ours.refusals, others, WITHOUT_QUOTA, 0.0, ratio_is=share)


def quota_entry(size: Size) -> Iterator[Row]:
    """Compare the CPU time of all four workers with that of one worker and Redis."""
    with contextlib.closing(rivals.Redis()) as redis, fleet(size, ["throttle_node"] * 4, 4) as workers:
        import limits  # noqa: F401 - without it, the row is left out

        caller = prepared_caller(workers)
        caller("prepare_costs", redis.port)
        fleet_pids = [worker.pid for worker in workers]
        pids = dict.fromkeys(["estimate", "settled"], fleet_pids)
        pids |= {name: [caller.pid, redis.pid] for name in STRATEGIES}
        timed: dict[str, list[float]] = {name: [] for name in pids}
        for _ in range(size.calls(31, 1)):
            for name, processes in pids.items():
                timed[name].append(cpu_of_call(caller, processes, name, size.calls(1000, 10)))
        round_trips = caller("count_round_trips", size.calls(200, 10))
    for name in "estimate", "settled":
        figures = {"ours": timed[name]} | {strategy: timed[strategy] for strategy in STRATEGIES}
        row = row_of(f"quota_entry_{name}", "us CPU", figures, STRATEGIES[0], 0.7)
        row.against = best_of(row.others)
        yield row
    yield Row("quota_entry_round_trips", "round trips", round_trips, {"limit": 1}, "limit", 1.0)

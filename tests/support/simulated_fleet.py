"""A fleet on a simulated clock. Its workers keep real statistics, and only the engine's part is faked."""

import contextlib
import json
import logging

from peerage import _native
from peerage._monitoring import figures, snapshot, throttle_rows
from peerage._monitoring.diagnosis import failures, traffic
from peerage._node import usage

TICK_S = 0.25
FUNCTIONS = "shop.feed", "shop.price"


class Clock:
    def __init__(self):
        self.now = 1_800_000_000.0

    def time(self):
        return self.now

    monotonic = time


class SimulatedWorker:
    def __init__(self, node, address, started):
        self.address = address
        self.member = _native.Member((address, id(self), int(1000 * started), *[False] * 5, True, False, 0, False))
        self.figures = figures.Figures(node.native)
        self.usages = {name: usage.Usage(node.figures.names_of("c"), name) for name in FUNCTIONS}
        for name, counted in self.usages.items():
            counted.tally += b":" + name.encode()
            self.figures.watch(counted)

    def run(self, name, *, fails, stale_s=None, error=ConnectionError):
        counted = self.usages[name]
        with contextlib.suppress(error), counted.run():
            if fails:
                raise error("https://bank.example/hidden?token=hidden")
        counted.count_raised(is_expected=not fails)
        if fails and stale_s:
            counted.note_stale(b"key", stale_s, 0)

    def answer(self):
        return json.loads(self.figures.answer("figures"))


class SimulatedFleet:
    """Simulates the workers of a fleet.

    For each function, `failing` has the share of runs that fail, and `rates` the runs per second in the whole fleet.
    """

    def __init__(self, peers, monkeypatch, random, functions=FUNCTIONS):
        self.clock = Clock()
        for module in figures, usage, failures, traffic:
            monkeypatch.setattr(module, "time", self.clock)
        self._cache = peers.cache("c")
        self._node = peers._node
        self._random = random
        self._ticks = 0
        self._said = {}
        self._deaths = []  # the deaths as the host's files record them
        self.workers = []
        self.rates = dict.fromkeys(functions, 8)
        self.failing = {}
        self.throttles = {}  # for each throttle, the fields in which its report differs from an idle report
        for number in range(4):
            self.start(f"10.0.0.1:{7946 + number}")
        self.wait(10)

    def start(self, address, *, as_others_log_it="joined"):
        self.clock.now += 0.01
        new = SimulatedWorker(self._node, address, self.clock.now)
        new.figures.deaths = lambda: self._deaths
        self.log(f"{address} {as_others_log_it}", logging.DEBUG)
        for other in self.workers:
            new.figures.hear(logging.DEBUG, f"{other.address} joined")
        self.workers.append(new)

    def log(self, line, level=logging.INFO):
        for worker in self.workers:
            self.clock.now += 0.001
            worker.figures.hear(level, line)

    def kill(self, worker, *, is_missed=True):
        """Kill a worker, and replace it. Without `is_missed`, that is so quick that no other worker sees it down."""
        self._die(worker)
        if is_missed:
            self.log(f"{worker.address} is down")
        self.start(worker.address, as_others_log_it="joined" if is_missed else "was started anew")

    def kill_all(self):
        """Kill all workers at once, so that none sees a death, and replace them."""
        killed = list(self.workers)
        for worker in killed:
            self._die(worker)
        for worker in killed:
            self.start(worker.address)

    def _die(self, worker):
        self.workers.remove(worker)
        beaten_at = max(self.clock.now - self._random.random(), worker.member.started_ms / 1000)
        self._deaths.append((worker.address, beaten_at, self.clock.now + 0.05))

    def reload(self):
        for worker in list(self.workers):
            self.workers.remove(worker)
            self.log(f"{worker.address} left")
            self.start(worker.address)

    def wait(self, seconds):
        """Let time pass. Each worker ticks once a second at its own offset, and the monitor polls in each step."""
        for _ in range(round(seconds / TICK_S)):
            self.clock.now += TICK_S
            self._ticks += 1
            self.call()
            self.workers[self._ticks % len(self.workers)].figures.tick()
            if self._ticks % round(figures.STEP_S / TICK_S) == 0:
                self._said = {worker.address: worker.answer() for worker in self.workers}

    def call(self):
        """Make the calls of one tick."""
        for name, rate in self.rates.items():
            for _ in range(int(self._ticks * TICK_S * rate) - int((self._ticks - 1) * TICK_S * rate)):
                self.clock.now += 0.001
                fails = self._random.random() < self.failing.get(name, 0)
                self._random.choice(self.workers).run(name, fails=fails)

    def snapshot(self):
        reports = [throttle_rows.idle_report(name) | fields for name, fields in self.throttles.items()]
        members = [worker.member for worker in self.workers]
        return snapshot.take(snapshot.Survey(self.clock.now, members, self._said, set(), {}, reports))

    def verdict(self):
        return self.snapshot()["verdict"]

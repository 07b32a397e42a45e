"""The figures of one worker, for people who look at the fleet: its caches and functions, the last minutes, the last
events.

Each worker keeps these figures for itself. They are sent only if another worker asks (STATS in docs/dev/PROTOCOL.md).
So workers that share a web port give the same page, whichever of them is asked, and the history is there when an
operator opens it.
"""

from __future__ import annotations

import json
import os
import platform
import socket
import time
import weakref
from array import array
from collections import deque
from collections.abc import Callable, Iterable
from functools import reduce
from itertools import zip_longest
from typing import TYPE_CHECKING, Any, Protocol, cast

from .. import _native
from .diagnosis import upstreams
from .diagnosis.ledger import UsageLedger
from .diagnosis.rows import WorkerRow, for_sending, latest_of, table_of
from .diagnosis.traffic import Traffic
from .._keys.keys import Names
from .._node import told_stats, tracing
from .._node.usage import NAMES_MAX, Findings, Totals, Uncached, Usage

if TYPE_CHECKING:
    from .._node.node import Node
    from .._node.processes._unknown_server import UnknownServer
    from .diagnosis.latest_runs import LatestRuns
    from .diagnosis.series import MetricSeries, Point
    from .diagnosis.throttle_series import ThrottleSeries
    from .diagnosis.unhit import Detector

STEP_S = 2
STEPS = 150                 # five minutes
NOW_STEPS = 3               # the figures of this moment are an average, or they would flicker
FRESH_STEPS = 3             # the last steps, which come with those figures, so that charts go on
LATEST_STEPS = 30           # earlier runs say nothing on whether a function fails now
SHOWN = 60                  # caches and functions that a worker names
CALLED_SHOWN = 4 * SHOWN    # a function that is slow at one worker has its hits at the others
EVENTS = 60
BRIEF_MAX = 1000

# One step of a cache or function. Of a worker, it is the sum of these, and `evicted` and `bytes` are its own.
# The previous release reads the fields by position, so a new one goes to the end.
FIELDS = ("requests", "hits", "runs", "failed", "seconds", "longest", "evicted", "bytes", "waited")
RATES = FIELDS[:-2]         # these are also told per second
WIDTH = len(FIELDS)
WAITED = FIELDS.index("waited")
LONGEST = FIELDS.index("longest")       # steps are added up, but of this field the greatest counts
NODE = ("", "")             # the name under which the worker's own steps are kept

Name = tuple[str, str]      # of a cache, and of its function or ""


def added(row: Iterable[float], more: Iterable[float]) -> list[float]:
    """Two rows of FIELDS together."""
    return [max(a, b) if i == LONGEST else a + b for i, (a, b) in enumerate(zip_longest(row, more, fillvalue=0.0))]


class Steps:
    """The last minutes of one name, as flat numbers: they take 80 bytes a step. Idle steps take none."""

    __slots__ = ("_numbers",)

    def __init__(self) -> None:
        self._numbers = array("d")

    def add(self, step: int, values: Iterable[float]) -> None:
        self._numbers.extend((step, *values))
        while self._numbers and self._numbers[0] <= step - STEPS:
            del self._numbers[: WIDTH + 1]

    def since(self, step: int) -> list[list[float]]:
        """[step, *FIELDS] of each step that is later."""
        rows = array("d", self._numbers)
        found = [list(rows[at : at + WIDTH + 1]) for at in range(0, len(rows), WIDTH + 1)]
        return [row for row in found if row[0] > step]

    def sum(self, since: int) -> list[float]:
        """Of all steps later than `since`."""
        return reduce(added, (row[1:] for row in self.since(since)), [0.0] * WIDTH)


class Polled(Protocol):
    """Describes a database that is polled for the writes of other programs (_databases/polling/service.py)."""

    def report(self) -> Any: ...
    def covers(self, table: str, /) -> bool: ...


class Figures:
    """The `Recorder` of `_node/seams.py`."""

    def __init__(self, native: _native.Node) -> None:
        self.native = native
        self.uncached = Uncached(native)
        self.unfollowed = Findings()        # what results with `tables=True` can't follow
        self._detector: Detector | None = None
        self._usages: list[weakref.ref[Usage]] = []
        self.owned: weakref.WeakSet[Any] = weakref.WeakSet()        # each has the names that run `here`
        self.schedules: Callable[[], list[dict[str, Any]]] = list
        self.deaths: Callable[[], list[Any]] = list     # of this host's workers (processes/_state/life_signs.py)
        # The engine's figures. A process that makes a throttle adds what only its callers know.
        self.describe_throttles: Callable[[_native.Node], list[dict[str, Any]]] = _native.throttle_rows
        self._wide_writes: dict[str, int] = {}      # see `WorkerRow`
        self.polled: dict[str, Polled] = {}
        self._brief: deque[Usage] = deque(maxlen=BRIEF_MAX)     # new in this step,
        self._counted = self._brief                             # and in the one before
        self.reset()

    @property
    def detector(self) -> Detector:
        """The detector of functions and views that never hit. A process without those need not load it."""
        if self._detector is None:
            from .diagnosis.unhit import Detector

            self._detector = Detector(self)
        return self._detector

    def reset(self) -> None:
        """As before the first start: after a fork, and when the node is opened again."""
        self._step = 0
        self._unknown_server: UnknownServer | None = None
        self.uncached.reset()
        self.unfollowed.reset()
        if self._detector is not None:
            self._detector.reset()
        self._steps: dict[Name, Steps] = {}
        # A fork's child has the counts of its parent.
        for origin in self._origins():
            origin.reset()
        self._before = weakref.WeakKeyDictionary({usage: usage.totals() for usage in self._live()})
        self._ledger = UsageLedger(self.native, self._live())
        # Each is made at its first reading, so a process without metrics need not load them.
        self._series: dict[str, MetricSeries] = {}
        self._throttle_series: dict[str, ThrottleSeries] = {}
        self._evicted = 0.0
        self._losses = deque([dict.fromkeys(LOSSES, 0.0)], maxlen=STEPS)      # their counts at each step
        self._now = b""             # the answer to "figures", the same for a whole step
        self._now_at = 0.0          # when it was made
        self._events: deque[tuple[float, int, str]] = deque(maxlen=EVENTS)

    def begin(self, node: Node) -> None:
        """Hear that the node has started."""
        self.deaths, self._unknown_server = node._restart.read_deaths, node.unknown_server
        if api := tracing._api("opentelemetry.metrics"):
            from .diagnosis import telemetry

            telemetry.export(api, self, self.native)

    def _has_unknown_server(self) -> bool:
        return self._unknown_server is not None and self._unknown_server.is_found

    def watch(self, usage: Usage, is_brief: bool = False) -> None:
        """`is_brief`: it may be gone before the next step, as in `peerage.cache("pages").get(key)`. So it is kept for a
        whole step, to be counted."""
        self._usages.append(weakref.ref(usage, self._usages.remove))
        usage.uncached, usage.unfollowed = self.uncached, self.unfollowed
        if is_brief:
            self._brief.append(usage)

    def hear(self, level: int, line: str) -> None:
        """An event: a line of the node's log."""
        self._events.append((time.time(), level, line))

    def events(self) -> list[tuple[float, int, str]]:
        return list(self._events)

    def _live(self) -> list[Usage]:
        return [usage for ref in list(self._usages) if (usage := ref()) is not None]

    def _origins(self) -> list[Traffic]:
        return [usage for usage in self._live() if isinstance(usage, Traffic)]

    def caches(self) -> list[str]:
        return sorted({usage.cache for usage in self._live()})

    def all_names(self) -> list[Names]:
        return [usage.names for usage in self._live()]

    def names_of(self, cache: str) -> Names | None:
        """How the cache of this name names its keys."""
        return next((usage.names for usage in self._live() if usage.cache == cache), None)

    # -- the callback thread, once a second ----------------------------------------------------------

    def tick(self) -> None:
        step = int(time.time() // STEP_S)       # by wall time, so that the steps of all workers fit together
        if step == self._step:
            return
        if step < self._step:       # the clock was set back
            self._steps.clear()
        self._step = step
        sums: dict[Name, list[float]] = {NODE: [0.0] * WIDTH}
        changed = []
        for usage in self._live():
            now, before = usage.totals(), self._before.get(usage, Totals())
            if now == before:
                continue
            self._before[usage] = now
            changed.append(usage)
            if usage.observer is not None:
                usage.observer.time_again()
            *counts, waited = (a - b for a, b in zip(now, before))
            more = [*counts, usage.take_longest(), 0.0, 0.0, waited]
            for name in {NODE, (usage.cache, ""), (usage.cache, usage.function)}:
                sums[name] = added(sums.get(name, [0.0] * WIDTH), more)
        for origin in self._origins():
            origin.end_step(step, STEPS)
        self._ledger.save(changed)
        self._counted, self._brief = self._brief, deque(maxlen=BRIEF_MAX)
        stats = self.native.stats()
        sums[NODE][6:8] = stats["evicted"] - self._evicted, stats["cache_bytes"]
        self._evicted = stats["evicted"]
        losses = {name: stats[name] for name in LOSSES}
        self._losses.append(self._losses[-1] if losses == self._losses[-1] else losses)
        for name, row in sums.items():
            self._steps.setdefault(name, Steps()).add(step, row)
        self._now = b""
        if step % STEPS == 0:
            self._steps = {name: steps for name, steps in self._steps.items() if steps.since(step - STEPS)}

    # -- answers -------------------------------------------------------------------------------------

    def answer(self, question: str) -> bytes | None:
        """The answer to another worker. None: this release does not know the question."""
        what, _, rest = question.partition(" ")
        if what == "figures":
            if not (now := self._now) or rest == "fresh":
                self._now_at = time.monotonic()
                now = self._now = _encoded(self.now())
            return b'{"age_seconds":%.3f,%b' % (time.monotonic() - self._now_at, now.removeprefix(b"{"))
        readers: dict[str, Callable[[], Any]] = {
            "usage": lambda: self.usage_rows(rest),
            "series": self.read_series,
            "uncached": self.findings,
            "role": lambda: {"unknown_server": self._has_unknown_server()},
            "throttles": self.throttles,
            "throttle_series": self._read_throttle_series,
            "schedules": self.schedules,
            "history": lambda: self.history(*json.loads(rest)),
        }
        if self.polled:
            readers["polls"] = self.polls
        return _encoded(readers[what]()) if what in readers else None

    def findings(self) -> list[dict[str, Any]]:
        """Return the lines for `explain`: why something is not cached, and what a cached result can't follow."""
        return [*self.uncached.recent(), *(row | {"is_cached": True} for row in self.unfollowed.recent())]

    def usage_rows(self, name: str = "") -> list[WorkerRow]:
        """Return the hits, misses and memory of each function, view and cache in this worker, or of those with a name."""
        rows = self._ledger.rows(self._live(), name)
        for row in rows if self.polled else ():
            tables = filter(None, map(table_of, row["outdated_by"]))
            row["polled"] = list(filter(self.is_polled, tables))
        for row in rows if self._wide_writes else ():
            read = {*row["tables"], *filter(None, map(table_of, row["outdated_by"]))}
            row["wide_writes"] = {table: count for table in read if (count := self._wide_writes.get(table))}
        return list(map(for_sending, rows))

    def count_wide_write(self, table: str) -> None:
        """Count a commit that invalidates all rows of a table, although rows are followed."""
        if table in self._wide_writes or len(self._wide_writes) < NAMES_MAX:
            self._wide_writes[table] = self._wide_writes.get(table, 0) + 1

    def is_polled(self, table: str) -> bool:
        """Return whether the writes of other programs to a table are noticed."""
        return any(database.covers(table) for database in list(self.polled.values()))

    def polls(self) -> list[Any]:
        """Return who polls each database for the writes of other programs, and when that last succeeded."""
        return [report for each in list(self.polled.values()) if (report := each.report()) is not None]

    def throttles(self) -> list[dict[str, Any]]:
        """Return this worker's report on each throttle that it has used lately."""
        return self.describe_throttles(self.native)

    def read_series(self) -> list[Point]:
        """Return the present values of the metrics `peerage_function_*` in this worker."""
        from .diagnosis.series import MetricSeries

        new = MetricSeries(lambda: self._ledger.rows(self._live(), is_bounded=False))
        return self._series.setdefault("made", new).read()

    def _read_throttle_series(self) -> list[dict[str, Any]]:
        from .diagnosis.throttle_series import ThrottleSeries

        return self._throttle_series.setdefault("made", ThrottleSeries(self.native.stats, self.throttles)).read()

    def now(self) -> dict[str, Any]:
        from .._node.processes import _unreachable

        stats = self.native.stats()
        recent, all_ = self._step - NOW_STEPS, self._step - STEPS
        rates = {name: steps.sum(recent) for name, steps in self._steps.copy().items()}
        sums = {name: steps.sum(all_) for name, steps in self._steps.copy().items() if name[1]}
        running: dict[Name, list[float]] = {}
        for usage in self._live():
            for since in usage.run_starts():
                running.setdefault((usage.cache, usage.function), []).append(time.monotonic() - since)
        caches: list[list[Any]] = [[name[0], *_per_second(rates[name][:4])] for name in rates if name[0] and not name[1]]
        functions: list[list[Any]] = [
            [*name, *sums.get(name, [0.0] * WIDTH)[2:6], len(running.get(name, ())), max(running.get(name, [0.0]))]
            for name in {*sums, *running} if name[1]
        ]
        caches = sorted(caches, key=lambda row: -row[1])[:SHOWN]
        latest = self._latest_runs(sums)
        failing = {name for name, runs in latest.items() if runs.failed}      # they come first, however quick they are
        first = failing | {name for name in sums if upstreams.naming(name[1], upstreams.named)}
        called = sorted(sums, key=lambda name: (name not in first, -sums[name][0] - sums[name][2]))[:CALLED_SHOWN]
        # For the worker and its caches it is a rate, and for functions a sum, as their other figures are.
        waited = {name: _per_second(rates[name])[WAITED] for name in (NODE, *((row[0], "") for row in caches)) if name in rates}
        waited |= {name: sums[name][WAITED] for name in called}
        return {
            "pid": os.getpid(), "host": socket.gethostname(), "release": _native.VERSION,
            "python": platform.python_version(),
            "rates": _per_second(rates.get(NODE, [0.0] * WIDTH)[: len(RATES)]),
            "stats": {name: stats[name] for name in STATS + REPLICA_STATS},
            "losses": {name: stats[name] - before for name, before in self._losses[0].items()},
            "names": sum(len(owned.here) for owned in self.owned), "schedules": self.schedules(),
            "throttles": self.throttles() if stats["throttles_names"] else [],
            "uncached": self.uncached.recent(SHOWN), "unfollowed": self.unfollowed.recent(SHOWN),
            "usage": self.usage_rows(), "upstreams": upstreams.rows(),
            "unreachable": [member.line for member in _unreachable.of_node(self.native)],
            "awaited": list(told_stats.numbers(self.native.own_stats("awaited", b""))),
            "unknown_server": self._has_unknown_server(),
            "waited": [[*name, count] for name, count in waited.items() if count],
            "caches": caches,
            "functions": sorted(functions, key=lambda row: ((row[0], row[1]) not in failing, -row[4] - row[7]))[:SHOWN],
            "latest_runs": [[*name, *latest[name]] for name in called if name in latest],
            "calls": [[*name, *sums[name][:2]] for name in called],
            "steps": self.history(*NODE, self._step - FRESH_STEPS - 1), "events": self.events(),
            "deaths": self.deaths(),
        }  # fmt: skip

    def _latest_runs(self, names: Iterable[Name]) -> dict[Name, LatestRuns]:
        """Return the latest runs of each of these functions that has had any lately."""
        from .diagnosis import latest_runs

        found = {}
        for name in names:
            steps = reversed(self.history(*name, self._step - LATEST_STEPS))
            tries = ((runs, failed) for _, _, _, runs, failed, *_ in steps)
            if (counted := latest_runs.count(tries)).runs:
                found[name] = counted
        now = time.monotonic()
        for usage in self._live():
            if runs := found.get((usage.cache, usage.function)):
                failed_ago_s = round(now - usage.last_failure[1], 3) if usage.last_failure else None
                succeeded_ago_s = None if usage.last_good_end is None else round(now - usage.last_good_end, 3)
                found[usage.cache, usage.function] = runs._replace(
                    failed_in_a_row=max(runs.failed_in_a_row, min(usage.failed_in_a_row, runs.failed)),
                    failed_ago_seconds=latest_of(runs.failed_ago_seconds, failed_ago_s),
                    succeeded_ago_seconds=latest_of(runs.succeeded_ago_seconds, succeeded_ago_s))
        return found

    def history(self, cache: str, function: str, since: int) -> list[list[float]]:
        """[step, *FIELDS] of each step later than `since` in which there was something."""
        steps = self._steps.get((cache, function))
        return steps.since(max(since, self._step - STEPS)) if steps is not None else []


def figures_of(node: Node) -> Figures:
    """Return a node's figures. The core knows them only as a `Recorder`."""
    return cast(Figures, node.figures)


STATS = ("entries", "cache_bytes", "cache_bytes_max", "owned_share", "redis_state", "connections_in")
LOSSES = ("evicted_sets", "sets_emptied", "replica_pairs_lost")
REPLICA_STATS = ("under_replicated", "repairs", "entries_repaired", "horizon_seconds", *LOSSES,
                 "sets_at_risk", "journal_state", "journal_durable", "hosts_missing")


def _encoded(found: Any) -> bytes:
    return json.dumps(found, separators=(",", ":")).encode()


def _per_second(sums: Iterable[float]) -> list[float]:
    return [round(value / (NOW_STEPS * STEP_S), 7) for value in sums]

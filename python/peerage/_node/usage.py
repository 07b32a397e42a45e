"""How this process uses its caches and functions: how often it asks, how long functions run, and which of them get
nothing from the cache."""

from __future__ import annotations

import enum
import logging
import time
import zlib
from collections.abc import Iterator
from contextvars import Context, ContextVar
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol
from urllib.parse import quote, unquote

from .call_costs import CallCosts, timed_call
from .._native import MISS, Node
from .._base.greenlets import restore
from .tracing import trace_run

if TYPE_CHECKING:
    from .._native import CachedFunction
    from .._keys.keys import Names

log = logging.getLogger("peerage")

TIERS = ("local", "owner", "backup", "redis", "load")
FETCHED = TIERS[1:-1]
NAMES_MAX = 1000
LABEL_BYTES_MAX = 255
REASONS_MAX = 8     # of one name
CURE, OWN_WRITE = "cure: ", "writes: "      # see `Usage.note`
CALLERS_MAX = 8     # the nearest cached callers of a run, among which the diagnosis looks
STALE_RESULTS_MAX = 64      # of one function, whose age is reported
STALE_REPORTED_S = 60.0     # how long after a failure and its negative_ttl a stale result may count as being served

_innermost: ContextVar[Run | None] = ContextVar("peerage.run", default=None)


class Totals(NamedTuple):
    """They only grow, except for `waited`."""

    lookups: int = 0
    hits: int = 0           # answered from a store
    runs: int = 0           # of the function, in this process
    failed: int = 0
    seconds: float = 0.0    # of all runs together
    waited: int = 0         # see `Usage.waited`


class StaleResult(NamedTuple):
    """A result that has taken the place of a run's exception. The times are those of `time.monotonic`."""

    stored_at: float
    failed_at: float
    reported_until: float


class Observing(Protocol):
    """Samples the calls of a function (_monitoring/diagnosis/observer.py)."""

    def time_again(self) -> None: ...
    def describe(self, row: Any) -> None: ...


class Outcome(enum.Enum):
    """What the exception of a run means."""

    ANSWER = enum.auto()        # `expected` names it
    FAILURE = enum.auto()
    ABORT = enum.auto()         # a failure that looks like a cancellation, but that nobody has asked for
    CANCELLED = enum.auto()     # it stops the caller, so the next caller who waits runs the function


class Judging(Protocol):
    """The call that a run belongs to (_cache/loading/outcomes.py)."""

    @property
    def terms(self) -> Any: ...
    def judge(self, error: BaseException) -> Outcome: ...


def shown(name: str) -> str:
    """Control characters stay quoted: they could change the terminal in which `peerage top` shows them."""
    return name if name.isprintable() else "".join(c if c.isprintable() else quote(c) for c in name)


class Usage:
    """Counts without a lock, so a count may be lost when two threads meet."""

    __slots__ = ("names", "cache", "function", "answers", "misses", "errors", "quick",
                 "runs", "failed", "seconds", "longest", "running", "label", "about", "uncached", "tally", "notes",
                 "observer", "is_dependent", "ignore_locks", "tables", "slices", "unfollowed", "costs", "queries",
                 "waited", "awaited_runs", "kept_answers", "last_failure", "last_success", "stale_results",
                 "last_fault", "last_refusal", "failed_in_a_row", "last_good_end", "__weakref__")  # fmt: skip

    def __init__(self, names: Names, function: str = "") -> None:
        self.names, self.function = names, shown(function)
        self.cache = shown(unquote(names.prefix.lstrip(b"(")))
        self.answers = dict.fromkeys(TIERS, 0)      # by where they came from
        self.misses = self.errors = 0
        # The answers of the tier "load" that came from another caller's run. With `at_owner`, a caller can't tell whether
        # it has started the run. So all its callers count, and the totals subtract one for each of `awaited_runs`.
        self.waited = 0
        self.awaited_runs = 0       # the runs with `at_owner` in this process whose result a caller has waited for
        self.kept_answers = 0       # the answers of that tier that were expected exceptions, kept by `negative_ttl`
        self.last_failure: tuple[type[BaseException] | str, float] | None = None        # its class and its time
        self.last_fault: tuple[type[BaseException] | str, float] | None = None      # the last failure that was no refusal
        self.last_refusal: float | None = None      # when a throttle last refused a run
        self.last_success: float | None = None      # when the last run without a failure began
        self.last_good_end: float | None = None     # when it ended
        self.failed_in_a_row = 0        # since then
        self.stale_results: dict[bytes, StaleResult] = {}       # by key, the latest failure last
        self.quick: list[CachedFunction[..., Any]] = []       # they count the hits that take no step in Python
        self.runs = self.failed = 0
        self.seconds = self.longest = 0.0
        self.costs = CallCosts()
        self.running: set[Run] = set()
        self.label = self.function or self.cache        # in reports
        self.is_dependent = False       # its results follow those that they have used
        self.ignore_locks: bool | None = None       # that option of its function or view
        self.tables: frozenset[str] = frozenset()       # with `tables=True`, those that its runs have read
        self.slices: dict[str, str] = {}        # if it follows rows, what its last run has read of each
        self.queries: dict[tuple[str, ...], float] = {}     # the estimated runs of each `QuerySite` (_monitoring/diagnosis/rows.py)
        self.about = b""        # how its keys begin
        self.uncached: Uncached | None = None
        self.unfollowed: Findings | None = None     # these are cached, so a line there hides no later report
        self.tally = names.prefix       # the name under which stores count its entries and misses
        self.notes: dict[str, int] = {}         # see `note`
        self.observer: Observing | None = None

    @property
    def owner_label(self) -> bytes:
        """The text that tells an owner for whom to count a key that does not say it (native/core/store/tallies.h)."""
        return self.tally + b":" if len(self.tally) < LABEL_BYTES_MAX else b""

    @property
    def is_reported(self) -> bool:
        return self.uncached is not None and self.label in self.uncached

    def report(self, line: str, *, is_about_some: bool = False) -> None:
        """Report that all or some calls run uncached. The line names the function, the cause and the fix."""
        if self.uncached is not None:
            self.uncached.report(self.label, line, self.about or self.names.prefix, is_about_some=is_about_some)

    def count(self, answer: Any) -> Any:
        """Count an answer, a Hit or MISS, and return it."""
        if answer is MISS:
            self.misses += 1
        else:
            self.answers[answer.tier] += 1
        return answer

    def count_raised(self, *, is_expected: bool) -> None:
        """Count a call that has raised."""
        if is_expected:
            self.answers["load"] += 1
        else:
            self.errors += 1

    def count_shared_exception(self, *, is_kept: bool) -> None:
        """Count an expected exception of another caller's run. Only a function counts such a call as a request."""
        if self.function and is_kept:
            self.kept_answers += 1
        elif self.function:
            self.waited += 1

    def uncount_wait(self) -> None:
        """Take back a request that has waited for a page, and must now ask for another variant of it."""
        self.waited -= 1
        self.answers["load"] -= 1

    def note_failure(self, kind: type[BaseException] | str, at: float) -> None:
        """Note a failure for the question whether the function fails now, without counting a run.

        `kind` is the class of its exception or its status, and `at` is a time of `time.monotonic`."""
        self.failed_in_a_row += 1
        from .._errors.throttled import ThrottledError

        if isinstance(kind, type) and issubclass(kind, ThrottledError):
            self.last_refusal = at
        else:
            self.last_fault = kind, at
        self.last_failure = kind, at

    def note_stale(self, key: bytes, age_s: float, negative_ms: int) -> None:
        """Note that callers get a stale result of this age, because a run has failed (_monitoring/diagnosis/failures.py)."""
        now = time.monotonic()
        self.stale_results.pop(key, None)
        self.stale_results[key] = StaleResult(now - age_s, now, now + negative_ms / 1000 + STALE_REPORTED_S)
        for earlier in list(self.stale_results)[:-STALE_RESULTS_MAX]:
            self.stale_results.pop(earlier, None)

    def succeeded_ago(self) -> float | None:
        """Return the seconds since the start of the last run that has not failed."""
        return None if self.last_success is None else max(round(time.monotonic() - self.last_success, 3), 0.001)

    def count_many(self, asked: int, found: int) -> None:
        """`get_many` does not say where its values came from."""
        self.answers["many"] = self.answers.get("many", 0) + found
        self.misses += asked - found

    def note(self, what: str, count: int = 1) -> None:
        """Count something that only the caller knows, for _monitoring/diagnosis/ledger.py. `what` is one of these:

        - the cause of a miss that no owner has counted
        - "held": a result that a transaction or an outdated argument has kept from others
        - another reason why a result is not shared, from `UNSHARED` in _monitoring/diagnosis/sentences.py
        - CURE, followed by what the log advises for a page that is not shared
        - OWN_WRITE and a table: a run with `tables=True` that has written a table which it follows
        - "further_ids": the ids of a run of a list beyond the first
        - "long_lists": the ids of runs of a list that have stored many names of rows with each id
        - "passed_on": a hit of a page that only led to another variant
        - "exempt_runs": a response that never asked to be stored, and "exempt": the miss that was counted for it"""
        self.notes[what] = self.notes.get(what, 0) + count

    def totals(self) -> Totals:
        loads = self.answers["load"] - self.kept_answers
        hits = sum(list(self.answers.values())) - loads + sum(one.hits for one in self.quick)
        waited = self.waited - self.awaited_runs
        return Totals(hits + loads + self.misses + self.errors, hits, self.runs, self.failed, self.seconds, waited)

    def run_starts(self) -> list[float]:
        """Return when each run began that has not ended."""
        return [run.since for run in list(self.running)]

    def take_longest(self) -> float:
        """The longest run since the last call."""
        longest, self.longest = self.longest, 0.0
        return longest

    def run(self, call: Judging | None = None) -> Run:
        return Run(self, call)


class Run:
    """One run of a function, for `with`."""

    __slots__ = ("_usage", "_call", "_span", "_token", "outer", "since", "added")

    def __init__(self, usage: Usage, call: Judging | None) -> None:
        self._usage, self._call, self.since = usage, call, 0.0
        self.added = 0.0        # the seconds of its `Overhead`
        self.outer: Run | None = None       # the run within which this one goes on

    def __enter__(self) -> None:
        self._span = trace_run(self._usage)
        self.outer, self._token = _innermost.get(), _innermost.set(self)
        self.since = time.monotonic()
        self._usage.running.add(self)

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        usage, took = self._usage, time.monotonic() - self.since
        if (call := timed_call.get()) is not None:
            call.note_work(usage.costs, took)
        restore(self._token)
        self.outer = None       # the context of a task that the function has started may keep this object for long
        del self._token
        usage.running.discard(self)
        usage.runs += 1
        judging, self._call = self._call, None
        usage.seconds += took
        if took > usage.longest:
            usage.longest = took
        if error is not None:
            outcome = Outcome.FAILURE if judging is None else judging.judge(error)
            if outcome is Outcome.ANSWER:
                kind = error = trace = None
            elif isinstance(error, Exception) or outcome is Outcome.ABORT:
                usage.failed += 1
                usage.note_failure(type(error), self.since + took)
        if error is None:
            usage.last_success = self.since
            usage.last_good_end = self.since + took
            usage.failed_in_a_row = 0
        if self._span is not None:
            self._span.__exit__(kind, error, trace)


class Packing(Run):
    """The pickling of a result, for `with`. It counts as no run, but a lazy query within it has its `Overhead` too."""

    __slots__ = ()

    def __enter__(self) -> None:
        self.outer, self._token, self.since = _innermost.get(), _innermost.set(self), time.monotonic()
        self._usage.running.add(self)

    def __exit__(self, *_: object) -> None:
        restore(self._token)
        self._usage.running.discard(self)


def current_runs() -> Iterator[tuple[Any, float]]:
    """Yield the terms and the start of each cached function's run within which the caller works, the innermost first."""
    run = _innermost.get()
    while run is not None:
        if (call := run._call) is not None:
            yield call.terms, run.since
        run = run.outer


def forget_runs_since(earlier: Context) -> None:
    """Forget the caller's runs that began after this copy of its context, and that an interruption has left open."""
    if (run := _innermost.get()) is not (outer := earlier.get(_innermost)):
        if run is not None:
            run._usage.running.discard(run)
        _innermost.set(outer)


OpenOverhead = tuple[Run, float] | None


def begin_overhead() -> OpenOverhead:
    """Begin to count time as peerage's, and not as that of the running function. Return None outside of any run."""
    run = _innermost.get()
    if run is None:
        return None
    return run, time.monotonic() - run.added


def end_overhead(run: Run, began: float) -> None:
    """Count the time since `begin_overhead` has returned these arguments. Such spans may be nested, or never end."""
    usage = run._usage
    if run in usage.running and (seconds := time.monotonic() - run.added - began) > 0:
        run.added += seconds
        usage.costs.following += seconds


class Overhead:
    """Counts the time of a `with` block as peerage's."""

    __slots__ = ("_overhead",)

    def __enter__(self) -> None:
        self._overhead = begin_overhead()

    def __exit__(self, *_: object) -> None:
        if self._overhead:
            end_overhead(*self._overhead)


class Preparation:
    """Leaves the time of a `with` block out of all runs around it, because it serves the whole process."""

    def __enter__(self) -> None:
        self._began = time.monotonic()

    def __exit__(self, *_: object) -> None:
        seconds, run = time.monotonic() - self._began, _innermost.get()
        while run is not None and run in run._usage.running:
            run.added += seconds
            run._usage.costs.preparing += seconds
            run = run.outer


def usages_running() -> list[Usage]:
    """Return the usages of the cached functions and views within whose runs the caller is, the nearest first."""
    found: list[Usage] = []
    run = _innermost.get()
    # A task that a function has started has a copy of its context, and may go on after the run.
    while run is not None and run in run._usage.running and len(found) < CALLERS_MAX:
        found.append(run._usage)
        run = run.outer
    return found


class Findings:
    """Lines about the functions and views of one node. Each is logged once, and kept for the dashboard and `explain`."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._reasons: dict[str, dict[str, tuple[float, int]]] = {}     # by name and line: when last, and about what
        self._explained: set[str] = set()       # the names with a line that is about all their results

    def __contains__(self, name: str) -> bool:
        return name in self._explained

    def _note_new_name(self) -> None:
        """Hear that a function or view gets its first line."""

    def report(self, name: str, line: str, about: bytes = b"", *, logs: bool = True, is_about_some: bool = False) -> None:
        """`about`: the beginning of a function's keys, or the channel of a page. Only its hash leaves the process. A line
        that `is_about_some` results does not end the search for further reasons."""
        if name not in self._reasons and len(self._reasons) >= NAMES_MAX:
            return
        if not is_about_some:
            self._explained.add(name)
        first: dict[str, tuple[float, int]] = {}
        lines = self._reasons.setdefault(name, first)
        if lines is first:
            self._note_new_name()
        if line in lines or len(lines) < REASONS_MAX:
            seen = time.time(), zlib.crc32(about)
            if lines.setdefault(line, seen) is seen and logs:
                log.warning("%s", line)
            lines[line] = seen

    def recent(self, most: int = NAMES_MAX) -> list[dict[str, Any]]:
        """The lines that applied last."""
        rows: list[dict[str, Any]] = [
            {"name": name, "why": shown(line), "time": at, "about": about}
            for name, lines in self._reasons.copy().items() for line, (at, about) in lines.copy().items()]
        return sorted(rows, key=lambda row: -row["time"])[:most]


class Uncached(Findings):
    """The functions and views of one node that run uncached, or store what nobody hits."""

    def __init__(self, native: Node) -> None:
        super().__init__()
        self._native = native

    def _note_new_name(self) -> None:
        self._native.count_uncached()

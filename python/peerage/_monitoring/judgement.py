"""Judges the state of the fleet, for the dashboard, `peerage top` and the doctor.

`judge` does no I/O and reads no clock. Each problem describes the present, or has its time beside it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple

from .._node.processes import _unknown_server
from .._node.throttle_names import facts_of
from . import failure_advice, replica_health, throttle_rows, throttle_text, upstream_rows, usage_text
from .diagnosis import origins, refusals
from .diagnosis.rows import RecentFailure, is_origin
from .usage_text import ago, span

Snapshot = Mapping[str, Any]  # see snapshot.py
Row = Mapping[str, Any]
Level = Literal["bad", "care", "note"]  # a note is too small for the top line

LONG_S = 10  # a run that takes longer than this is reported
PRESENT_S = 6  # a function that has not run for longer may have recovered
UNTRIED_S = 60  # how long the top line names such a function
LOOP_DEATHS_MIN = 3
ORIGINS_NAMED = 3  # the most origins that the top line names for problems of one kind
BLOCKED = "breaker-open", "paused"  # the kinds that the line on blocked throttles names
TOGETHER_S = 2  # deaths within this time count as one for a crash loop
LOOP_PAUSE = 1.5  # a crash loop is over once no worker has died for this many of its mean intervals
LOOP_PAUSE_S_MIN = 6  # the shortest time without a death after which a crash loop is over


class Problem(NamedTuple):
    """One thing that is wrong. `about` and `kind` are those of the doctor's finding."""

    level: Level
    about: str
    kind: str
    said: str
    fix: str = ""
    origin: str = ""  # the origin that it is about, also if it is about a throttle of that name
    state: str = ""  # for a failure or a hang, the words for that origin's row


class Judgement(NamedTuple):
    """The top line with its level, which is "well", "care" or "bad", and all problems."""

    level: str
    line: str
    problems: list[Problem]


def judge(fleet: Snapshot) -> Judgement:
    """Return the state of the fleet.

    The top line names the blocked throttles, and then the first bad problem of each kind, so that none hides another.
    It goes on with the other origins that need care. Without any of those, it names the first problem that needs care.
    """
    problems = [
        *_of_workers(fleet),
        *_of_hangs(fleet),
        *_of_functions(fleet),
        *_of_the_past(fleet),
        *_of_schedules(fleet),
    ]
    problems += [*_of_throttles(fleet), *_of_hidden_failures(fleet), *_of_resources(fleet), *_of_idle_functions(fleet)]
    problems += _of_upstreams(fleet)
    named = [problem for problem in problems if problem.level == "bad"]
    is_bad = bool(named)
    for problem in problems:
        is_new = problem.origin and all(problem.origin != each.origin for each in named)
        if is_new and problem.level == "care" and problem.kind not in BLOCKED:
            named.append(problem)
    sentences = _first_of_each_kind(named)
    if blocked := throttle_text.blocked_line(fleet["throttles"]):
        is_bad = is_bad or any(row["breaker_open"] for row in fleet["throttles"])
        is_bad = is_bad or any(_fails_now(row) and _is_shut_out(row, fleet["throttles"]) for row in fleet["functions"])
        sentences.insert(0, blocked)
    elif not sentences:
        sentences = _first_of_each_kind([problem for problem in problems if problem.level == "care"][:1])
    if not sentences:
        return Judgement("well", _describe_well(fleet), problems)
    return Judgement("bad" if is_bad else "care", ". ".join(sentences), problems)


def _first_of_each_kind(problems: Sequence[Problem]) -> list[str]:
    """Return the sentences of the top line. Only the first problem has room for its fix."""
    by_kind: dict[str, list[Problem]] = {}
    for problem in problems:
        by_kind.setdefault(problem.kind, []).append(problem)
    sentences = []
    for first, *others in by_kind.values():
        said = [first.said, *[each.said for each in others if each.origin][: ORIGINS_NAMED - 1]]
        if more := 1 + len(others) - len(said):
            said[-1] += f" (and {more:,} more)"
        if first is problems[0] and first.fix:
            said.insert(1, first.fix)
        sentences += said
    return sentences


def _running(fleet: Snapshot) -> list[Row]:
    return [member for member in fleet["members"] if member["state"] not in ("dead", "left")]


def _worker_states(fleet: Snapshot) -> list[str]:
    """Return the states of the workers, or those of the guests if no worker runs."""
    running = _running(fleet)
    return [member["state"] for member in [one for one in running if one["role"] != "guest"] or running]


def _describe_well(fleet: Snapshot) -> str:
    count = len(_worker_states(fleet))
    if all(member["role"] == "guest" for member in _running(fleet)):
        return f"No worker runs, only {count} {'guest' if count == 1 else 'guests'}"
    return "One worker, and it is well" if count == 1 else f"All {count} workers are well"


def _of_workers(fleet: Snapshot) -> Iterator[Problem]:
    states = _worker_states(fleet)
    if not states:
        yield Problem("bad", "workers", "nobody", "No worker answers")
    for line in dict.fromkeys(line for member in _running(fleet) for line in member.get("unreachable", ())):
        yield Problem("bad", "workers", "unreachable", line)
    if silent := states.count("silent"):
        verb = "does" if silent == 1 else "do"
        yield Problem("bad", "workers", "silent", f"{silent} of {len(states)} workers {verb} not answer")
    if _is_crash_loop(fleet):
        said = f"Workers are in a crash loop: {_describe_deaths(fleet)}"
        yield Problem("bad", "workers", "crash-loop", said, "Read their log, and check whether memory runs out")
    if fleet["missing"]:
        fix = "Check for a stall, a crash or a partition"
        yield Problem("bad", "workers", "missing", _describe_missing(fleet), fix)
    if missing := replica_health.missing_hosts(fleet["total"]):
        yield Problem("bad", "workers", "hosts-missing", missing)


def _is_crash_loop(fleet: Snapshot) -> bool:
    """Return whether workers have died again and again, and still do. Those that die together count once."""
    moments: list[float] = []
    for at in sorted(fleet["deaths"]):
        if not moments or at > moments[-1] + TOGETHER_S:
            moments.append(at)
    if len(moments) < LOOP_DEATHS_MIN:
        return False
    interval_s = (moments[-1] - moments[0]) / (len(moments) - 1)
    return bool(fleet["time"] - max(fleet["deaths"]) <= max(LOOP_PAUSE * interval_s, LOOP_PAUSE_S_MIN))


def _describe_deaths(fleet: Snapshot) -> str:
    last = ago(fleet["time"] - max(fleet["deaths"]))
    if len(fleet["deaths"]) == 1:
        return f"1 worker died {last}"
    return f"{len(fleet['deaths'])} workers died within a minute, the last one {last}"


def _describe_missing(fleet: Snapshot) -> str:
    age = span(fleet["time"] - max(fleet["missing"]))
    if len(fleet["missing"]) == 1:
        return f"1 worker has been missing for {age}"
    return f"{len(fleet['missing'])} workers are missing, the last one for {age}"


def _of_the_past(fleet: Snapshot) -> Iterator[Problem]:
    """Yield the problems that are over, but too serious to vanish at once: recent deaths and lost values."""
    if fleet["deaths"] and not _is_crash_loop(fleet):
        yield Problem("bad", "workers", "died", _describe_deaths(fleet))
    if loss := replica_health.loss(replica_health.total([member.get("losses", {}) for member in _running(fleet)])):
        yield Problem("bad", "workers", "values-lost", f"{loss} (in the last five minutes)")


def _fails_now(function: Row) -> bool:
    """Return whether a function is failing now. A run that still waits for its timeout is no sign of a recovery."""
    failing = function["failing"]
    return bool(failing and (failing["ago_seconds"] <= PRESENT_S or function["running"]))


def _is_shut_out(function: Row, throttles: Sequence[throttle_rows.Row]) -> bool:
    """Return whether an origin fails behind a blocked throttle of its own name. The line on that throttle says it all.

    A blocked model, path or set of credentials explains only its 429 and its refusals."""
    blocked = list(filter(throttle_rows.is_blocked, throttles))
    if any(row["name"] == function["name"] for row in blocked):
        return True
    failure = function["failure"]
    is_of_pause = origins.is_limit(failure) or refusals.is_refusal(failure)
    return is_of_pause and any(row["part_of"] == function["name"] for row in blocked)


def _origin_of(name: str) -> str:
    return name if is_origin(name) else ""


def _throttles_of(function: Row, fleet: Snapshot) -> list[throttle_rows.Row]:
    """Return the throttles that may explain a failure. Those that `upstream` has made concern only their origin."""
    throttles: list[throttle_rows.Row] = fleet["throttles"]
    if not is_origin(function["name"]):
        return throttles
    own = [row for row in throttles if function["name"] in (row["name"], row["part_of"])]
    return own or [row for row in throttles if not is_origin(row["name"])]


def _of_hangs(fleet: Snapshot) -> Iterator[Problem]:
    """Yield the origins that keep their callers waiting, unless that is only the trial of an open breaker."""
    for row in filter(lambda row: row["hang"], fleet["usage"]):
        if any(each["name"] == row["name"] and each["breaker_open"] for each in fleet["throttles"]):
            continue
        hang = row["hang"]
        state = usage_text.hang(row)
        said = f"{row['name']} has sent {state}"
        if hang["is_total"] and hang["waiting"]:
            said += f", and {usage_text.counted(hang['waiting'], 'request waits', 'requests wait')}"
        fix = origins.failure_advice(None)
        yield Problem("bad" if hang["is_serious"] else "care", "upstreams", "hangs", said, fix, row["name"], state)


def _of_functions(fleet: Snapshot) -> Iterator[Problem]:
    """Yield a problem for each function or origin that fails. Those that another problem explains come last."""
    failing = sorted(filter(_fails_now, fleet["functions"]), key=lambda row: row["name"])
    yield from sorted((_of_failing(function, fleet) for function in failing), key=lambda problem: not problem.fix)


def _present_failure(function: Row, fleet: Snapshot) -> RecentFailure | None:
    """Return a function's last failure. If it has recovered, return a later refusal by a throttle instead."""
    failure: RecentFailure | None = function["failure"]
    key = function["cache"], function["name"]
    if failure and any(row["has_recovered"] for row in fleet["usage"] if usage_text.function_of(row) == key):
        return refusals.after(failure) or failure
    return failure


def _of_failing(function: Row, fleet: Snapshot) -> Problem:
    """Return the problem of a function that fails. Behind a blocked throttle, only the advice on that one helps."""
    name = usage_text.label_of(function)
    function = {**function, "failure": _present_failure(function, fleet)}
    failure = function["failure"]
    throttles = _throttles_of(function, fleet)
    blocked = list(filter(throttle_rows.is_blocked, throttles))
    causes = {row["failure"]["exception"] for row in blocked if row["breaker_open"] and row["failure"]}
    said = f"{name} fails in {100 * function['failing']['share']:.0f} % of its runs"
    state = "fails"
    if failure:
        said += f", last with {usage_text.failure(function)}"
        state = "refuses callers" if refusals.is_refusal(failure) else f"fails with {failure['exception']}"
        if failure["ago_seconds"] > PRESENT_S:
            state += f", {ago(failure['ago_seconds'])}"
    problem = Problem("bad", "functions", "function-fails", said, "", _origin_of(name), state)
    hangs = any(row["name"] == name and row["hang"] and row["hang"]["is_serious"] for row in fleet["usage"])
    if _is_shut_out(function, throttles) or (hangs and refusals.is_refusal(failure)):
        return problem._replace(level="note")
    if refusals.have_followed(failure) and any(row["part_of"] != name for row in blocked):
        return problem._replace(said=f"{name} fails. A throttle refuses its runs", state="refuses callers")
    if failure and failure["exception"] in causes:
        return problem._replace(level="note")
    return problem._replace(fix=failure_advice.of_function(function, throttles))


def _unnamed_failures(fleet: Snapshot) -> list[Row]:
    """Return the usage rows whose last run has failed or whose stale results hide failures, unless they fail now."""
    named = {(row["cache"], row["name"]) for row in fleet["functions"] if _fails_now(row)}
    return [
        row
        for row in fleet["usage"]
        if row["failure"]
        and (row["failure"]["stale_seconds"] or not row["has_recovered"])
        and usage_text.function_of(row) not in named
    ]


def _of_failure(level: Level, row: Row, fleet: Snapshot) -> Problem:
    (said,) = usage_text.failure_lines([row])
    fix = failure_advice.of_function(row, _throttles_of(row, fleet))
    state = f"last failed with {usage_text.failure(row).partition(';')[0]}"
    if row["failure"]["stale_seconds"]:
        state = f"stale responses hide {row['failure']['exception']}"
    if _is_shut_out(row, fleet["throttles"]) and not row["failure"]["stale_seconds"]:
        level = "note"
    return Problem(level, "functions", "function-fails", said, fix, _origin_of(row["name"]), state)


def _of_hidden_failures(fleet: Snapshot) -> Iterator[Problem]:
    for row in _unnamed_failures(fleet):
        if row["failure"]["stale_seconds"]:
            yield _of_failure("care", row, fleet)


def _of_idle_functions(fleet: Snapshot) -> Iterator[Problem]:
    """Yield the functions whose last run has failed, and of which nothing newer is known."""
    in_outage = {(row["cache"], row["name"]) for row in fleet["functions"] if row["failing"]}
    for row in _unnamed_failures(fleet):
        if not row["failure"]["stale_seconds"]:
            is_recent = usage_text.function_of(row) in in_outage and row["failure"]["ago_seconds"] <= UNTRIED_S
            yield _of_failure("care" if is_recent else "note", row, fleet)


def _of_schedules(fleet: Snapshot) -> Iterator[Problem]:
    for row in fleet["schedules"]:
        if row["overdue"]:
            yield Problem("bad", "schedules", "overdue", f"The schedule {row['name']} is overdue")
        elif row["result"] in ("failed", "missed"):
            said = f"The last run of {row['name']} {'failed' if row['result'] == 'failed' else 'was missed'}"
            if row["last_run"]:
                said += f", {ago(fleet['time'] - row['last_run'])}"
            yield Problem("care", "schedules", "schedule-failed", said)


def _of_throttles(fleet: Snapshot) -> Iterator[Problem]:
    """Yield the throttles that refuse callers. A limit that refuses some of them does its job, so it is only a note."""
    for row in fleet["throttles"]:
        if trouble := throttle_text.trouble(row):
            needs_care = throttle_rows.is_blocked(row) or throttle_rows.slot_keeper(row) or throttle_rows.is_spent(row)
            origin = _origin_of(facts_of(row["name"]).declared)
            yield Problem("care" if needs_care else "note", "throttles", *trouble, origin)


def _of_upstreams(fleet: Snapshot) -> Iterator[Problem]:
    for row in fleet["upstreams"]:
        if not row["is_called"]:
            said = f"The running workers have not called the upstream {row['origin']}"
            yield Problem("note", "upstreams", "never-called", said, upstream_rows.ADVICE)


def _of_resources(fleet: Snapshot) -> Iterator[Problem]:
    states = _worker_states(fleet)
    total = fleet["total"]
    for member in _running(fleet):
        if member.get("unknown_server"):
            said = f"{member['address']} {_unknown_server.FINDING}"
            yield Problem("care", "workers", "role", said, _unknown_server.FIX)
    if busy := states.count("busy"):
        verb = "is" if busy == 1 else "are"
        yield Problem("care", "workers", "busy", f"{busy} of {len(states)} workers {verb} too busy to answer")
    if risk := replica_health.risk(total, states.count("ready")):
        yield Problem("care", "workers", "values-at-risk", risk)
    for function in fleet["functions"]:
        if function["oldest"] > LONG_S and not is_origin(function["name"]):
            said = f"A run of {usage_text.label_of(function)} takes longer than {LONG_S} s"
            yield Problem("care", "functions", "long-run", said)
    if total["evicted"] > max(1.0, total["requests"] / 10):
        yield Problem("care", "workers", "memory-full", "Memory is full, and entries are dropped that are still in use")
    if not fleet["enabled"]:
        yield Problem("care", "workers", "off", "ENABLE_PEERS is off, so this page shows one process only")

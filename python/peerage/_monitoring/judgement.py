"""Judges the state of the fleet, for the dashboard, `peerage top` and the doctor.

`judge` does no I/O and reads no clock. Each problem describes the present, or has its time beside it.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple

from .._node.diagnosis import origins, refusals
from .._node.processes import _unknown_server
from . import failure_advice, replica_health, throttle_rows, throttle_text, upstream_rows, usage_text
from .usage_text import ago, span

Snapshot = Mapping[str, Any]  # see snapshot.py
Row = Mapping[str, Any]
Level = Literal["bad", "care", "note"]  # a note is too small for the top line

LONG_S = 10  # a run that takes longer is worth a line
PRESENT_S = 6  # a function that has not run for longer may have recovered
UNTRIED_S = 60  # how long the top line names such a function
LOOP_DEATHS_MIN = 3
TOGETHER_S = 2  # deaths within this time count as one for a crash loop
LOOP_PAUSE = 1.5  # a crash loop is over once no worker has died for so many of its mean intervals,
LOOP_PAUSE_S_MIN = 6  # and for this long


class Problem(NamedTuple):
    """One thing that is wrong. `about` and `kind` are those of the doctor's finding."""

    level: Level
    about: str
    kind: str
    said: str
    fix: str = ""


class Judgement(NamedTuple):
    """The top line with its level, which is "well", "care" or "bad", and all problems."""

    level: str
    line: str
    problems: list[Problem]


def judge(fleet: Snapshot) -> Judgement:
    """Return the state of the fleet.

    The top line names the blocked throttles, and then the first bad problem of each kind, so that none hides another.
    Without those, it names the first problem that needs care.
    """
    problems = [*_of_workers(fleet), *_of_functions(fleet), *_of_the_past(fleet), *_of_schedules(fleet)]
    problems += [*_of_throttles(fleet), *_of_hidden_failures(fleet), *_of_resources(fleet), *_of_idle_functions(fleet)]
    problems += _of_upstreams(fleet)
    sentences = _first_of_each_kind([problem for problem in problems if problem.level == "bad"])
    is_bad = bool(sentences)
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
        sentences.append(f"{first.said} (and {len(others):,} more)" if others else first.said)
        if first is problems[0] and first.fix:
            sentences.append(first.fix)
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
    """Yield what is over, but too serious to vanish at once."""
    if fleet["deaths"] and not _is_crash_loop(fleet):
        yield Problem("bad", "workers", "died", _describe_deaths(fleet))
    if loss := replica_health.loss(replica_health.total([member.get("losses", {}) for member in _running(fleet)])):
        yield Problem("bad", "workers", "values-lost", f"{loss} (in the last five minutes)")


def _fails_now(function: Row) -> bool:
    """Return whether it fails. A run that waits for its timeout is no sign of a recovery."""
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


def _of_functions(fleet: Snapshot) -> Iterator[Problem]:
    """Yield the functions that fail. Behind a blocked throttle, the advice on that throttle is all that helps."""
    throttles = fleet["throttles"]
    is_blocked = any(map(throttle_rows.is_blocked, throttles))
    causes = {row["failure"]["exception"] for row in throttles if row["breaker_open"] and row["failure"]}
    explained = []
    for function in sorted(filter(_fails_now, fleet["functions"]), key=lambda row: row["name"]):
        failure = function["failure"]
        said = f"{function['name']} fails in {100 * function['failing']['share']:.0f} % of its runs"
        if failure:
            said += f", last with {usage_text.failure(function)}"
        if _is_shut_out(function, throttles):
            explained.append(Problem("note", "functions", "function-fails", said))
        elif is_blocked and refusals.have_followed(failure):
            said = f"{function['name']} fails. A throttle refuses its runs"
            explained.append(Problem("bad", "functions", "function-fails", said))
        elif failure and failure["exception"] in causes:
            explained.append(Problem("note", "functions", "function-fails", said))
        else:
            yield Problem("bad", "functions", "function-fails", said, failure_advice.of_function(function, throttles))
    yield from explained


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
    return Problem(level, "functions", "function-fails", said, failure_advice.of_function(row, fleet["throttles"]))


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
            yield Problem("care" if needs_care else "note", "throttles", *trouble)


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
        if function["oldest"] > LONG_S:
            yield Problem("care", "functions", "long-run", f"A run of {function['name']} takes longer than {LONG_S} s")
    if total["evicted"] > max(1.0, total["requests"] / 10):
        yield Problem("care", "workers", "memory-full", "Memory is full, and entries are dropped that are still in use")
    if not fleet["enabled"]:
        yield Problem("care", "workers", "off", "ENABLE_PEERS is off, so this page shows one process only")

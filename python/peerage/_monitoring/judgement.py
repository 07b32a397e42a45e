"""Judges the state of the fleet, for the dashboard, `peerage top` and the doctor.

`judge` does no I/O and reads no clock. Each problem is either current, or states when it happened.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple

from .._node.processes import _unknown_server
from .._node.throttle_names import facts_of
from . import replica_health, throttle_rows, throttle_text, upstream_rows, usage_text
from .diagnosis import cures, origins, refusals
from .diagnosis.failures import PRESENT_S, RECENT_S
from .diagnosis.rows import RecentFailure, is_origin
from .usage_text import ago, span

Snapshot = Mapping[str, Any]  # see snapshot.py
Row = Mapping[str, Any]
Level = Literal["bad", "care", "note"]  # a note is too minor for the top line (the status headline)

LONG_S = 10  # a run that takes longer than this is reported
UNTRIED_S = 60  # how long the top line names a function that has failed, and has not run since
LOOP_DEATHS_MIN = 3
ORIGINS_NAMED = 3  # the most origins that the top line names for problems of one kind
BLOCKED = "breaker-open", "paused"  # the line about blocked throttles already names these kinds of problem
TOGETHER_S = 2  # deaths within this time count as one for a crash loop
LOOP_PAUSE = 1.5  # a crash loop is over once no worker has died for this many of its mean intervals
LOOP_PAUSE_S_MIN = 6  # the shortest time without a death after which a crash loop is over


class Problem(NamedTuple):
    """Describes one problem. `about` and `kind` match the fields of a finding of `peerage doctor`."""

    level: Level
    about: str
    kind: str
    said: str
    fix: str = ""
    origin: str = ""  # the origin concerned, even if the problem is about a throttle of that name
    state: str = ""  # for a failure or a hang, the text for that origin's row
    part: str = ""  # the kind of request that `state` describes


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
    judged = _list_judged(fleet)
    problems = [
        *_of_workers(fleet),
        *_of_hangs(judged),
        *_of_functions(judged),
        *_of_the_past(fleet),
        *_of_schedules(fleet),
    ]
    problems += [*_of_throttles(fleet), *_of_hidden_failures(fleet, judged), *_of_resources(fleet)]
    problems += [*_of_idle_functions(fleet, judged), *_of_upstreams(fleet)]
    named = [problem for problem in problems if problem.level == "bad"]
    is_bad = bool(named)
    for problem in problems:
        is_new = problem.origin and all((problem.origin, problem.part) != (each.origin, each.part) for each in named)
        if is_new and problem.level == "care" and problem.kind not in BLOCKED:
            named.append(problem)
    sentences = _first_of_each_kind(named)
    if blocked := throttle_text.blocked_line(fleet["throttles"]):
        is_bad = is_bad or any(map(throttle_rows.is_failing, fleet["throttles"]))
        is_bad = is_bad or any(_fails_now(row) and _is_shut_out(row) for row in judged)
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
    awaited = replica_health.awaited_hosts(host for member in _running(fleet) for host in member.get("awaited", ()))
    if missing := awaited or replica_health.missing_hosts(fleet["total"]):
        yield Problem("bad", "workers", "hosts-missing", missing)


def _is_crash_loop(fleet: Snapshot) -> bool:
    """Return whether workers keep dying. Workers that die together count as one death."""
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


def _list_judged(fleet: Snapshot) -> list[Row]:
    """Return the functions and kinds of request that fail or hang, with the throttles that may explain that."""
    functions = [
        {**row, "failure": _present_failure(row, fleet)}
        for row in fleet["functions"]
        if row["failing"] and not is_origin(row["name"])
    ]
    kinds = [{**row, "label": "", **kind, "part": kind["kind"]} for row in fleet["usage"] for kind in row["kinds"]]
    judged = [_with_throttles(row, fleet) for row in (*functions, *kinds)]
    for row in judged:
        if row.get("ends_with_block") and row["throttles"] and not row["blocked"]:
            row["failing"] = None
    return sorted(judged, key=lambda row: (row["name"], row["cache"]))


def _with_throttles(row: Row, fleet: Snapshot) -> dict[str, Any]:
    """Add the throttles that may explain a failure. A throttle that `upstream` has made applies only to its origin."""
    throttles: list[throttle_rows.Row] = fleet["throttles"]
    if is_origin(row["name"]):
        own = [each for each in throttles if row["name"] in (each["name"], each["part_of"])]
        throttles = own or [each for each in throttles if not is_origin(each["name"])]
    if "model" in row:
        throttles = [each for each in throttles if each["model"] in (None, row["model"])]
    blocked = list(filter(throttle_rows.is_blocked, throttles))
    return {"part": "", "hang": None, **row, "throttles": throttles, "blocked": blocked}


def _fails_now(function: Row) -> bool:
    """Return whether a function is failing now. A run that still waits for its timeout is no sign of a recovery."""
    failing = function["failing"]
    return bool(failing and (failing["ago_seconds"] <= PRESENT_S or function["running"]))


def _own_blocks(function: Row) -> list[throttle_rows.Row]:
    """Return the blocked throttles that belong to exactly this origin or model."""
    whole = [row for row in function["blocked"] if not row["parent"] and row["model"] == function.get("model")]
    return [row for row in whole if function["name"] == (row["part_of"] if row["model"] else row["name"])]


def _is_shut_out(function: Row) -> bool:
    """Return whether an origin fails while its own throttle is blocked. The line about that throttle then suffices.

    Any other blocked throttle of the origin explains only its 429 responses and its refusals."""
    is_of_pause = origins.is_limit(function["failure"]) or refusals.is_refusal(function["failure"])
    others = (row for row in function["blocked"] if function["name"] in (row["name"], row["part_of"]))
    return bool(_own_blocks(function)) or (is_of_pause and any(others))


def _origin_of(name: str) -> str:
    return name if is_origin(name) else ""


def _part_of(function: Row) -> str:
    return f" ({function['part']})" if function["part"] else ""


def _of_hangs(judged: Sequence[Row]) -> Iterator[Problem]:
    """Yield a problem for each kind of request that hangs, unless only the trial request of an open breaker hangs."""
    for row in judged:
        if (hang := row["hang"]) and not any(each["breaker_open"] for each in _own_blocks(row)):
            state = usage_text.hang(row)
            said = f"{row['name']} has sent {state}{_part_of(row)}"
            if hang["is_total"] and hang["waiting"]:
                said += f", and {usage_text.counted(hang['waiting'], 'request waits', 'requests wait')}"
            level: Level = "bad" if hang["is_serious"] else "care"
            fix = origins.failure_advice(None)
            yield Problem(level, "upstreams", "hangs", said, fix, row["name"], state, row["part"])


def _of_functions(judged: Sequence[Row]) -> Iterator[Problem]:
    """Yield a problem for each function or kind that fails. Those that another problem explains come last."""
    yield from sorted(map(_of_failing, filter(_fails_now, judged)), key=lambda problem: not problem.fix)


def _present_failure(function: Row, fleet: Snapshot) -> RecentFailure | None:
    """Return a function's last failure. If it has recovered, return a later refusal by a throttle instead."""
    failure: RecentFailure | None = function["failure"]
    key = function["cache"], function["name"]
    if failure and any(row["has_recovered"] for row in fleet["usage"] if usage_text.function_of(row) == key):
        return refusals.after(failure) or failure
    return failure


def _of_failing(function: Row) -> Problem:
    """Return the problem of a failing function. If a throttle blocks it, only the advice on that throttle helps."""
    name = usage_text.label_of(function)
    failure = function["failure"]
    blocked = function["blocked"]
    breakers = [row for row in blocked if row["breaker_open"] and row["model"] == function.get("model")]
    causes = {row["failure"]["exception"] for row in breakers if row["failure"]}
    said = f"{name} fails in {100 * function['failing']['share']:.0f} % of its runs{_part_of(function)}"
    state = "fails"
    if failure:
        said += f", last with {usage_text.failure(function)}"
        state = "refuses callers" if refusals.is_refusal(failure) else f"fails with {failure['exception']}"
        if failure["ago_seconds"] > PRESENT_S:
            state += f", {ago(failure['ago_seconds'])}"
    problem = Problem("bad", "functions", "function-fails", said, "", _origin_of(name), state, function["part"])
    hangs = function["hang"] and function["hang"]["is_serious"]
    if _is_shut_out(function) or (hangs and refusals.is_refusal(failure)):
        return problem._replace(level="note")
    if refusals.have_followed(failure) and any(row["part_of"] != name for row in blocked):
        said = f"{name} fails{_part_of(function)}. A throttle refuses its runs"
        return problem._replace(said=said, state="refuses callers")
    if failure and failure["exception"] in causes:
        return problem._replace(level="note")
    return problem._replace(fix=_advice(function))


def _advice(row: Row) -> str:
    """Return what to do about the last failure of a function or an origin."""
    if refusals.is_refusal(row["failure"]):
        return throttle_text.refusal_advice(row["throttles"], row["failure"]["ago_seconds"])
    if is_origin(row["name"]):
        return origins.failure_advice(row["failure"])
    return f"Check its upstream. {cures.EXPECT_ANSWERS.replace('`', '').removesuffix('.')}"


def _of_failure(level: Level, row: Row) -> Problem:
    name = row.get("label") or usage_text.short_name({"kind": "", **row})
    said = f"{name}{_part_of(row)} last failed with {usage_text.failure(row)}"
    state = f"last failed with {usage_text.failure(row).partition(';')[0]}"
    if row["failure"]["stale_seconds"]:
        state = f"stale responses hide {row['failure']['exception']}"
    elif _is_shut_out(row):
        level = "note"
    return Problem(level, "functions", "function-fails", said, _advice(row), _origin_of(name), state, row["part"])


def _failed_besides(fleet: Snapshot, named: Iterable[Row]) -> list[Row]:
    """Return the usage rows with a recent failure, except those of the `named` functions and kinds."""
    names = {(row["cache"], row["name"]) for row in named}
    rows = [row for row in fleet["usage"] if row["failure"] and usage_text.function_of(row) not in names]
    return [_with_throttles(row, fleet) for row in sorted(rows, key=usage_text.identity)]


def _of_hidden_failures(fleet: Snapshot, judged: Sequence[Row]) -> Iterator[Problem]:
    for row in _failed_besides(fleet, filter(_fails_now, judged)):
        if row["failure"]["stale_seconds"]:
            yield _of_failure("care", row)


def _of_idle_functions(fleet: Snapshot, judged: Sequence[Row]) -> Iterator[Problem]:
    """Yield the functions and kinds whose last run has failed, and of which nothing newer is known."""
    failing = [row for row in judged if row["failing"] and row["failure"] and row["failure"]["ago_seconds"] <= RECENT_S]
    for row in failing:
        if not _fails_now(row) and not row["failure"]["stale_seconds"]:
            yield _of_failure("care" if row["failure"]["ago_seconds"] <= UNTRIED_S else "note", row)
    for row in _failed_besides(fleet, failing):
        if not row["failure"]["stale_seconds"] and not row["has_recovered"]:
            yield _of_failure("note", row)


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
    """Yield the throttles that refuse callers. A limit that refuses only some is working, so it gets only a note."""
    for row in fleet["throttles"]:
        if trouble := throttle_text.trouble(row):
            needs_care = throttle_rows.is_blocked(row) or throttle_rows.slot_keeper(row) or throttle_rows.is_spent(row)
            origin = _origin_of(facts_of(row["name"]).declared)
            yield Problem("care" if needs_care else "note", "throttles", *trouble, origin)


def _of_upstreams(fleet: Snapshot) -> Iterator[Problem]:
    for row in fleet["upstreams"]:
        if row["says"] == upstream_rows.NEVER_CALLED:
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

"""Builds one row for each upstream named by `peerage.http.upstream`, with the figures of its origins and throttles.

A row's state comes from the problems that `judgement.py` finds, and from its rules for throttles.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, TypedDict

from .._node.throttle_names import facts_of
from . import throttle_rows, throttle_text
from .diagnosis.traffic import commonest_first
from .diagnosis.upstreams import naming
from .figures import Name
from .usage_text import counted, listed, part, span

ACTIVE = "active"
NEVER_CALLED = "never called"
ADVICE = "If they should have, check the scheme, host and port in upstream(), and that it covers the client's library"
PARTS_MAX = 20  # the most parts listed for one upstream, since visitors may cause any number of paused models
STATES_MAX = 3
LEVELS = "well", "care", "bad"


class Part(TypedDict):
    """A model, a pattern or a subdomain with a throttle of its own."""

    name: str  # such as "model gpt-4o" or "/files/*"
    throttle: str  # empty for a pattern that no request has matched
    level: str
    says: str
    open: int | None
    quota_says: str


class Row(TypedDict):
    """Describes one named upstream, summed over all workers. A name with a wildcard sums up its subdomains."""

    origin: str
    is_called: bool
    requests: float  # the requests of the last five minutes
    hits: float  # the hits among them, including those that have waited for another caller's fetch
    outcomes: dict[str, int]  # the outcomes of the other requests, the commonest first
    reasons: dict[str, int]  # the reasons why they were not hits
    reasons_say: str
    open: int | None  # the requests and streams that hold a slot. None without limits, as streams then hold none
    paused_seconds: float
    quota_says: str  # what is left of its quota, or ""
    level: str  # one of LEVELS
    says: str  # the state in words
    advice: str
    parts: list[Part]


def merge(
    named: Iterable[Mapping[str, Any]],
    calls: Mapping[Name, tuple[float, float]],
    throttles: Sequence[throttle_rows.Row],
    usage: Sequence[Mapping[str, Any]] = (),
) -> list[Row]:
    """Return the rows in the order of their origins. `calls` has the requests and hits of each function and origin."""
    by_origin: dict[str, list[Mapping[str, Any]]] = {}
    for record in named:
        by_origin.setdefault(record["origin"], []).append(record)
    rows = []
    for origin, records in sorted(by_origin.items()):
        counts = [count for (_, name), count in calls.items() if naming(name, by_origin) == origin]
        recent = [row["recent"] for row in usage if row["recent"] and naming(row["name"], by_origin) == origin]
        given = {record.get("throttle") for record in records}
        own = [row for row in throttles if _declared(row) in given or naming(_declared(row), by_origin) == origin]
        row = _sum_up(origin, counts, recent, own, is_called=any(record["is_called"] for record in records))
        rows.append(_with_unused_quotas(row, records[0].get("quotas", {}), own))
    return rows


def _with_unused_quotas(row: Row, quotas: Mapping[str, str], throttles: Sequence[throttle_rows.Row]) -> Row:
    """Add the quotas that no request has used, and that therefore have no throttle yet. `quotas` is by pattern."""
    for pattern in sorted(quotas.keys() - {each["pattern"] for each in throttles}):
        idle = throttle_rows.idle_report("") | {"limits": {"quota": quotas[pattern]}}
        quota_says = throttle_text.quota_line(throttle_rows.sum_up("", [idle]))
        if pattern:
            row["parts"] += [
                Part(name=pattern, throttle="", level="well", says=ACTIVE, open=None, quota_says=quota_says)
            ]
        else:
            row["quota_says"] = row["quota_says"] or quota_says
    return row


def add_problems(rows: Sequence[Row], problems: Iterable[Mapping[str, Any]]) -> None:
    """Add the failures and hangs that the top line names to the rows."""
    by_origin = {row["origin"]: row for row in rows}
    for problem in problems:
        origin = naming(problem["origin"], by_origin)
        if origin is not None and problem["state"] and problem["level"] != "note":
            row = by_origin[origin]
            name = " ".join(filter(None, [problem["origin"] != origin and _host(problem["origin"]), problem["part"]]))
            is_named = not name or f"{name}: " in row["says"].rpartition("; ")[2]
            _add_state(row, problem["state"] if is_named else f"{name}: {problem['state']}", problem["level"])
            row["advice"] = row["advice"] or (problem["fix"] and f"{problem['fix']}.")
            for own in [each for each in row["parts"] if each["name"] == name]:
                _add_state(own, problem["state"], problem["level"])


def _add_state(line: Row | Part, state: str, level: str) -> None:
    """Add a state to a table row. If it is worse than all others, it comes first."""
    states = [] if line["level"] == "well" else line["says"].split("; ")
    is_worst = LEVELS.index(level) > LEVELS.index(line["level"])
    line["says"] = "; ".join(([state, *states] if is_worst else [*states, state])[:STATES_MAX])
    line["level"] = level if is_worst else line["level"]


def _declared(throttle: throttle_rows.Row) -> str:
    return throttle["part_of"] or throttle["name"]


def _host(origin: str) -> str:
    return origin.partition("://")[2]


def _sum_up(
    origin: str,
    counts: Sequence[tuple[float, float]],
    recent: Sequence[Mapping[str, Mapping[str, int]]],
    throttles: Sequence[throttle_rows.Row],
    *,
    is_called: bool,
) -> Row:
    declared = [row for row in throttles if not row["part_of"]]
    least = min((row for row in declared if row["quota"]), key=lambda row: row["quota_left"] or 0, default=None)
    states = [state for row in declared if not _name_of(origin, row) and (state := _trouble_of(row))]
    states += _of_parts(origin, [row for row in throttles if not row["parent"] and _name_of(origin, row)])
    states += _of_keys(throttles)
    level = max(map(_level_of, throttles), key=LEVELS.index, default="well")
    reasons = commonest_first(sum((Counter(each["reasons"]) for each in recent), Counter()))
    return Row(
        origin=origin,
        is_called=is_called,
        requests=sum(requests for requests, _ in counts),
        hits=sum(min(hits, requests) for requests, hits in counts),
        outcomes=commonest_first(sum((Counter(each["outcomes"]) for each in recent), Counter())),
        reasons=reasons,
        reasons_say=listed(dict(sorted(reasons.items()))),  # sorted by name, so that the order is stable
        open=_count_open(declared),
        paused_seconds=max((row["paused_seconds"] for row in declared), default=0.0),
        quota_says=throttle_text.quota_line(least) if least else "",
        level=level,
        says="; ".join(states) or (ACTIVE if is_called else NEVER_CALLED),
        advice="" if is_called or states else f"The running workers have not called it. {ADVICE}.",
        parts=_list_parts(origin, throttles),
    )


def _name_of(origin: str, throttle: throttle_rows.Row) -> str:
    """Return which part of an upstream a throttle is for, or "" if it is for the whole."""
    facts = facts_of(throttle["name"])
    is_subdomain = "*" in origin and naming(facts.declared, [origin])
    words = [is_subdomain and _host(facts.declared), facts.path_pattern, facts.model and f"model {facts.model}"]
    return " ".join(word for word in words if word)


def _list_parts(origin: str, throttles: Sequence[throttle_rows.Row]) -> list[Part]:
    """Return the parts by name. A subdomain is listed only while it refuses callers."""
    by_name: dict[str, list[throttle_rows.Row]] = {}
    for row in throttles:
        if (name := _name_of(origin, row)) and (row["part_of"] or _trouble_of(row)):
            by_name.setdefault(name, []).append(row)
    parts = [_describe_part(name, rows) for name, rows in by_name.items()]
    parts.sort(key=lambda each: each["level"] == "well")
    return sorted(parts[:PARTS_MAX], key=lambda each: each["name"])


def _describe_part(name: str, throttles: Sequence[throttle_rows.Row]) -> Part:
    """Return the row of one part. `throttles` holds the part's own, if listed, and those of its paused API keys."""
    own = [row for row in throttles if not row["parent"]]
    return Part(
        name=name,
        throttle=throttles[0]["parent"] or throttles[0]["name"],
        level=max(map(_level_of, throttles), key=LEVELS.index),
        says="; ".join([*filter(None, map(_trouble_of, own)), *_of_keys(throttles)]) or ACTIVE,
        open=_count_open(own),
        quota_says=throttle_text.quota_line(own[0]) if own else "",
    )


def _trouble_of(throttle: throttle_rows.Row) -> str:
    """Return in a few words why a throttle keeps callers out, or ""."""
    if throttle["breaker_open"] and throttle["failure"]:
        waits = "" if throttle_rows.is_failing(throttle) else ", waits for a request"
        return f"{throttle['says']} ({throttle_text.last_failure(throttle)}){waits}"
    if throttle_rows.is_blocked(throttle):
        return throttle["says"]
    if throttle_rows.is_spent(throttle):
        return "quota spent"
    return "no free slot" if throttle_rows.slot_keeper(throttle) else ""


def _level_of(throttle: throttle_rows.Row) -> str:
    if throttle_rows.is_failing(throttle):
        return "bad"
    return "care" if _trouble_of(throttle) else "well"


def _of_parts(origin: str, throttles: Sequence[throttle_rows.Row]) -> list[str]:
    troubled = list(filter(_trouble_of, throttles))
    if not troubled:
        return []
    more = f" (and {len(troubled) - 1:,} more)" if len(troubled) > 1 else ""
    return [f"{_name_of(origin, troubled[0])}: {_trouble_of(troubled[0])}{more}"]


def _of_keys(throttles: Sequence[throttle_rows.Row]) -> list[str]:
    paused = [row for row in throttles if row["parent"]]
    if not paused:
        return []
    left = span(max(row["paused_seconds"] for row in paused))
    # An API key has a different digest under each model. Only a worker that has paused it knows that they are one key.
    digests = Counter(parent for parent, _ in {(row["parent"], facts_of(row["name"]).credentials) for row in paused})
    keys = max(*digests.values(), len({row["holder"] for row in paused} - {None}))
    return [f"a key is paused for {left}" if keys == 1 else f"{keys:,} keys are paused for up to {left}"]


def _count_open(throttles: Sequence[throttle_rows.Row]) -> int | None:
    if not throttles or not all(row["limits"] for row in throttles):
        return None
    return sum(row["running"] for row in throttles)


def with_parts(rows: Iterable[Row]) -> list[Mapping[str, Any]]:
    """Return the lines of a table: each upstream, and below it its parts, which have no counts of requests."""
    lines: list[Mapping[str, Any]] = []
    for row in rows:
        lines.append({**row, "id": row["origin"], "name": row["origin"]})
        lines += [
            {**each, "id": f"{row['origin']}\0{each['name']}", "name": f"  {each['name']}"} for each in row["parts"]
        ]
    return lines


def summary(line: Mapping[str, Any]) -> list[str]:
    """Return the full name, the counts and the advice of the line selected in `peerage top`."""
    if "throttle" in line:
        return [f"{line['throttle'] or line['name'].strip()}: {line['says']}"]
    outcomes = "".join(f", {count:,} {outcome}" for outcome, count in line["outcomes"].items())
    counts = f"{counted(line['requests'], 'request')} in five minutes: {counted(line['hits'], 'hit')}{outcomes}"
    if line["reasons"]:
        counts += f". No hit: {line['reasons_say']}"
    return [f"{line['origin']}: {line['says']}", counts, line["advice"]]


# The columns of a table of upstreams: each heading, and the function that makes the text of a cell.
COLUMNS: dict[str, Callable[[Mapping[str, Any]], str]] = {
    "Upstream": lambda line: line["name"],
    "State": lambda line: line["says"],
    "From cache": lambda line: part(line["hits"], line["requests"]) if "hits" in line else "",
    "Open": lambda line: "-" if line["open"] is None else f"{line['open']:,}",
    "Quota left": lambda line: line["quota_says"] or "-",
}

"""Puts the usage of functions, views and caches into words, for `peerage top` and `peerage explain NAME`.

The rows come from `diagnosis/`. The text is plain: whoever prints it escapes control characters.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from .diagnosis.gain import brief

Row = Mapping[str, Any]

BAR_WIDTH = 20
ADVICE_SHOWN = 3  # `peerage top` has room for this many sentences of advice


def part(share: float | None, whole: float | None) -> str:
    """Format a share of a whole as a percentage."""
    if whole:
        return f"{100 * (share or 0) / whole:.1f} %"
    return "-"


def counted(count: float, noun: str, plural: str = "") -> str:
    """Format a count with its noun, as in "1 request" and "2 requests"."""
    return f"1 {noun}" if round(count) == 1 else f"{count:,.0f} {plural or noun + 's'}"


def listed(counts: Mapping[str, int]) -> str:
    """Format counts by reason, such as "no-store (80), vary (3)"."""
    return ", ".join(f"{reason} ({count:,})" for reason, count in counts.items())


def duration(seconds: float | None) -> str:
    """Format a duration in a unit that suits its size. Zero or None gives a dash."""
    if not seconds:
        return "-"
    if seconds < 0.9995:
        return f"{seconds * 1000:.0f} ms" if seconds >= 0.001 else "<1 ms"
    return f"{seconds:.1f} s" if seconds < 9.95 else span(seconds)


def span(seconds: float) -> str:
    """Format the time since or until an event, rounded up to at least one second."""
    if seconds < 119.5:
        return f"{max(seconds, 1):.0f} s"
    if seconds < 7170:
        return f"{seconds / 60:.0f} min"
    if seconds < 84_600:
        return f"{seconds / 3600:.0f} h"
    days = f"{seconds / 86_400:,.1f}".removesuffix(".0")
    return "1 day" if days == "1" else f"{days} days"


def ago(seconds: float) -> str:
    """Say how long ago something has happened."""
    return f"{span(seconds)} ago"


def saving(seconds: float) -> str:
    """Format the time that a cache has saved, which is negative if it has cost time."""
    if seconds <= -0.001:
        return f"-{duration(-seconds)}"
    return duration(seconds if seconds > 0 else None)


def mib(size: float | None) -> str:
    """Format a number of bytes in KiB or MiB."""
    if size is None:
        return "-"
    if size <= 999 * 1024:
        return f"{math.ceil(size / 1024)} KiB"
    return f"{size / 2**20:.1f} MiB"


def identity(row: Row) -> str:
    """Return a text that identifies a row within its list."""
    return f"{row['cache']}\0{row['name']}\0{row['kind']}"


def function_of(row: Row) -> tuple[str, str]:
    """Return the cache and the name by which the list of functions knows this usage row."""
    return row["cache"], row["function"] or row["name"]


def label_of(function: Row) -> str:
    """Return the name under which a function is shown, which is the same as that of its usage row."""
    return str(function["label"] or function["name"])


def short_name(row: Row) -> str:
    """Return the name under which a table lists the row."""
    if row["kind"] == "other":
        return "(all others)"
    return row["name"] or f"{row['cache']} (cache)"


def title(row: Row) -> str:
    """Return the row's name, together with its kind and its cache."""
    if row["kind"] == "other":
        return "All functions, views and caches that have no row of their own"
    if row["kind"] == "cache":
        return f"The keys that the application sets or loads itself in the cache {row['cache']}"
    article = "an" if row["kind"] == "origin" else "a"
    return f"{row['name']}, {article} {row['kind']} in the cache {row['cache']}"


def _causes(row: Row) -> list[tuple[str, int]]:
    """Return each cause that has occurred with its number of misses, the most frequent one first."""
    return sorted(((cause, count) for cause, count in row["misses"].items() if count), key=lambda pair: -pair[1])


def _misses(row: Row) -> int:
    """Return the number of misses of all causes."""
    return sum(count for _, count in _causes(row))


def _main_causes(row: Row) -> str:
    """Return the two most frequent causes with their shares, such as "96 % expired, 4 % new".

    For an origin with requests that were not cached or not stored, return their number and commonest reason instead."""
    unstored = row.get("unstored", {})
    if sum((uncached := row.get("uncached", {})).values()) > sum(unstored.values()):
        return f"{sum(uncached.values()):,} not cached: {next(iter(uncached))}"
    if unstored:
        return f"{sum(unstored.values()):,} not stored: {next(iter(unstored))}"
    return ", ".join(f"{100 * count / _misses(row):.0f} % {cause}" for cause, count in _causes(row)[:2]) or "-"


def _reasons(row: Row) -> dict[str, str]:
    """Return why an origin's responses were not stored, and why its other requests were not cached."""
    kinds = {"not stored": row.get("unstored"), "not cached": row.get("uncached")}
    return {kind: listed(counts) for kind, counts in kinds.items() if counts}


def _answers(row: Row) -> str:
    """Return the breakdown of the requests, such as "80 stored, 37 waited, 3 missed, 0 raised"."""
    stored = row["hits"] - row["waited"]
    if outcomes := row.get("outcomes"):
        others = ", ".join(f"{count:,} {outcome}" for outcome, count in outcomes.items())
        return f"{stored:,} stored, {row['waited']:,} waited, {others}"
    missed = max(row["requests"] - row["hits"] - row["errors"], 0)
    return f"{stored:,} stored, {row['waited']:,} waited, {missed:,} missed, {row['errors']:,} raised"


def failure(row: Row) -> str:
    """Return the class and time of the last failure and the age of the stale results."""
    last = row["failure"]
    text = f"{last['exception']}, {ago(last['ago_seconds'])}"
    if last["stale_seconds"]:
        text += f"; callers get stale results that are up to {duration(last['stale_seconds'])} old"
    return text


def hang(row: Row) -> str:
    """Return in a few words how an origin, or one kind of its requests, hangs."""
    found = row["hang"]
    if found["is_total"]:
        return f"no answer for {span(found['seconds'])}"
    return f"no answer to {counted(found['waiting'], 'request')} for up to {span(found['seconds'])}"


def trouble(kind: Row) -> str:
    """Return in a few words what is wrong with one kind of request."""
    return hang(kind) if kind["hang"] else f"failed with {failure(kind)}"


def failure_lines(rows: Sequence[Row]) -> list[str]:
    """Return a line for each row with a recent failure."""
    return [f"{short_name(row)} last failed with {failure(row)}" for row in rows if row.get("failure")]


# The columns of a table of rows: each heading, and the function that makes the text of a cell.
COLUMNS: dict[str, Callable[[Row], str]] = {
    "Name": short_name,
    "Memory": lambda row: mib(row["bytes"]),
    "From cache": lambda row: part(row["hits"], row["requests"]),
    "Waited": lambda row: part(row["waited"], row["requests"]),
    "Net gain": lambda row: saving(row["saved_seconds"]),
    "Misses": lambda row: f"{_misses(row):,}",
    "Causes": _main_causes,
}


def summary(row: Row) -> list[str]:
    """Return the full name, the figures and the advice of the row selected in `peerage top`."""
    causes = ", ".join(f"{count:,} {cause}" for cause, count in _causes(row)) or "none"
    counts = counted(row["entries"], "entry", "entries"), counted(row["hits"], "hit"), counted(row["runs"], "run")
    figures = f"{', '.join(counts)}; misses: {causes}"
    figures += "".join(f"; {kind}: {reasons}" for kind, reasons in _reasons(row).items())
    requests = f"{counted(row['requests'], 'request')}: {_answers(row)}"
    return [title(row), figures, requests, *failure_lines([row]), *filter(None, [row["says"]])]


def advice(rows: Sequence[Row], most: int | None = None) -> list[str]:
    """Return a line with the name and the advice of each row that has a verdict, the one with the most misses first."""
    blamed = sorted((row for row in rows if row["says"]), key=lambda row: -_misses(row))
    lines = [f"{short_name(row)}: {row['says']}" for row in blamed[:most]]
    if len(lines) < len(blamed):
        lines.append(f"{len(blamed) - len(lines)} more have advice: select a row of the table to read it.")
    return lines


def _net_gain(row: Row) -> str:
    """Return the net gain with its parts, such as "1.2 s (hits saved 1.5 s; peerage added 20.0 ms to hits, ...)"."""
    net = row["saved_seconds"]
    added = row["added_seconds"]
    if not net:
        return "-"
    if row["hits"] > row["waited"]:
        saved = f"hits saved {brief(max(net + sum(added.values()), 0))}"
    else:
        saved = "callers that wait save no time" if row["waited"] else "no hits"
    parts = ", ".join(f"{brief(seconds)} to {calls}" for calls, seconds in added.items() if seconds)
    sign = "-" if net < 0 else ""
    text = sign + brief(abs(net))
    if parts:
        text += f" ({saved}; peerage added {parts})"
    return text


def _break_even(hit_rate: float) -> str:
    if hit_rate >= 1:
        return "never, because a hit takes longer than a run"
    return f"at {math.ceil(100 * hit_rate)} % hits"


def report(row: Row) -> list[str]:
    """Return the lines of the full report on one row, with a bar for each cause of its misses."""
    total = _misses(row)
    figures = {
        "requests": f"{row['requests']:,}",
        "hits": f"{row['hits']:,}" + (f" ({part(row['hits'], row['requests'])})" if row["requests"] else ""),
        "answers": _answers(row),
        "runs": f"{row['runs']:,}"
        + (f", {duration(row['seconds'] / row['runs'])} on average" if row["runs"] else "")
        + (f"; {row['failed']:,} failed" if row["failed"] else ""),
        **({"last failure": failure(row)} if row["failure"] else {}),
        **{f"{kind['kind'] or 'trouble'} ": trouble(kind) for kind in row.get("kinds", ())},
        **_reasons(row),
        "net gain": _net_gain(row),
        **({"break-even": _break_even(row["pays_from"])} if row.get("pays_from") else {}),
        "memory": f"{mib(row['bytes'])} in {counted(row['entries'], 'entry', 'entries')}",
        **({"tables": ", ".join(row["tables"])} if row["tables"] else {}),
        "misses": f"{total:,}",
    }
    lines = [title(row), *(f"  {name:<16}{figure}" for name, figure in figures.items())]
    if row["slices"]:
        at = list(figures).index("misses") + 1
        lines[at:at] = [f"    {table}: {read}" for table, read in sorted(row["slices"].items())]
    for cause, count in _causes(row):
        bar = "#" * math.ceil(BAR_WIDTH * count / total)
        lines.append(f"    {cause:<14}{count:<{len(figures['misses'])},}  {bar}")
    lines += _queries(row)
    return [*lines, "", row["says"]] if row["says"] else lines


def _queries(row: Row) -> list[str]:
    """Return the lines on the queries that cause misses. Each fix appears once, below all queries that it helps."""
    lines = []
    if row["queries"]:
        lines = ["  queries that cause misses"]
    for cure in dict.fromkeys(query["cure"] for query in row["queries"]):
        lines += [
            f"    {100 * query['share']:3.0f} %  {query['place']}  {query['table']}: {query['reads']}"
            for query in row["queries"]
            if query["cure"] == cure
        ]
        lines.append(f"           {'See the advice below.' if cure in row['says'] else cure}")
    return lines

"""Puts the rows of throttles into words: what keeps callers out, and what to do about it.

The text is plain: whoever prints it escapes control characters. Only a name within a sentence is escaped here, because
a bidirectional control character would reverse the rest of that sentence.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from typing import NamedTuple

from .._base.log_lines import printable
from .._node.throttle_names import BUCKET_MARK, CORE_BUCKET, facts_of
from .._throttles._reports import SHIELDED
from .diagnosis.failures import PRESENT_S
from .throttle_rows import (
    TRIAL_S,
    Row,
    is_blocked,
    is_failing,
    is_paused_by_upstream,
    is_spent,
    refusing_limit,
    slot_keeper,
)
from .usage_text import ago, span

NAME_CHARS_MAX = 80  # the longest name within a sentence, so that the state after it fits on a phone


class Trouble(NamedTuple):
    """Describes why a throttle refuses callers."""

    kind: str  # the kind of the doctor's finding
    said: str
    fix: str


def trouble(row: Row) -> Trouble | None:
    """Return why the throttle refuses callers, or None if it does not."""
    if row["breaker_open"]:
        return _of_breaker(row)
    if row["paused_seconds"]:
        return _of_pause(row)
    name = _quoted(row["name"])
    if block := slot_keeper(row):
        age = span(block["seconds"])
        said = f"The throttle {name} has no free slot, and a block has run for {age}: {block['place']}"
        fix = "Give that block a timeout. If it is in a generator, a dropped stream may have left it unclosed"
        if block["place"] == SHIELDED:
            fix = "Check whether the upstream answers. Give the client a timeout, and close each streamed response"
        return Trouble("slot-kept", said, fix)
    if options := _refusing_options(row):
        when = _time_of_refusal(row)
        said = (
            f"The throttle {name} {'refused' if when else 'refuses'} callers at its {' or '.join(options)} limit{when}"
        )
        fix = f"If the upstream is well and allows more, raise {'=, '.join(options)}= or wait="
        if not (when and is_spent(row)):
            return Trouble("throttle-limit", said, fix)
    if is_spent(row):
        said = f"The throttle {name} has spent its quota of {row['quota']:,}{_debt(row)}"
        return Trouble("quota-spent", said, "It refills by itself. If the upstream allows more, raise quota=")
    return None


def _time_of_refusal(row: Row) -> str:
    """Return a text such as ", 40 s ago", or "" if callers are refused now."""
    refusal = row["refusal"]
    return f", {ago(refusal['ago_seconds'])}" if refusal and refusal["ago_seconds"] > PRESENT_S else ""


def _debt(row: Row) -> str:
    left = row["quota_left"] or 0
    return f", with a debt of {-left:,}" if left < 0 else ""


def _of_breaker(row: Row) -> Trouble:
    said = f"The circuit breaker of the throttle {_quoted(row['name'])} is open"
    if row["failure"]:
        said += f", after failures with {last_failure(row)}"
    if not is_failing(row):
        said += ". It waits for a request"
    if row["paused_seconds"]:
        said += f". It is also paused for {span(row['paused_seconds'])}"
    return Trouble("breaker-open", said, "Check its upstream. The breaker closes by itself once a trial succeeds")


def _of_pause(row: Row) -> Trouble:
    said = f"The throttle {_quoted(row['name'])} is paused for {span(row['paused_seconds'])} more"
    if row["paused_by"]:
        said += f", by {row['paused_by']}"
    if row["parent"]:
        said += f". That concerns only {_scope(row)}"
    resume = command(row["name"], "resume")
    if is_paused_by_upstream(row):
        return Trouble("paused", said, f"The upstream has asked for this pause. To end it anyway, run: {resume}")
    return Trouble("paused", said, f"If the upstream has not asked for this pause, end it with: {resume}")


def _refusing_options(row: Row) -> list[str]:
    """Return the options that may have refused callers lately. A quota refuses with the same reason as a rate."""
    limit = refusing_limit(row)
    if limit == "rate" and row["quota"]:
        return ["rate", "quota"] if "rate" in row["limits"] and not is_spent(row) else ["quota"]
    return [limit] if limit else []


def blocked_line(rows: Sequence[Row]) -> str:
    """Return a line about the first blocked throttle, or "" if none is blocked."""
    blocked = [found for row in rows if is_blocked(row) and (found := trouble(row))]
    if len(blocked) > 2:
        return f"{blocked[0].said}. {len(blocked) - 1:,} more throttles are blocked"
    return ". ".join(found.said for found in blocked)


def refusal_advice(rows: Sequence[Row], ago_s: float) -> str:
    """Return the advice for a function that last failed with a `ThrottledError`, `ago_s` seconds ago.

    The refusing throttle is assumed to be the one whose last refusal is closest in time."""
    distances = {at: abs(row["refusal"]["ago_seconds"] - ago_s) for at, row in enumerate(rows) if row["refusal"]}
    if distances and (found := trouble(rows[min(distances, key=distances.__getitem__)])):
        return f"{found.said}. {found.fix}"
    return "A throttle has refused its runs. To see why, run: peerage throttle"


def cause(row: Row) -> str:
    """Return a short text on why callers are refused, to be shown beside the throttle's name and state."""
    if row["breaker_open"]:
        return row["failure"]["exception"] if row["failure"] else ""
    if row["paused_seconds"]:
        return _cause_of_pause(row)
    if block := slot_keeper(row):
        return f"slot kept for {span(block['seconds'])}: {block['place']}"
    if is_spent(row):
        return "quota spent"
    if options := _refusing_options(row):
        return f"{' or '.join(options)} limit reached{_time_of_refusal(row)}"
    return ""


def last_failure(row: Row) -> str:
    """Return the class of the last failure, with its age if it is older than TRIAL_S."""
    if not (failure := row["failure"]):
        return ""
    is_old = failure["ago_seconds"] > TRIAL_S
    return f"{failure['exception']}, {ago(failure['ago_seconds'])}" if is_old else failure["exception"]


def _cause_of_pause(row: Row) -> str:
    if row["parent"]:
        return f"{row['paused_by'] or 'a rate limit'} for {_scope(row)}"
    if not row["paused_by"] or is_paused_by_upstream(row):
        return row["paused_by"] or ""
    return f"pause() at {row['paused_by']}"


def _scope(row: Row) -> str:
    """Return which requests a pause of credentials stops."""
    scope = facts_of(row["name"]).scope
    part = "the core limit of " if scope == BUCKET_MARK + CORE_BUCKET else "one route of " if scope else ""
    return f"{part}one set of credentials"


def quota_line(row: Row) -> str:
    """Return what is left of the throttle's quota in words, or "" if it has none."""
    if not row["quota"]:
        return ""
    return f"{max(row['quota_left'] or 0, 0):,} of {row['quota']:,}{_debt(row)}"


def command(name: str, *words: str) -> str:
    """Return a call of `peerage throttle` that can be pasted into a shell."""
    end_of_options = ["--"] if name.startswith("-") else []
    return shlex.join(["peerage", "throttle", *end_of_options, printable(name), *words])


# The columns of a table of throttles: each heading, and the function that makes the text of a cell.
COLUMNS: dict[str, Callable[[Row], str]] = {
    "Throttle": lambda row: row["name"],
    "State": lambda row: row["says"],
    "Running": lambda row: f"{row['running']:,}",
    "Waiting": lambda row: f"{row['waiting']:,}",
    "Entered": lambda row: f"{row['entered']:,}",
    "Refused": lambda row: f"{row['refused']:,}",
    "Quota left": lambda row: quota_line(row) or "-",
    "Cause": lambda row: cause(row) or "-",
}


def empty_columns(rows: Sequence[Row]) -> set[str]:
    """Return the headings that a table of these rows leaves out."""
    return set() if any(row["quota"] for row in rows) else {"Quota left"}


def report(row: Row) -> list[str]:
    """Return the lines of the full report on one throttle."""
    facts = {"state": row["says"]}
    if row["paused_seconds"]:
        facts["paused by"] = row["paused_by"] or "the command `peerage throttle`, or a process that has ended"
    if row["limits"]:
        facts["limits"] = ", ".join(f"{option}={value}" for option, value in row["limits"].items())
    if row["quota"]:
        facts["quota left"] = quota_line(row)
    facts |= {field: f"{row[field]:,}" for field in ("running", "waiting", "entered", "refused")}
    if oldest := row["oldest"]:
        facts["oldest block"] = f"{oldest['place']}, for {span(oldest['seconds'])}"
    if failure := row["failure"]:
        facts["last failure"] = f"{failure['exception']}, {ago(failure['ago_seconds'])}"
    if refusal := row["refusal"]:
        facts["last refusal"] = f"{refusal['reason']}, {ago(refusal['ago_seconds'])}"
    lines = [row["name"], *(f"  {label:<16}{fact}" for label, fact in facts.items())]
    if sentences := advice(row):
        lines += ["", *sentences]
    return lines


def advice(row: Row) -> list[str]:
    """Return two lines, the cause of the throttle's refusals and the fix, or no lines if it refuses nobody."""
    if found := trouble(row):
        return [f"{found.said}.", found.fix]
    return []


def _quoted(name: str) -> str:
    text = printable(name)
    if len(text) > NAME_CHARS_MAX:
        text = f"{text[: NAME_CHARS_MAX // 2]}...{text[-NAME_CHARS_MAX // 2 :]}"
    return f'"{text}"'

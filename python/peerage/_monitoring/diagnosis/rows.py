"""Defines the records (rows) that describe one function, view or cache, in one worker and summed over the fleet."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, TypedDict, cast, get_type_hints
from urllib.parse import unquote

from ..._keys.keys import MANY_END, without_versions
from ..._node.usage import shown
from . import refusals, traffic

if TYPE_CHECKING:
    from .kinds import Hang
    from .kinds import Kind as KindOfRequest

# The causes of a miss, in the order of `enum miss_cause` in native/core/store/tallies.h.
CAUSE_TEXTS = {
    "new": "the key is new",
    "expired": "the result had expired",
    "evicted": "the result was evicted",
    "invalidated": "the result was invalidated",
    "code_changed": "the code has changed",
    "not_shared": "the result was not shared",
    "not_stored": "the result was not stored",
}
CAUSES = tuple(CAUSE_TEXTS)

OWN_CACHES = ("peerage.", "peerage ")  # these caches hold leases and version lists, whose misses are normal

# Among the sources of a dependent result, a table has the first label before its name, and the schema has the second.
TABLE_SOURCE = "peerage.tables/"
SCHEMA_SOURCE = "peerage.schema"

WHOLE = "all, because "  # begins the description of a query that reads a whole table

AT_ROUTE = " at /"  # joins the name of a generic view and one of its routes

OTHER_ORIGINS = "(other origins)"  # all origins of a cache beyond `ORIGINS_MAX`
SHIELD_KEYS = "peerage.http"  # takes the place of a function's name in the keys of shielded clients

Kind = Literal["function", "view", "origin", "cache", "other"]

_SCHEME = re.compile(r"[a-z][a-z0-9+.-]*://", re.IGNORECASE)
_RANDOM_END = re.compile(r"\.[0-9a-f]{16}$")  # the name of a lambda or closure has this random suffix


class Subject(NamedTuple):
    """The function, view, origin or cache that a row describes. A cache stands for its plain keys."""

    cache: str
    name: str
    kind: Kind

    @classmethod
    def of(cls, tally_name: bytes) -> Subject:
        """Parse `cache:function`, `cache/view` or `cache`. All versions and copies of a function are one subject."""
        if not tally_name:
            return OTHER
        text = without_versions(tally_name.removeprefix(b"("))
        if b":" in text:
            cache, _, name = text.partition(b":")
            return _subject(_readable(cache), _RANDOM_END.sub("", _readable(name).removesuffix(MANY_END)), "function")
        cache, _, name = text.partition(b"/")
        return _subject(_readable(cache), _readable(name), "view" if name else "cache")


OTHER = Subject("", "", "other")  # stands for all names that exceed the limits


def is_origin(name: str) -> bool:
    """Return whether this is the name of an origin, such as "https://host:8443"."""
    return name == OTHER_ORIGINS or _SCHEME.match(name) is not None


def _subject(cache: str, name: str, kind: Kind) -> Subject:
    """Return a subject, and correct its kind: a store counts an origin as a view, and SHIELD_KEYS as a function."""
    if kind == "view" and is_origin(name):
        return Subject(cache, name, "origin")
    if kind == "function" and name == SHIELD_KEYS:
        return Subject(cache, "", "cache")
    return Subject(cache, name, kind)


def is_named(name: str, typed: str) -> bool:
    """Return whether a typed name means this function or view. The name of a generic view matches all its routes."""
    return name == typed or name.startswith(typed + AT_ROUTE)


def name_of_source(label: bytes) -> str:
    """Return the function or cache that a dependent result has used, from its label in that result's header."""
    if label.startswith(TABLE_SOURCE.encode()):
        return shown(label.decode(errors="replace"))
    subject = Subject.of(label.removesuffix(b":"))
    if subject.kind == "function":
        return subject.name
    return _readable(without_versions(label))


def table_of(source: str) -> str | None:
    """Return the table that a source stands for: "" if it stands for many tables, and None if it is not a table."""
    if source in (SCHEMA_SOURCE, f"{TABLE_SOURCE}*"):
        return ""
    if not source.startswith(TABLE_SOURCE):
        return None
    return source.removeprefix(TABLE_SOURCE)


def _readable(quoted: bytes) -> str:
    return shown(unquote(quoted))


class Sampled(TypedDict):
    """Summarizes one worker's sampled runs of a function. It holds parameter names, but no values or hashes."""

    runs: int
    parameters: int  # the number of parameters in the key
    changing: list[str]  # the parameters whose values in the earliest runs never recur in the latest runs
    unique: list[str]  # the parameters of which no value has appeared twice
    objects: list[str]  # the parameters that had a row, a record or a collection, of which only a part may be changing
    earlier: list[int]  # the hits and the runs during the first half of the samples
    later: list[int]  # the hits and the runs since then


class QuerySite(NamedTuple):
    """Describes how one line of the application reads one table."""

    place: str  # "shop/views.py:12", or the name of the cached function if no line is known
    table: str
    reads: str  # "rows by ..." or "all, because ..."
    cure: str  # a name in `CURES` of table_advice.py, or ""

    @property
    def is_whole(self) -> bool:
        return self.reads.startswith(WHOLE)


class BlamedQuery(TypedDict):
    """A query whose table has invalidated results."""

    place: str
    table: str
    reads: str
    share: float  # its share of all the function's misses
    cure: str  # the text of the fix


class RecentFailure(TypedDict):
    """The last failure of a function.

    A throttle's refusal counts only if there is no other failure, because it would hide the failure that has blocked
    the throttle.
    """

    exception: str  # the name of its class
    ago_seconds: float
    stale_seconds: float | None  # the age of the oldest result that callers get in place of an exception
    refused_ago_seconds: float | None  # the time since a throttle last refused a run


class _Counted(TypedDict):
    """The fields that both kinds of row have."""

    cache: str
    name: str
    kind: Kind
    function: str  # module.qualname, if it is a function that a worker has called
    requests: int
    hits: int  # a worker counts the hits from a store, and the fleet's row adds `waited`
    waited: int  # the requests that got the result of another caller's run. In a worker's row, see `Usage.waited`
    errors: int  # the requests that raised an exception which is not expected
    failure: RecentFailure | None
    runs: int
    failed: int
    seconds: float
    entries: int
    bytes: int
    misses: dict[str, int]  # by cause
    tables: list[str]  # with `tables=True`, the tables that its own queries have read
    # If the function tracks rows, this says what it reads of each table: "rows by ..." or "all, because ..."
    slices: dict[str, str]


class WorkerRow(_Counted):
    """What one worker has counted since its start."""

    succeeded_ago_seconds: float | None  # the time since the start of the last run that has not failed
    computed: int  # keys for which a function ran, and lookups that found nothing
    held: int  # results that were not shared because of a transaction or an outdated argument
    exempt: int  # misses of our own lookups, and of responses that never asked to be stored
    just_expired: int  # misses less than one ttl after an expiry
    reasons: dict[str, int]  # why other results were not shared: `UNSHARED` in sentences.py
    outdated_by: dict[str, int]  # the dependent results that each inner function or cache has invalidated
    wide_writes: dict[str, int]  # for each of its tables, the commits that have invalidated all rows
    polled: list[str]  # the tables in `outdated_by` that are polled for external writes
    queries: list[tuple[Sequence[str], float]]  # each `QuerySite`, with the estimated number of its runs
    sampled: Sampled | None
    absorbed: int  # runs within the run of a cached caller that has more hits than runs
    caller: str  # the most frequent of these callers
    timed: int  # the number of requests that were timed
    key_seconds: float  # the time that their keys took
    copy_seconds: float  # the time that copying their results took
    fetched: int  # the number of hits from another process that were timed
    fetch_seconds: float  # the time that those hits took
    timed_misses: int  # the number of misses that were timed
    miss_seconds: float  # the time that those misses took in addition to their runs
    following_seconds: float  # these three are explained in call_costs.py
    preparing_seconds: float
    deferred_seconds: float
    traffic: list[traffic.TrafficRow]  # for an origin, one row from each worker for each kind of request


class Row(_Counted):
    """The sum of all workers, with the verdict."""

    has_recovered: bool  # a run has succeeded since `failure`
    saved_seconds: float  # the net gain, which is negative if caching loses time
    added_seconds: dict[str, float]  # peerage's overhead in all "hits" and "misses". The net gain includes it
    pays_from: float | None  # the hit rate above which the net gain is positive, if misses were timed
    loss: str  # the last sentences of `says` if they report a loss of time, which needs enough calls
    why: str | None  # the dominant cause of misses, or "absorbed", or "costly"
    unstored: dict[str, int]  # for an origin, the fetches that were not stored, by reason, the commonest first
    uncached: dict[str, int]  # the requests that the cache was not allowed to answer, by reason
    outcomes: dict[str, int]  # for an origin, the requests that were no hits, by outcome
    reasons: dict[str, int]  # the same requests, by reason
    recent: dict[str, dict[str, int]]  # those "outcomes" and "reasons" for the last five minutes
    kinds: list[KindOfRequest]  # for an origin, the kinds of request that fail or hang
    hang: Hang | None  # the hang of the worst of those kinds
    new_arguments: list[str]  # the parameters that make the keys new
    queries: list[BlamedQuery]
    says: str  # the text of the verdict and its fix


GAIN_COUNTS = (
    "fetched",
    "fetch_seconds",
    "timed_misses",
    "miss_seconds",
    "following_seconds",
    "preparing_seconds",
    "deferred_seconds",
)
# The fields of a WorkerRow that are numbers, each with its zero. The fleet's row has their sums.
COUNTS = {field: kind() for field, kind in get_type_hints(WorkerRow).items() if kind in (int, float)}


def subject_of(row: Row | WorkerRow) -> Subject:
    """Return the function, view or cache that a row describes."""
    return _subject(row["cache"], row["name"], row["kind"])


def empty_row(subject: Subject) -> WorkerRow:
    """Return a row in which nothing is counted yet."""
    row: WorkerRow = WorkerRow(
        cache=subject.cache,
        name=subject.name,
        kind=subject.kind,
        function="",
        failure=None,
        succeeded_ago_seconds=None,
        misses=dict.fromkeys(CAUSES, 0),
        reasons={},
        outdated_by={},
        sampled=None,
        caller="",
        tables=[],
        slices={},
        polled=[],
        wide_writes={},
        queries=[],
        traffic=[],
        **COUNTS,  # type: ignore[typeddict-item]
    )
    return row


def for_sending(row: WorkerRow) -> WorkerRow:
    """Return a row with rounded times, and without the empty fields that most rows don't need."""
    of_failures = "errors", "failure", "succeeded_ago_seconds"
    optional = *GAIN_COUNTS, *of_failures, "queries", "wide_writes", "slices", "polled", "waited", "traffic"
    return cast(
        "WorkerRow",
        {
            field: round(value, 7) if isinstance(value, float) else value
            for field, value in row.items()
            if value or field not in optional
        },
    )


def add_row(total: WorkerRow, row: WorkerRow) -> None:
    """Add the counts of `row` to `total`. A row of another release may lack counts, or have further ones."""
    for field in COUNTS:
        total[field] += row.get(field, 0)  # type: ignore[literal-required]
    for cause in CAUSES:
        total["misses"][cause] += row["misses"].get(cause, 0)
    for counts, added in (
        (total["reasons"], row.get("reasons")),
        (total["outdated_by"], row.get("outdated_by")),
        (total["wide_writes"], row.get("wide_writes")),
    ):
        for name, count in (added or {}).items():
            counts[name] = counts.get(name, 0) + count
    total["tables"] = sorted({*total["tables"], *row.get("tables", ())})
    for table, read in row.get("slices", {}).items():
        # If any worker reads the whole table, its text wins, because "all" sorts before "rows".
        total["slices"][table] = min(read, total["slices"].get(table, read))
    total["queries"] += row.get("queries", ())
    total["polled"] = sorted({*total["polled"], *row.get("polled", ())})
    total["traffic"] += [traffic.DEFAULTS | each for each in row.get("traffic", ())]
    total["caller"] = total["caller"] or row.get("caller", "")
    total["failure"] = merge_failures([total["failure"], row.get("failure")])
    total["succeeded_ago_seconds"] = latest_of(total["succeeded_ago_seconds"], row.get("succeeded_ago_seconds"))


def latest_of(*agos: float | None) -> float | None:
    """Return the least of these ages. None stands for never."""
    return min((ago_s for ago_s in agos if ago_s is not None), default=None)


def aged(row: WorkerRow, seconds: float) -> WorkerRow:
    """Return a row with its ages increased by some seconds, so that the times of all workers can be compared."""
    later = row.copy()
    later["traffic"] = cast("Any", [{**each, "age_seconds": seconds} for each in row.get("traffic", ())])
    if failure := row.get("failure"):
        refused_ago_s = failure["refused_ago_seconds"]
        later["failure"] = {
            **failure,
            "ago_seconds": failure["ago_seconds"] + seconds,
            "refused_ago_seconds": None if refused_ago_s is None else refused_ago_s + seconds,
        }
    if (succeeded_ago_s := row.get("succeeded_ago_seconds")) is not None:
        later["succeeded_ago_seconds"] = succeeded_ago_s + seconds
    return later


def merge_failures(failures: Iterable[RecentFailure | None]) -> RecentFailure | None:
    """Return the latest of these failures, with the latest refusal and the greatest age of stale results."""
    known = [failure for failure in failures if failure]
    if not known:
        return None
    latest = min(known, key=lambda failure: (refusals.is_refusal(failure), failure["ago_seconds"])).copy()
    latest["refused_ago_seconds"] = latest_of(*(failure["refused_ago_seconds"] for failure in known))
    latest["stale_seconds"] = max(filter(None, (failure["stale_seconds"] for failure in known)), default=None)
    return latest


class Costs(NamedTuple):
    """Holds the mean costs for one key, in seconds."""

    run: float  # the function's own work, as without a cache
    key: float
    copy: float  # a local hit, apart from its key
    miss: float  # what a miss adds to the run, including its key

    @classmethod
    def of(cls, total: WorkerRow) -> Costs:
        """Return the costs of a row. Those that no worker has measured are 0."""
        timed = total["timed"] or 1
        computed = total["computed"] or math.inf
        key = total["key_seconds"] / timed
        copy = total["copy_seconds"] / timed
        following = total["following_seconds"]
        work = total["seconds"] + total["deferred_seconds"] - total["preparing_seconds"] - following
        # If no miss was timed, count its serialization, which takes about as long as a copy.
        if total["timed_misses"]:
            around = total["miss_seconds"] / total["timed_misses"]
        else:
            around = copy
        return cls(max(work, 0.0) / computed, key, copy, key + around + following / computed)

    @property
    def request(self) -> float:
        """The seconds that each request pays for the cache."""
        return self.key + self.copy

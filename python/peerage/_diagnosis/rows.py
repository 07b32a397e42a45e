"""The records that describe one function, view or cache: in one worker, and summed over the fleet."""

from __future__ import annotations

import re
from typing import Literal, NamedTuple, TypedDict
from urllib.parse import unquote

from ..keys import MANY_END, without_versions
from ..usage import shown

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

OWN_CACHES = ("peerage.", "peerage ")       # they hold leases and lists of versions, for which a miss is no fault

Kind = Literal["function", "view", "cache", "other"]

_RANDOM_END = re.compile(r"\.[0-9a-f]{16}$")        # a lambda or a closure has one in its name


class Subject(NamedTuple):
    """The function, view or cache that a row describes. A cache stands for its plain keys, and has no `name`."""

    cache: str
    name: str
    kind: Kind

    @classmethod
    def of(cls, tally_name: bytes) -> Subject:
        """Read `cache:function`, `cache/view` or `cache`. All versions and all copies of a function are one subject."""
        if not tally_name:
            return OTHER
        text = without_versions(tally_name.removeprefix(b"("))
        if b":" in text:
            cache, _, name = text.partition(b":")
            return cls(_readable(cache), _RANDOM_END.sub("", _readable(name).removesuffix(MANY_END)), "function")
        cache, _, name = text.partition(b"/")
        return cls(_readable(cache), _readable(name), "view" if name else "cache")


OTHER = Subject("", "", "other")        # all names beyond the bounds


def _readable(quoted: bytes) -> str:
    return shown(unquote(quoted))


class Sampled(TypedDict):
    """What the sampled runs of a function in one worker show. It has names of parameters, and no value or hash."""

    runs: int
    parameters: int             # how many are in the key
    changing: list[str]         # no value of the earliest runs has come back in the latest
    unique: list[str]           # no value has appeared twice
    objects: list[str]          # a value was a row, a record or a collection, of which only a part may be changing
    earlier: list[int]          # the hits and the runs during the first half of the samples
    later: list[int]            # the same from then until now


class _Counted(TypedDict):
    """The fields that both kinds of row have."""

    cache: str
    name: str
    kind: Kind
    function: str               # module.qualname, if it is a function that a worker has called
    requests: int
    hits: int
    runs: int
    failed: int
    seconds: float
    entries: int
    bytes: int
    misses: dict[str, int]      # by cause


class WorkerRow(_Counted):
    """What one worker has counted since its start."""

    computed: int               # keys for which a function ran, and lookups that found nothing
    held: int                   # results that a transaction or an outdated argument kept from others
    exempt: int                 # misses of our own lookups, and of responses that never asked to be stored
    just_expired: int           # misses less than one ttl after an expiry
    sampled: Sampled | None


class Row(_Counted):
    """The sum of all workers, with the verdict."""

    saved_seconds: float
    why: str | None             # the cause that stands out
    new_arguments: list[str]    # the parameters that make the keys new
    says: str                   # the verdict and its cure in words


COUNTS = ("requests", "hits", "runs", "failed", "seconds", "entries", "bytes", "computed", "held", "exempt",
          "just_expired")


def subject_of(row: Row | WorkerRow) -> Subject:
    """Return the function, view or cache that a row describes."""
    return Subject(row["cache"], row["name"], row["kind"])


def empty_row(subject: Subject) -> WorkerRow:
    """Return a row in which nothing is counted yet."""
    return WorkerRow(
        cache=subject.cache, name=subject.name, kind=subject.kind, function="", requests=0, hits=0, runs=0, failed=0,
        seconds=0.0, entries=0, bytes=0, misses=dict.fromkeys(CAUSES, 0), computed=0, held=0, exempt=0, just_expired=0,
        sampled=None)


def add_row(total: WorkerRow, row: WorkerRow) -> None:
    """Add the counts of `row` to `total`. Counts and causes that only a later release knows are left out."""
    for field in COUNTS:
        total[field] += row.get(field, 0)       # type: ignore[literal-required]
    for cause in CAUSES:
        total["misses"][cause] += row["misses"].get(cause, 0)

"""The records of what callers and functions have done. Times are seconds since the history began."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import NamedTuple


@dataclass(frozen=True)
class Function:
    """The options of a cached function. A duration of 0 means that the option is not set."""

    name: str
    ttl: float
    load_timeout: float
    stale: float = 0
    negative_ttl: float = 0
    early: float = 0
    timeout: float = 0
    at_owner: bool = False
    expected: bool = False
    inner_ttl: float = 0  # it is dependent, and uses a result with this ttl
    is_async: bool = False
    takes_list: bool = False
    has_tenants: bool = False
    has_tag: bool = False  # it is invalidated by a tag for each item
    is_throttled: bool = False


class Key(NamedTuple):
    function: str
    item: int = 0
    tenant: str = ""


@dataclass(slots=True)
class Period:
    began: float
    ended: float = math.inf

    def overlaps(self, since: float, until: float) -> bool:
        return self.began <= until and self.ended >= since


@dataclass(slots=True, kw_only=True)
class Event(Period):
    """A run or a call. Its outcome is "open" until it ends, and "lost" if it is cancelled or its worker ends."""

    name: str
    worker: int
    keys: list[Key]
    outcome: str = "open"


@dataclass(slots=True, kw_only=True)
class Run(Event):
    """One execution of a function. It ends as "result", "error", "expected" or "unkept", which is `Loaded(ttl=0)`."""

    call: str = ""  # the call in whose context it has run
    is_refused: bool = False  # its error is that of its throttle
    retry_after: float = math.inf  # of that refusal, if the throttle has known its end
    inner_expiry: float = math.inf  # the result that it has used expires no earlier


@dataclass(slots=True, kw_only=True)
class Call(Event):
    """What a caller has got for the first of its keys. A call with several keys has one record for each.

    It ends as "result", "error", "timeout", "miss" or "done". Any other outcome describes an unforeseen exception.
    """

    verb: str  # "call", "lookup", "peek", "refresh" or "invalidate"
    run: str = ""  # the run whose outcome it has got
    stale: bool | None = None
    ttl_ms: int | None = None


class LogLine(NamedTuple):
    worker: int
    text: str  # with the traceback


@dataclass
class History:
    """Everything that the judges know of one seed."""

    setting: str
    functions: list[Function]
    ended: float
    slack: float  # the longest that a step of peerage may take, apart from stalls
    is_alone: bool
    runs: list[Run] = field(default_factory=list)
    calls: list[Call] = field(default_factory=list)
    log: list[LogLine] | None = None  # the simulator has none
    has_python: bool = True  # the simulator lacks it, and so deletes no older result after a run
    threads: float = math.inf  # PEER_LOAD_THREADS
    stalls: list[Period] = field(default_factory=list)  # a worker got no CPU; sorted, and without overlaps
    changes: list[Period] = field(default_factory=list)  # workers may not have reached each other
    owners: dict[Key, int] = field(default_factory=dict)  # empty if the members change, or there are none
    older_keys: set[Key] = field(default_factory=set)  # a worker of the last release has owned, called or run them

    def after(self, moment: float) -> float:
        """Return the time by which a step that began at this moment must be over."""
        limit = moment + self.slack
        for stall in self.stalls:
            if stall.overlaps(moment, limit):
                limit += stall.ended - max(stall.began, moment)
        return limit

    def before(self, moment: float) -> float:
        """Return the earliest time at which a step that ended at this moment may have begun."""
        limit = moment - self.slack
        for stall in reversed(self.stalls):
            if stall.overlaps(limit, moment):
                limit -= min(stall.ended, moment) - stall.began
        return limit

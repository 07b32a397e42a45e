"""Finds out whether the queries of a run use the present time.

A use of the database's clock shows in the text of a query. A use of the application's clock shows in a parameter: a
timestamp that lies within the run, or at a round distance from it, as with `now() - timedelta(days=7)`. A stored
timestamp may have such a distance by chance, so a round distance counts only when it has recurred too often for that. A
rounded time or a date can't be recognized.
"""

from __future__ import annotations

import dataclasses
import re
import time
import weakref
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timezone
from itertools import islice

from ..._node.usage import Usage
from ..sql.facts import SqlFacts
from ..sql.transaction_effects import READ

PARAMETERS_MAX = 1000  # the most parameters of one query that are looked at
# A timestamp has a round distance from now if that distance is a multiple of a day, an hour, 15 minutes or a minute.
DISTANCES_S = 86_400, 3600, 900, 60
# After n runs, a function counts as using the clock if the chance that its timestamps matched by coincidence is below
# CHANCE_MAX / n**2. These thresholds have a finite sum, which bounds the chance of a false warning.
CHANCE_MAX = 1e-5

# This matches a timestamp in a string, because SQLite and MySQL get their timestamp parameters as strings.
_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d\.\d{6}(?:Z|[+-]\d\d:\d\d)?")


@dataclasses.dataclass(slots=True)
class _Evidence:
    """Holds the evidence, from all runs of one function, that its queries use the present time."""

    runs: int = 0
    # This is the probability that stored timestamps, unrelated to the clock, would look like those of the last runs.
    chance: float = 1.0
    # This is the timestamp that last lowered `chance`. It counts only once, because concurrent runs may all use the
    # same stored value.
    last: float = 0.0


_evidence: weakref.WeakKeyDictionary[Usage, _Evidence] = weakref.WeakKeyDictionary()


class ClockUse:
    """Looks for uses of the present time in the queries of one run of a cached function."""

    def __init__(self) -> None:
        self._began = time.time()
        self._is_certain = False
        self._times = 0  # the number of timestamps among the parameters of the run's queries
        # This pair describes the parameter that most likely comes from the clock: the probability that it has a round
        # distance from now by mere chance, and its timestamp.
        self._likest = 1.0, 0.0

    def note_use(self) -> None:
        """Note that a query has reached a view or routine that uses the present time."""
        self._is_certain = True

    def note_query(self, sql: SqlFacts, parameters: object) -> None:
        if self._is_certain or sql.effect is not READ:
            return
        self._is_certain = sql.reads_clock
        stamps = [stamp for value in islice(_values_of(parameters), PARAMETERS_MAX) for stamp in _stamps_of(value)]
        if stamps and not sql.loads_session:
            self._note_times(stamps)

    def _note_times(self, stamps: list[float]) -> None:
        now = time.time()
        window = now - self._began
        self._times += len(stamps)
        if window > 0:
            for stamp in stamps:  # if a test has frozen the clock, `window` is 0 and proves nothing
                self._is_certain |= self._began <= stamp <= now
                if distance := next((each for each in DISTANCES_S if (now - stamp) % each <= window), 0):
                    self._likest = min(self._likest, (window / distance, stamp))

    def is_evident(self, usage: Usage) -> bool:
        """Return whether this run and the earlier ones together show that the function uses the present time."""
        if self._is_certain or not self._times:
            return self._is_certain
        evidence = _evidence.get(usage) or _evidence.setdefault(usage, _Evidence())
        evidence.runs += 1
        chance, stamp = self._likest
        if chance * self._times >= 1:
            evidence.chance = 1.0
        elif stamp != evidence.last:
            evidence.chance = evidence.chance * chance * self._times
            evidence.last = stamp
        return evidence.chance < CHANCE_MAX / evidence.runs**2


def _values_of(parameters: object) -> Iterable[object]:
    """Return the parameters of a query. An iterator yields none, because reading it would take them from the driver."""
    if isinstance(parameters, (list, tuple)):
        return parameters
    if not isinstance(parameters, Mapping):
        return ()
    return parameters.values()


def _stamps_of(value: object) -> Iterator[float]:
    """Yield the seconds since 1970 that a parameter may stand for. A time without a zone may be local, or in UTC."""
    if type(value) is str and _TIME.fullmatch(value):
        try:
            value = datetime.fromisoformat(value)
        except ValueError:
            return
    if type(value) is float and 1e9 < value < 1e10 and not value.is_integer():
        yield value
    elif isinstance(value, datetime) and value.microsecond and 1970 < value.year < 3000:
        yield from {value.timestamp(), value.replace(tzinfo=value.tzinfo or timezone.utc).timestamp()}

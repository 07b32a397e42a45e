"""Finds out whether the queries of a run use the present time.

The database's own clock shows in a query's text. The application's shows in a parameter: a time that lies within the
run, or a round distance from there, as with `now() - timedelta(days=7)`. A stored time may have such a distance by
chance, so that counts only once chance is too unlikely. A rounded time or a date shows nothing.
"""

from __future__ import annotations

import dataclasses
import re
import time
import weakref
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timezone
from itertools import islice

from ...usage import Usage
from ..sql.clock import loads_session, reads_clock
from ..sql.transaction_effects import READ, effect_of

PARAMETERS_MAX = 1000       # the most parameters of one query that are looked at
DISTANCES_S = 86_400, 3600, 900, 60     # a round distance is a multiple of one of these
# After n runs, a function counts as using the clock if the chance that its timestamps matched by coincidence is below
# CHANCE_MAX / n**2. These thresholds have a finite sum, which bounds the chance of a false warning.
CHANCE_MAX = 1e-5

# A timestamp in a string, which is how SQLite and MySQL get it as a parameter.
_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d\.\d{6}(?:Z|[+-]\d\d:\d\d)?")


@dataclasses.dataclass(slots=True)
class _Evidence:
    """Holds what the runs of one function have shown."""

    runs: int = 0
    chance: float = 1.0     # the chance that timestamps from stored data would look like those of the last runs
    last: float = 0.0       # the latest such timestamp; concurrent runs may all have the same stored one


_evidence: weakref.WeakKeyDictionary[Usage, _Evidence] = weakref.WeakKeyDictionary()


class ClockUse:
    """Looks at the queries of one run."""

    def __init__(self) -> None:
        self._began = time.time()
        self._is_certain = False
        self._times = 0                     # the number of timestamps among the parameters of the run's queries
        # The timestamp whose round distance from now is least likely to be a coincidence, as (chance, timestamp).
        self._likest = 1.0, 0.0

    def note_use(self) -> None:
        """Note that a query has reached a view or routine that uses the present time."""
        self._is_certain = True

    def note_query(self, text: str, parameters: object) -> None:
        if self._is_certain or effect_of(text) is not READ:
            return
        self._is_certain = reads_clock(text)
        stamps = [stamp for value in islice(_values_of(parameters), PARAMETERS_MAX) for stamp in _stamps_of(value)]
        if stamps and not loads_session(text):
            self._note_times(stamps)

    def _note_times(self, stamps: list[float]) -> None:
        now = time.time()
        window = now - self._began
        self._times += len(stamps)
        for stamp in stamps if window > 0 else ():      # a test may have frozen the clock
            self._is_certain |= self._began <= stamp <= now
            if distance := next((each for each in DISTANCES_S if (now - stamp) % each <= window), 0):
                self._likest = min(self._likest, (window / distance, stamp))

    def is_evident(self, usage: Usage) -> bool:
        """Return whether this run, with the earlier ones of its function, shows that it uses the present time."""
        if self._is_certain or not self._times:
            return self._is_certain
        evidence = _evidence.get(usage) or _evidence.setdefault(usage, _Evidence())
        evidence.runs += 1
        chance, stamp = self._likest
        if chance * self._times >= 1:
            evidence.chance = 1.0
        elif stamp != evidence.last:
            evidence.chance, evidence.last = evidence.chance * chance * self._times, stamp
        return evidence.chance < CHANCE_MAX / evidence.runs**2


def _values_of(parameters: object) -> Iterable[object]:
    """Return the parameters of a query. An iterator must be left to the driver."""
    if isinstance(parameters, (list, tuple)):
        return parameters
    return parameters.values() if isinstance(parameters, Mapping) else ()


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

"""Decides that a function or view stores results that never get a hit. No other module makes that decision.

The rule is a streak of misses without a hit. How long it must be depends on what is known:

- If the caller can name a suspect, such as a header that pages vary on, STREAK misses in this worker are enough.
- Otherwise a cache that is still filling looks the same. So it takes UNHIT_RUNS runs in the whole fleet, and the log
  then has the fleet's verdict.
"""

from __future__ import annotations

import contextlib
import functools
import weakref
from collections.abc import Hashable
from typing import TYPE_CHECKING

from ..._base import greenlets
from ..._base.bounded import BoundedDict
from ..._base.interruptions import ignoring
from ..._keys.variants import plain
from ..._native import Error
from ..._node.processes._fork_delay import delaying_forks
from ..._node.usage import Usage
from . import lock_misses
from .rows import Subject, subject_of

if TYPE_CHECKING:
    from .inquiry import AnsweringNode

STREAK = 16
VARIANTS_MAX = 20  # the limit for one record or row. A few variants are normal, because each edit makes one
UNHIT_RUNS = 1024
PLACES_MAX = 1024  # the most streaks of each kind that are counted at the same time
WITHOUT_VERDICT = (
    "If an argument differs for each call but does not change the result, name it in ignore=. "
    "Otherwise check vary= and ttl="
)


class Detector:
    """Counts one node's streaks of misses. It takes no lock, so concurrent threads may lose a count."""

    def __init__(self, node: AnsweringNode) -> None:
        self._node = node
        self.reset()

    def reset(self) -> None:
        """Forget all streaks, as after a fork."""
        # Both tables hold a streak's length and its latest variant. In a shared table, records would evict the pages.
        self._streaks: dict[Hashable, tuple[int, int | None]] = BoundedDict(PLACES_MAX)
        self._variants: dict[Hashable, tuple[int, int | None]] = BoundedDict(PLACES_MAX)
        self._copies: weakref.WeakValueDictionary[str, Usage] = weakref.WeakValueDictionary()
        self._hit_elsewhere: weakref.WeakSet[Usage] = weakref.WeakSet()

    def note_hit(self, name: str, url: str = "") -> None:
        """End the streak of this URL, and that of the whole view."""
        if self._streaks:
            self._streaks.pop((name, hash(url)), None)
            self._streaks.pop((name, hash("")), None)

    def keeps_missing(self, name: str, url: str = "") -> bool:
        """Count a miss of this URL, or of the whole view. Return whether the streak is long enough for a report."""
        return _lengthen(self._streaks, (name, hash(url))) >= STREAK

    def keeps_varying(self, usage: Usage, key_text: bytes) -> bool:
        """Count a run for a record or row. Return whether it has had too many variants and few hits."""
        variants = _lengthen(self._variants, hash(plain(key_text)), hash(key_text))
        return variants > VARIANTS_MAX and usage.totals().hits < usage.runs

    def note_copy(self, usage: Usage) -> None:
        """Count a newly decorated function that has keys of its own, and report a streak of such copies."""
        name = usage.label
        earlier, self._copies[name] = self._copies.get(name), usage
        if earlier is None:  # there is no earlier copy, or it was garbage-collected
            return
        if not earlier.runs or earlier.totals().hits:
            self.note_hit(name)
        elif self.keeps_missing(name):
            usage.report(
                f"{name}() is decorated again and again, and each copy has results of its own. Decorate it "
                "once, and pass the variables around it as arguments"
            )

    def check_runs(self, usage: Usage, runs: int) -> None:
        """Ask the fleet about a function without hits, once its runs here times the workers reach UNHIT_RUNS."""
        if (
            usage.is_reported
            or usage.totals().hits
            or usage in self._hit_elsewhere
            or lock_misses.loses_most_hits(usage)
        ):
            return
        with ignoring(Error, RuntimeError):  # the node has closed, or no thread can be started
            workers = len(self._node.native.members())
            if workers <= 1 and runs >= UNHIT_RUNS:
                self._report_verdict(usage, runs)
            elif runs * workers >= UNHIT_RUNS:  # the caller must not wait for the others' answers
                greenlets.start_thread("verdict", functools.partial(self._report_verdict, usage, runs))

    def _report_verdict(self, usage: Usage, runs: int) -> None:
        """Log the fleet's verdict if no worker has had a hit."""
        subject = Subject.of(usage.tally)
        with contextlib.suppress(Error, OSError):  # if the import lacks a file descriptor, a later run asks again
            with delaying_forks():
                from . import inquiry  # few processes need the verdicts

            for row in inquiry.ask_fleet(self._node, subject.name, has_greenlets=False):
                if subject_of(row) != subject:
                    continue
                if row["hits"]:
                    self._hit_elsewhere.add(usage)
                elif not usage.is_reported and max(row["runs"], runs) >= UNHIT_RUNS:
                    says = row["says"].removesuffix(row["loss"]).strip()
                    cure = says.replace("`", "").removesuffix(".") or WITHOUT_VERDICT
                    usage.report(f"{usage.label}() has run {UNHIT_RUNS:,} times without a hit. {cure}")


def _lengthen(streaks: dict[Hashable, tuple[int, int | None]], place: Hashable, variant: int | None = None) -> int:
    """Count a miss, and return the length of its streak. A miss of the same variant as the last one does not count."""
    length, last = streaks.get(place, (0, None))
    length += variant is None or variant != last
    streaks[place] = length, variant
    return length

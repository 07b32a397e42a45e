"""Keeps `peerage.tallies` working, which is the old name of `peerage.counters`."""

from peerage._compat import warn
from peerage.counters import WINDOW_MS_MAX, Counter, Taken

__all__ = ["WINDOW_MS_MAX", "Taken", "Tally"]

warn("peerage.tallies", "use peerage.counters")
Tally = Counter

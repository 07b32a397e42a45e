"""Finds the arguments that make a function's keys new, from hashes that never leave the process."""

from __future__ import annotations

from array import array
from collections.abc import Sequence

from .rows import Sampled

SAMPLES = 192  # the runs whose arguments are remembered
SAMPLES_MIN = 12  # with fewer, any argument may seem new
SAMPLE_EVERY = 32  # runs, after the first SAMPLES. So a miss pays little, and the samples span a longer time
OBJECT_STARTS = (b"o", b"R=", b"(", b"l(", b"m(", b"S(")  # how an object, a row or a collection begins in a key
MARK_EVERY = 4  # samples, between two readings of the hits


class Samples:
    """Holds the sampled runs of one function in one worker. `parameters` names the parts of its keys, in order."""

    __slots__ = ("_hashes", "_marks", "_objects", "_parameters", "_plain", "_taken")

    def __init__(self, parameters: Sequence[str]) -> None:
        self._parameters = parameters
        self._taken = 0
        self._hashes = array("q")  # of each argument of each sample, the oldest first
        self._objects: set[str] = set()  # the parameters that have had an object or a collection,
        self._plain: set[str] = set()  # and those that have had another value
        self._marks = array("q")  # the function's hits and runs so far, at every MARK_EVERY samples

    @property
    def wants_hits(self) -> bool:
        """Whether the next sample should come with a call of `mark`."""
        return not self._taken % MARK_EVERY

    def mark(self, hits: int, runs: int) -> None:
        """Note the function's counts, from which `describe` tells whether its hit rate is still rising."""
        self._marks.extend((hits, runs))
        del self._marks[: -2 * (SAMPLES // MARK_EVERY)]

    def add(self, key_text: bytes) -> None:
        """Remember the arguments of a run. A call that does not fit the signature has no key to take apart."""
        self._taken += 1
        width = len(self._parameters)
        parts = key_text.split(b"/")
        if 0 < width <= len(parts):
            if self._taken <= SAMPLES_MIN or self._objects:
                self._note_kinds(parts)
            self._hashes.extend([*map(hash, parts[:width])])  # in one step, because threads may meet
            del self._hashes[: -SAMPLES * width]

    def _note_kinds(self, parts: list[bytes]) -> None:
        """Note for each parameter whether its part of a key is an object, a row or a collection."""
        first = parts[0].rpartition(b":")[2]  # without the names of the cache and the function
        for name, part in zip(self._parameters, [first, *parts[1:]], strict=False):
            (self._objects if part.startswith(OBJECT_STARTS) else self._plain).add(name)

    def kinds(self) -> tuple[set[str], set[str]]:
        """Return the parameters that have had objects or collections, and those that have had other values."""
        return set(self._objects), set(self._plain)

    def describe(self, hits: int, runs: int) -> Sampled | None:
        """Return what the samples show, or None if they are too few. `hits` and `runs` are the counts of this moment.

        An argument is *changing* if the first third of the samples and the last have no value in common. The gap
        between them lets a rounded time count too."""
        hashes = self._hashes[:]
        marks = self._marks[:]
        width = len(self._parameters)
        count = len(hashes) // width if width else 0
        if count < SAMPLES_MIN or not marks:
            return None
        columns = {name: hashes[at::width] for at, name in enumerate(self._parameters)}
        third = count // 3
        middle = len(marks) // 4 * 2
        return Sampled(
            runs=count,
            parameters=width,
            changing=[name for name, values in columns.items() if set(values[:third]).isdisjoint(values[-third:])],
            unique=[name for name, values in columns.items() if len(set(values)) == count],
            objects=sorted(self._objects),
            earlier=[marks[middle] - marks[0], marks[middle + 1] - marks[1]],
            later=[hits - marks[middle], runs - marks[middle + 1]],
        )

"""Records what one run of a cached function uses.

For a local hit, C adds the result to the run. For a miss, the inner call (../loading) reports to the enclosing run.
Most runs use nothing, so a record costs little until something is added.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Set
from typing import Any, ClassVar

from ..._base.durations import FOREVER_MS, to_ttl_ms
from ..._native import OVERTAKEN, Collector, Node, collecting
from ..._node.writes import Place
from ..terms import Loaded, Terms
from .headers import NO_HEADER, HeldHeader

Holder = tuple[bytes, bytes, bytes]  # a result that holds a row: the prefix of its cache, its key and its channel

WRITES_MAX = 10_000  # a run that has written more names than this records no further writes


class Run(Collector):
    """Holds the names that one run has used, and the reasons not to store its result."""

    __slots__ = ("__dict__", "terms")  # most runs set nothing else, and so need no dict

    # With row dependencies, this says how a run that has too many names falls back from rows to whole tables (`struct
    # widening` in native/core/cache/collector.h).
    widening: ClassVar[tuple[bytes, bytes] | None] = None

    terms: Terms
    function: object = None  # the function that has run, which the log needs after the run has ended
    outer: Run | None = None  # the run around this one, until this one ends
    inputs: Set[object] = frozenset()  # what the run has used besides arguments and results (inputs.py)
    locks: Set[Callable[[], bool]] = frozenset()  # each says whether a lock that the run took is still held
    databases: Set[str] = frozenset()  # the addresses of the databases that the run's key names
    users: Mapping[str, Any] = {}  # the sessions among its ignored arguments (`Users` in _keys/sources.py)
    has_ignoring_call = False  # an inner function with `ignore` has run uncached, as a part of this run
    tables: Any = None  # with `tables=True`, the tables that it has read (`Reads` in _databases/tables/run_reads.py)
    is_private = False  # the run has used data that only its caller may see
    oldest_moment: int | None = None  # when the oldest data that the run may have used was read, by the node's clock
    refusal = ""  # the reason why no run of this call can track what it uses, if there is one
    has_unfollowed_reads = False  # the run has read a table that is not tracked for its result
    has_begun = False  # a lookup has begun, though it may have added no name yet
    writes: Set[bytes] = frozenset()  # the keys, channels and tags that the run has written, and may also use
    overtakes_itself = False  # this run or an inner run has invalidated a result that this run uses
    lock_state: object = None  # see `note_own_result`
    replaces_hit = False  # the run happens only because its caller's database locks forbid a shared result
    is_refused = False  # one of the run's `inputs` makes its result unshareable
    is_sealed = False  # the result has been reported to the enclosing run
    packed: tuple[Holder, ...] = ()  # the result that is being packed, for its rows (_databases/rows/holders.py)
    sources_of_rows: Set[str] = frozenset()  # with `pickle=True`, the addresses of the databases read through an ORM
    header = NO_HEADER  # the header with which its result is shared
    held: HeldHeader | None = None  # the header of a dependent result, for the commit that may share it

    @property
    def is_dependent(self) -> bool:
        """Whether the result gets a header, because the function is declared dependent or has used a cached result."""
        return self.terms.dependent or ((self.is_used or bool(self.refusal)) and self.terms.may_depend)

    def note_input(self, used: object) -> None:
        """Note an input that the run's key may lack. Several threads may work for one run."""
        vars(self).setdefault("inputs", set()).add(used)

    def holds_lock(self) -> bool:
        """Return whether a database lock that the run has taken is still held, so that a hit would skip it."""
        return any(is_held() for is_held in list(self.locks))

    @property
    def ignores_arguments(self) -> bool:
        """Whether an argument that is in no key may choose which databases the run reads."""
        return self.terms.ignores_arguments or self.has_ignoring_call

    @property
    def follows_all_reads(self) -> bool:
        """Whether the result depends on each table that the run's own queries have read."""
        return self.tables is not None and not self.has_unfollowed_reads

    def note_source_of_rows(self, address: str) -> None:
        vars(self).setdefault("sources_of_rows", set()).add(address)

    def note_packing(self, place: Place) -> None:
        """Note which result is packed next, so that its rows can name it as their holder."""
        self.packed = ((self.terms.names.prefix, bytes(place[0]), bytes(place[1])),)

    def note_own_result(self, lock_state: object, moment: int, *, has_unfollowed_reads: bool) -> None:
        """Note an inner result that is only for transactions in this state (_databases/locks/own_results.py).

        Such transactions may also reuse the result of this run, and nobody else gets it."""
        if self.lock_state not in (None, lock_state):
            self.withhold()
        self.lock_state, self.is_private = lock_state, True
        self.has_unfollowed_reads |= has_unfollowed_reads
        self.note_age(moment)

    def withhold(self) -> None:
        """Give the result to its own caller alone, because it is made of uncommitted or outdated data."""
        self.is_private = True
        self.add_flaws(OVERTAKEN)

    def refuse(self, reason: str) -> None:
        """Let the call run uncached for a minute, and log the reason, which continues the words "is not shared: "."""
        self.refusal = self.refusal or reason

    def note_age(self, moment: int | None) -> None:
        """Note that the run reads data from this moment. A later change of anything it uses withholds its result."""
        if moment is not None and (self.oldest_moment is None or moment < self.oldest_moment):
            self.oldest_moment = moment

    def note_result(self, node: Node, terms: Terms, place: Place, tags: Iterable[str], result: object) -> None:
        """Add an inner call whose function has run in this process, with what it has returned."""
        if terms.ttl is None:
            ttl_ms = terms.ttl_ms
        else:
            ttl_ms = to_ttl_ms(terms.ttl - terms.jitter)
        if isinstance(result, Loaded):
            tags = (*tags, *result.tags)
            if result.ttl is not None:
                ttl_ms = to_ttl_ms(result.ttl)
            if not result.shared:
                self.refuse(f"it uses a result of {terms.function_name} that is for one caller alone")
        self._note_call(node, terms, place, tags, ttl_ms)

    def note_failure(self, node: Node, terms: Terms, place: Place, tags: Iterable[str]) -> None:
        """Add an inner call that has raised. The run may catch that, and return something else."""
        self._note_call(node, terms, place, tags, terms.negative_ms or FOREVER_MS)

    def note_uncached(self, node: Node, terms: Terms, place: Place, tags: Iterable[str]) -> None:
        """Add an inner call that is about to run without the cache, and so as a part of this run. It may raise."""
        self.has_ignoring_call |= terms.ignores_arguments
        if terms.tables and (self.tables is None or not {*self.terms.skip_tables} <= {*terms.skip_tables}):
            self.refuse(f"it uses {terms.function_name}, whose tables are not tracked while that runs uncached")
        self._note_call(node, terms, place, tags, FOREVER_MS)

    def _note_call(self, node: Node, terms: Terms, place: Place, tags: Iterable[str], ttl_ms: int) -> None:
        try:
            tagged = terms.names.tags(tags)
        except (TypeError, ValueError) as error:
            tagged = b""
            self.refuse(f"it uses a result of {terms.function_name}, whose tags it can't track: {error}")
        self.add_call(node, *place, tagged, None if ttl_ms == FOREVER_MS else ttl_ms, b"")


def current() -> Run | None:
    """Return the current run, or None. A task that outlives the run which started it gets None."""
    run: Run | None = collecting.get()
    if run is not None and run.is_open:
        return run
    return None


def enclosing() -> Run | None:
    """Return the run that will use the result of the caller's next lookup, or None.

    From now on, that run notices all invalidations.
    """
    run: Run | None = collecting.get()
    if run is None or not run.is_open:
        return None
    run.begin()
    run.has_begun = True
    return run


def note_input(used: object) -> None:
    """Tell the current run, if there is one, about an input that its key may lack."""
    if (run := collecting.get()) is not None:
        run.note_input(used)


def note_lock(is_held: Callable[[], bool]) -> None:
    """Tell the current run, and those around it, that it takes a lock which lasts until its transaction ends."""
    run = collecting.get()
    while run is not None:
        vars(run).setdefault("locks", set()).add(is_held)
        run = run.outer


def note_writes(names: Collection[bytes], *, is_atomic: bool = False) -> None:
    """Tell the current run, and those around it, that it has invalidated or set these keys, channels or tags.

    A run tracks invalidations only from its first lookup on, so an earlier write can't outdate it. An atomic write can,
    because its value can't be depended on for a while (`is_unsure` in native/core/cache/collector.h)."""
    run = current()
    while run is not None:
        if (is_atomic or run.has_begun or run.is_used or run.terms.dependent) and len(run.writes) < WRITES_MAX:
            vars(run).setdefault("writes", set()).update(names)
        run = run.outer


def is_private_for_locks() -> bool:
    """Return whether its caller's database locks keep the result of the current run from being stored."""
    run = current()
    return run is not None and (run.replaces_hit or run.lock_state is not None)


def note_values(keys: Iterable[bytes]) -> None:
    """Tell the current run that it has found these full keys in a framework's cache, if the run tracks tables."""
    run = current()
    if run is not None and (tables := run.tables) is not None:
        tables.unfollowed.note_values(keys)


def note_own_values(keys: Iterable[bytes]) -> None:
    """Tell the current run that it writes or computes the values of these full keys itself, if it tracks tables."""
    run = current()
    if run is not None and (tables := run.tables) is not None:
        tables.unfollowed.note_own_values(keys)

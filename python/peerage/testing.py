"""For the tests of applications: clean caches, a clock to move, a check of what is cached, a small fleet."""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from typing import Any

from . import _native
from ._base import between_tests, checks, durations
from ._node import node
from ._base.seam import is_absent_feature
from ._base.log_lines import printable
from ._native import Hit
from ._adapters.django import annotated
from ._differences import find_difference
from ._values.sameness import are_same
from ._cache.loading.work import Work, loaded
from ._base.durations import Seconds
from ._peers.default import _made
from ._cache.functions.functions import Definition
from ._peers.peers import Peers
from ._base.durations import to_ttl_ms

try:
    from ._databases.locks.holders import forget_results
    from ._databases.transactions.callers import share_among_callers
except ModuleNotFoundError as error:
    if not is_absent_feature(error):
        raise

    def forget_results() -> None: ...

    def share_among_callers() -> None: ...

FIRST_PORT, PORTS_END = 24576, 32768    # Linux uses the higher ones for outgoing connections
PORTS_OF_ONE = 32                       # and so many of a fleet's may be taken
MEET_S = 20.0
ARRIVAL_S = 0.05  # for the messages between the nodes of a fleet

_fleets: list[list[Peers]] = []  # those that run


def clean() -> None:
    """Call it before each test. Every `Peers` of this process gets the default settings, whatever the environment
    says: it is alone, with empty caches and counters, and with reset throttles whose quotas are full. Decorated functions
    and named upstreams stay. It forgets each `done`, and tests that run in parallel share no leases.
    It cancels a background refresh, or waits up to five seconds for one on a thread.
    For `tables=True`, peerage then treats every caller in the process as a part of each open transaction of SQLAlchemy,
    because a fixture may share one."""
    if not _made:
        _made.setdefault("default", Peers(enable_peers=False))      # or the first cache would read the environment
    for reset in between_tests.resets:
        reset()
    node.isolate_all()
    share_among_callers()
    forget_results()


def advance(by: Seconds) -> None:
    """Move the clock of this process forward, for all caches, counters and throttles: `advance("10m")`. There is no way
    back. Other processes and Redis keep their time, so use it without them."""
    if _fleets:  # a node refuses a message from before a long jump, and the last result may still be on its way
        time.sleep(ARRIVAL_S)
    # A hit reads a clock that may be some ms behind the one that its ttl was counted from.
    _native.advance_clock(to_ttl_ms(durations.duration("by", by)) + 10)
    forget_results()


@contextmanager
def verify() -> Iterator[None]:
    """While this lasts, each call that finds a cached result runs its function all the same. An AssertionError says
    which function returned other content than before, and where. Stale results are not compared. It also names a
    cached call that a function with `dependent=True` or `tables=True` can't see.

    At its end, an AssertionError also names a readonly value that was read meanwhile, and that a caller has changed."""
    shared: dict[int, tuple[bytes, Any, Any]] = {}

    def watch(key: bytes, value: Any, as_stored: Any) -> None:
        shared.setdefault(id(value), (key, value, as_stored))

    annotated.watch()
    Definition.verifier = _compare
    _native.bypass_hits(True)
    _native.watch_shared(watch)
    try:
        yield
    finally:
        _native.watch_shared(None)
        _native.bypass_hits(False)
        Definition.verifier = None
    for key, value, as_stored in list(shared.values()):
        if not are_same(value, as_stored):
            raise AssertionError(
                f"a caller has changed the readonly value of {printable(key.decode(errors='replace'))}: "
                f"{checks.shown(value)} was stored as {checks.shown(as_stored)}")


def _compare(work: Work, hit: Hit, result: Any) -> None:
    now = loaded(result).value
    if hit.stale or _written(work, now) == _written(work, hit.value):
        return
    if (found := find_difference(hit.value, now)) is None:
        return
    where = "" if found.place == "result" else (
        f" The difference: {printable(found.place)} was {checks.shown(found.first)}, "
        f"and is {checks.shown(found.second)}.")
    given = [*map(checks.shown, work.args), *(f"{name}={checks.shown(work.kwargs[name])}" for name in work.kwargs)]
    raise AssertionError(
        f"{work.terms.function_name.removesuffix('()')}({', '.join(given)}) has {checks.shown(hit.value)} in the "
        f"cache, and returned {checks.shown(now)} when it ran again."
        + (" It is readonly: has a caller changed it?" if work.terms.reading & _native.READING_READONLY else "")
        + where)


def _written(work: Work, value: Any) -> Any:
    try:
        return _native.encode(value, work.terms.pickle, work.terms.classes)
    except _native.TooBigError:
        return object()


@contextmanager
def fleet(count: int = 3, **settings: Any) -> Iterator[list[Peers]]:
    """`count` nodes in this process that share their caches, as workers do. They are real nodes, and talk over the
    loopback interface. It takes about a second. `settings` are those of `Peers`. TimeoutError if they do not meet."""
    chosen = {
        "secret": secrets.token_hex(32), "label": secrets.token_hex(4), "listen": "127.0.0.1",
        "port": FIRST_PORT + secrets.randbelow((PORTS_END - FIRST_PORT) // PORTS_OF_ONE) * PORTS_OF_ONE,
        "port_range": PORTS_OF_ONE,
    }  # fmt: skip
    nodes = [Peers(**{"enable_peers": True, **chosen, **settings}) for _ in range(count)]
    with ExitStack() as stack:
        for one in nodes:
            one._node.forgo_default_directory()
            stack.callback(one.close, 0)
        with ThreadPoolExecutor(count) as threads:
            list(threads.map(Peers.start, nodes))
        until = time.monotonic() + MEET_S
        while any(sum(m.owns for m in one.members()) < count or one.stats()["rebalancing"] for one in nodes):
            if time.monotonic() > until:
                raise TimeoutError(f"{count} nodes did not meet within {MEET_S:.0f} s")
            time.sleep(0.01)
        _fleets.append(nodes)
        stack.callback(_fleets.remove, nodes)
        yield nodes

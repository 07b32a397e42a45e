"""Logs, once per cause, why a throttle refuses callers or makes them repeat work, and how to fix that."""

from __future__ import annotations

import dataclasses
import json
import logging
import weakref

from .. import _native
from .._base import checks, greenlets
from .._base.interruptions import ignoring
from .._base.warn_once import warn_once
from .._node import usage
from .._node.node import Node
from . import _reports

NO_ROOM = "at most 131,072 throttles can be in use at once, with 65,536 waiting callers"
LONG_WAIT_S = 0.05
LONG_BLOCK_S = 10
LOAD_TIMEOUT_S = 10.0  # the default of the setting `load_timeout`
SEARCH_GAP_MS = 1000
# The other workers are asked for their long blocks at growing intervals, so that a lasting overload costs little.
INQUIRY_GAP_MS_MIN = 2000
INQUIRY_GAP_MS_MAX = 60_000

log = logging.getLogger("peerage")


@dataclasses.dataclass
class _Search:
    """Holds when a node may next search for long-running blocks, and which source locations it has logged."""

    here_at_ms: int = 0
    elsewhere_at_ms: int = 0
    gap_ms: int = INQUIRY_GAP_MS_MIN
    logged_places: set[str] = dataclasses.field(default_factory=set)


_searches: weakref.WeakKeyDictionary[Node, _Search] = weakref.WeakKeyDictionary()
_logged_functions: set[str] = set()


def after_refusal(node: Node, name: str, reason: str) -> None:
    if reason == "concurrency":
        _find_long_block(node, name)
    elif reason == "full":
        log_lack_of_room()


def log_lack_of_room() -> None:
    warn_once(
        f"The fleet has no room for another throttle or waiting caller: {NO_ROOM}. A name stays in use until its rate, "
        "quota, pause and failures have expired. Use fewer names or shorter periods, and give each throttle a wait="
    )


def after_long_wait(node: Node, name: str, began: float, ended: float) -> None:
    """Log each cached function whose run has reached its `load_timeout` during the caller's wait."""
    for terms, since in usage.current_runs():
        timeout_s = terms.load_timeout_ms / 1000 or node.settings.get("load_timeout", LOAD_TIMEOUT_S)
        if began <= since + timeout_s < ended and _is_first_for(terms.function_name):
            log.warning(
                "A run of %s has waited in the queue of the throttle %s beyond its load_timeout of %g s, so another "
                "caller may repeat it. Set load_timeout= above the throttle's wait= plus the longest run, or shorten "
                "that wait",
                terms.function_name,
                checks.shown(name),
                timeout_s,
            )


def _is_first_for(function: str) -> bool:
    if function in _logged_functions or len(_logged_functions) >= usage.NAMES_MAX:
        return False
    _logged_functions.add(function)
    return True


def _find_long_block(node: Node, name: str) -> None:
    search = _searches.get(node) or _searches.setdefault(node, _Search())
    now_ms = _native.wall_ms()
    if now_ms < search.here_at_ms:
        return
    if blocks := _reports.oldest_blocks(node.native, LONG_BLOCK_S):
        search.here_at_ms = now_ms + SEARCH_GAP_MS
    if name in blocks:
        _log_long_block(search, blocks[name], "this worker")
    elif node.enabled and node.is_running and now_ms >= search.elsewhere_at_ms:
        if now_ms > search.elsewhere_at_ms + INQUIRY_GAP_MS_MAX:  # the earlier overload has ended
            search.gap_ms = INQUIRY_GAP_MS_MIN
        search.elsewhere_at_ms = now_ms + search.gap_ms
        search.gap_ms = min(2 * search.gap_ms, INQUIRY_GAP_MS_MAX)
        with ignoring(RuntimeError):  # no thread can start
            greenlets.start_thread("throttles", _ask_others, node.native, search, name)


def _ask_others(native: _native.Node, search: _Search, name: str) -> None:
    with ignoring(_native.Error):
        for address, said in native.inquire("throttles", b"", True)[1:]:
            for row in json.loads(said or b"[]"):
                if row["name"] == name and row.get("oldest_seconds", 0) >= LONG_BLOCK_S:
                    block = _reports.RunningBlock(name, row["oldest_seconds"], row["oldest_place"])
                    _log_long_block(search, block, f"the worker {address}")


def _log_long_block(search: _Search, block: _reports.RunningBlock, worker: str) -> None:
    if block.place in search.logged_places:
        return
    search.logged_places.add(block.place)
    log.warning(
        "The throttle %s refuses callers for lack of slots, while a block has run for %d s in %s: %s. Give its client "
        "a timeout. If it is in the generator of a streamed response, which may never be closed, enter the throttle "
        "outside the generator, as in a dependency with yield",
        checks.shown(block.name),
        block.seconds,
        worker,
        block.place,
    )

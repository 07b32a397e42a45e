"""Counts the requests of this process by route, and adds those counts to the fleet's.

A request is only appended to a short queue. Counting the queue in one batch takes half the time, because the CPU caches
stay warm. No request waits for the fleet: the node's own thread saves the counts.
"""

from __future__ import annotations

import collections
import functools
import hashlib
import os
import re
import time
import zlib
from collections.abc import Callable, Iterable
from typing import Any

from ..._adapters.http.urls import origin_of
from ..._base.greenlets import real_lock
from ..._base.interruptions import ignoring
from ..._base.warn_once import warn_once
from ..._native import Error
from ..._node.node import Node
from .._keys.request_keys import keyed_digest
from .._routes import fleet_table
from .._routes.table import OTHER_ORIGINS, Table
from . import obstacles, uncovered

QUEUE_MAX = 64
SAVE_S = 5.0
COMPARED_BYTES_MAX = 262_144  # a request with a larger body never counts as a repeat
METHODS = {"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}

Place = tuple[str, str, int | None, str]  # the scheme, the host, the port, and the path with its query
Request = tuple[Place, str, tuple[Any, ...], bytes | None]  # also the method, the headers, and a body that is no stream
Outcome = tuple[int, Iterable[tuple[bytes, bytes]]]  # the status and the headers of a response
OutcomeOf = Callable[[Any], Outcome]

_NO_RESPONSE: Outcome = 599, ()
_ORIGIN = re.compile(r"https?://([\w-]{1,63}(\.[\w-]{1,63}){0,8}|\[[\da-f:.]+\])(:\d+)?", re.ASCII)


class Observer:
    """Holds what this process has seen and not saved yet. Any thread may call it."""

    def __init__(self, node: Node) -> None:
        self.is_on = True
        self._node = node
        self._reset()
        os.register_at_fork(after_in_child=self._reset)
        node.each_second(self._tick)
        fleet_table.before_reading.append(self._save_for_reader)

    def _reset(self) -> None:
        self._queue: collections.deque[tuple[Request, Outcome, float]] = collections.deque()
        self._counting = real_lock()  # guards `_table` and `_asked`
        self._table = Table()
        self._asked: dict[int, obstacles.Asked] = {}  # the latest headers, by a request's fingerprint
        self._saving = real_lock()  # guards the remaining fields
        self._unsaved: fleet_table.Addition | None = None
        self._saved_clients: set[str] = set()
        self._save_at = 0.0
        self._life = -1  # the `node.life` for which the save at shutdown is registered

    def note(self, request: Request, outcome_of: OutcomeOf, response: Any, seconds: float) -> None:
        """Count a request. Its response is None if the library has raised."""
        queue = self._queue
        if not self.is_on or (not queue and not self._prepare_node()):
            return
        queue.append((request, _NO_RESPONSE if response is None else outcome_of(response), seconds))
        if len(queue) >= QUEUE_MAX or len(request[3] or b"") > COMPARED_BYTES_MAX:
            if self._counting.acquire(blocking=False):
                try:
                    self._count_queue()
                finally:
                    self._counting.release()

    def note_uncovered_client(self) -> None:
        """Start a script's node once the script imports a client without a hook, since no request would start it.

        A server starts its own node.
        """
        if self.is_on and uncovered.clients() and self._node.needs_caller_to_start():
            self._prepare_node()

    def _prepare_node(self) -> bool:
        """Start the node soon, and register a save at its shutdown. Return whether anybody can read the counts."""
        node = self._node
        if not node.enabled:
            warn_once("No request is observed, because `peerage upstreams` needs ENABLE_PEERS=true and a PEER_SECRET")
            return False
        with ignoring(Error):
            node.start_soon()
        if self._life != node.life:
            self._life = node.life
            node.before_leaving(self.save)
        return True

    def _count_queue(self) -> None:
        salt = keyed_digest(self._node, ("routes",)).decode()  # so that nobody can test a guess against a fingerprint
        for _ in range(len(self._queue)):
            (place, method, headers, body), (status, told), seconds = self._queue.popleft()
            scheme, host, port, target = place
            origin = _shown_origin(scheme, host, port)
            row = self._table.row_of(origin, method if method in METHODS else "OTHER", target.partition("?")[0])
            asked = obstacles.of_request(headers)
            found = asked.obstacles + obstacles.of_response(told)
            fingerprint = None
            if body is not None and len(body) <= COMPARED_BYTES_MAX and obstacles.RANGE not in asked.obstacles:
                text = f"{salt} {method} {origin} {host} {target} {zlib.crc32(body)}".encode("utf-8", "replace")
                fingerprint = int.from_bytes(hashlib.blake2s(text).digest()[:8], "little")
                if len(self._asked) >= obstacles.REMEMBERED:
                    self._asked.clear()
                former = self._asked.get(fingerprint, asked)
                self._asked[fingerprint] = asked
                if former is not asked:
                    found += obstacles.of_difference(former, asked)
            self._table.count(row, fingerprint, seconds, has_failed=status >= 500 or status == 429)
            if found:
                row.note_obstacles(found)

    def _tick(self) -> None:
        if time.monotonic() >= self._save_at:
            self.save()
        else:
            with self._counting:
                self._count_queue()

    def save(self) -> None:
        """Add the counts to the fleet's, or keep them for the next call. This blocks."""
        if not (self.is_on and self._node.enabled):
            return
        with self._saving, ignoring(Error):
            self._save_at = time.monotonic() + SAVE_S
            self._save_addition()
            clients = uncovered.clients()
            with self._counting:
                self._count_queue()
                table = self._table
                if table.is_empty and clients == self._saved_clients:
                    return
                self._table = Table()
            table.uncovered_clients = clients
            self._saved_clients = clients
            self._unsaved = fleet_table.Addition(table)
            self._save_addition()

    def _save_for_reader(self) -> bool:
        self.save()
        return self.is_on

    def _save_addition(self) -> None:
        if self._unsaved is not None:
            self._unsaved.save(self._node)
            self._unsaved = None


@functools.lru_cache(256)
def _shown_origin(scheme: str, host: str, port: int | None) -> str:
    """Return an origin that `upstream` would take, or OTHER_ORIGINS."""
    origin = origin_of(scheme, host.removesuffix("."), port)
    return origin if _ORIGIN.fullmatch(origin) else OTHER_ORIGINS

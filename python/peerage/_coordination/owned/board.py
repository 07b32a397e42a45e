"""The workers tell each other here which names they have. These are presence records, so they go with their worker."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Set
from typing import Any, NamedTuple

from ... import _native
from ..bus import Subscription
from ..._node.node import Node
from ..presence import NEWS


class Location(NamedTuple):
    """The worker that has a name."""

    epoch: int
    address: str
    node_id: int        # 0: this worker


class Board:
    """The records of one set of names. `changed` is called when somebody comes, goes, takes a name or frees one."""

    def __init__(self, node: Node, place: bytes, changed: Callable[[], None]) -> None:
        self._native, self._names, self._workers = node.native, place + b"=name", place + b"=worker"
        self._changed = changed
        self._numbers: dict[str, int] = {}      # of the records of this worker; "" is its own
        self._upstreams = place + b" upstream"
        self._upstream_numbers: dict[str, dict[str, int]] = {}      # by name and key
        self._news = Subscription(node, NEWS + place + b"=", self._hear, lambda _: self._read())
        self._taken: set[str] = set()

    async def begin(self) -> None:
        await self._news
        self._read()

    def end(self) -> None:
        self._news.close()
        for name in list(self._numbers):
            self.free(name)

    def _read(self) -> None:
        self._taken = {name for name, holders in self._native.present(self._names) if holders}
        self._changed()

    def _hear(self, news: bytes) -> None:
        is_here, place, id = _native.presence_news(news)
        if place == self._names:
            (self._taken.add if is_here else self._taken.discard)(id)
        self._changed()

    # -- this worker ----------------------------------------------------------------------------

    def enter(self, address: str, since_ms: int) -> None:
        """Say that this worker can take names."""
        self._numbers[""] = self._native.here(0, self._workers, address, since_ms, None)

    def leave(self) -> None:
        """It can't, so the others don't wait for it."""
        self.free("")

    def take(self, name: str, epoch: int, address: str) -> None:
        self._numbers[name] = self._native.here(0, self._names, name, (epoch, address), None)

    def announce_upstream(self, name: str, key: str, epoch: int) -> None:
        """Say that the name has this connection here, until the name is freed."""
        numbers = self._upstream_numbers.setdefault(name, {})
        if key not in numbers:
            numbers[key] = self._native.here(0, self._upstreams, name, (key, epoch), None)

    def free(self, name: str) -> None:
        for upstream in self._upstream_numbers.pop(name, {}).values():
            self._native.gone(upstream)
        number = self._numbers.pop(name, None)
        if number is not None:
            self._native.gone(number)

    # -- all workers -------------------------------------------------------------------------------

    def snapshot(self) -> tuple[dict[str, int], Set[str]]:
        """The workers that can take names, with their start times, and the names that are taken. It leaves out workers that
        have not answered lately: if one stands still, the arbiter gives its names to others."""
        suspects = {member.node_id for member in self._native.members() if member.suspect}

        def present(place: bytes) -> Iterator[tuple[str, list[Any]]]:
            for id, holders in self._native.present(place):
                if found := [about for node_id, _, about in holders if node_id not in suspects]:
                    yield id, found

        workers = {address: max(found) for address, found in present(self._workers)}
        return workers, {name for name, _ in present(self._names)} if suspects else self._taken

    def locate(self, name: str) -> Location | None:
        """If two workers say that they have it, the one with the newer lease is right."""
        found = [Location(epoch, address, node_id) for _, holders in self._native.present(self._names, name)
                 for node_id, _, (epoch, address) in holders]  # fmt: skip
        return max(found, default=None)

    def upstream_epochs(self) -> dict[tuple[str, str], int]:
        """The greatest epoch of each announced connection, by name and key."""
        return dict(sorted(((name, key), epoch) for name, holders in self._native.present(self._upstreams)
                           for _, _, (key, epoch) in holders))  # fmt: skip

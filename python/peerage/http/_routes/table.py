"""Counts requests by *route*: an origin, a method, and a path in which `*` stands for a possible token or name.

A segment is shown only if it is a short word of lower-case letters or a version, and its position has had few different
values. So each origin has a tree of segments. A branch that gets too many values stays *crowded*, and all its
children are merged into `*`:

    /users/ann/posts, /users/bob/posts, ... /users/zoe/likes    ->    /users/*/posts, /users/*/likes

Two tables can be merged. A full table counts further routes under OTHER_ORIGINS, so its sums stay exact.
"""

from __future__ import annotations

import dataclasses
import re
import zlib
from collections.abc import Iterable, Iterator
from typing import Any

ANY = "*"
OTHER_ORIGINS = "(others)"
VALUES_MAX = 10  # a position with more different values than this shows `*`
DEPTH_MAX = 8  # the rest of a deeper path counts as one segment
ORIGINS_MAX = 100
BRANCHES_MAX = 600
OBSTACLES_MAX = 12  # the most obstacles that one route lists
FINGERPRINTS_MAX = 16_384

_WORD = re.compile(r"[a-z]{0,15}|v\d{1,2}((alpha|beta)\d?)?", re.ASCII)
_SUMS = "requests", "repeats", "failures", "seconds", "repeat_seconds"


@dataclasses.dataclass(slots=True)
class Row:
    """The counts of one route. A *repeat* has the method, URL and body of an earlier request."""

    requests: int = 0
    repeats: int = 0
    failures: int = 0
    seconds: float = 0.0
    repeat_seconds: float = 0.0
    obstacles: set[str] = dataclasses.field(default_factory=set)  # what would prevent hits
    # This maps the fingerprint of each request that may repeat a request in another table to its duration in seconds.
    firsts: dict[int, float] = dataclasses.field(default_factory=dict)

    def add(self, other: Row) -> None:
        for name in _SUMS:
            setattr(self, name, getattr(self, name) + getattr(other, name))
        self.note_obstacles(sorted(other.obstacles))
        self.firsts.update(other.firsts)

    def note_obstacles(self, found: Iterable[str]) -> None:
        for obstacle in found:
            if len(self.obstacles) < OBSTACLES_MAX:
                self.obstacles.add(obstacle)

    def described(self) -> dict[str, Any]:
        return {name: round(getattr(self, name), 6) for name in _SUMS} | {"obstacles": sorted(self.obstacles)}


@dataclasses.dataclass(slots=True)
class _Branch:
    rows: dict[str, Row] = dataclasses.field(default_factory=dict)  # the counts of the path that ends here, by method
    children: dict[str, _Branch] = dataclasses.field(default_factory=dict)  # by the next segment, or ANY
    values: set[int] = dataclasses.field(default_factory=set)  # 16 bits of a hash of each next segment

    @property
    def is_crowded(self) -> bool:
        return len(self.values) > VALUES_MAX

    def walk(self, path: str = "") -> Iterator[tuple[str, _Branch]]:
        yield path, self
        for label, child in self.children.items():
            yield from child.walk(f"{path}/{label}")

    def dump(self) -> list[Any]:
        rows = {method: row.described() for method, row in self.rows.items()}
        return [rows, {label: child.dump() for label, child in self.children.items()}, sorted(self.values)]

    @classmethod
    def load(cls, dumped: list[Any]) -> _Branch:
        rows, children, values = dumped
        return cls(
            {method: Row(**fields | {"obstacles": set(fields["obstacles"])}) for method, fields in rows.items()},
            {label: cls.load(child) for label, child in children.items()},
            set(values),
        )


class Table:
    """The rows of one process or of the fleet. `uncovered_clients` names imported libraries that have no hook."""

    def __init__(self) -> None:
        self.uncovered_clients: set[str] = set()
        self.is_observed = False  # a process was counting requests when the fleet's table was read
        self._origins: dict[str, _Branch] = {}
        self._others = _Branch()  # it never has children
        self._branches = 0
        self._fingerprints = 0

    @property
    def is_empty(self) -> bool:
        return not (self._origins or self._others.rows)

    def row_of(self, origin: str, method: str, path: str) -> Row:
        branch = self._origins.get(origin) or self._root_of(origin)
        for segment in path.split("/", DEPTH_MAX)[1:]:
            branch = branch.children.get(segment) or self._follow(branch, segment)
        return branch.rows.get(method) or branch.rows.setdefault(method, Row())

    def count(self, row: Row, fingerprint: int | None, seconds: float, *, has_failed: bool) -> None:
        """Count a request in the row that `row_of` has just returned. A request without a fingerprint is no repeat."""
        row.requests += 1
        row.failures += has_failed
        row.seconds += seconds
        if fingerprint in row.firsts:
            row.repeats += 1
            row.repeat_seconds += seconds
        elif fingerprint is not None and self._fingerprints < FINGERPRINTS_MAX:
            self._fingerprints += 1
            row.firsts[fingerprint] = seconds

    def merge(self, other: Table) -> None:
        """Add the counts of another table, which stays as it is. Call `settle` afterwards."""
        self.uncovered_clients |= other.uncovered_clients
        self._merge(self._others, other._others)
        for origin, root in other._origins.items():
            self._merge(self._root_of(origin), root)

    def settle(self, seen: set[int]) -> list[int]:
        """Count the requests whose fingerprints were `seen` elsewhere as repeats. Return the other fingerprints."""
        new = []
        for *_, row in self.routes():
            for fingerprint, seconds in row.firsts.items():
                if fingerprint in seen:
                    row.repeats += 1
                    row.repeat_seconds += seconds
                else:
                    new.append(fingerprint)
            row.firsts.clear()
        return new

    def routes(self) -> Iterator[tuple[str, str, str, Row]]:
        """Yield the origin, the method, the path and the row of each route."""
        for origin, root in self._origins.items():
            for path, branch in root.walk():
                yield from ((origin, method, path or "/", row) for method, row in branch.rows.items())
        yield from ((OTHER_ORIGINS, method, ANY, row) for method, row in self._others.rows.items())

    def dump(self) -> dict[str, Any]:
        """Return the table as plain values, without fingerprints."""
        origins = {origin: root.dump() for origin, root in self._origins.items()}
        return {"origins": origins, "others": self._others.dump(), "uncovered": sorted(self.uncovered_clients)}

    @classmethod
    def load(cls, dumped: dict[str, Any]) -> Table:
        table = cls()
        table.uncovered_clients = set(dumped["uncovered"])
        table._origins = {origin: _Branch.load(root) for origin, root in dumped["origins"].items()}
        table._others = _Branch.load(dumped["others"])
        table._branches = sum(map(_size_of, table._origins.values()))
        return table

    def _root_of(self, origin: str) -> _Branch:
        if origin not in self._origins and (origin == OTHER_ORIGINS or len(self._origins) >= ORIGINS_MAX):
            return self._others
        return self._made(self._origins, origin)

    def _made(self, branches: dict[str, _Branch], label: str) -> _Branch:
        if label not in branches:
            if self._branches >= BRANCHES_MAX:
                return self._others
            self._branches += 1
            branches[label] = _Branch()
        return branches[label]

    def _follow(self, branch: _Branch, segment: str) -> _Branch:
        if branch is self._others or branch.is_crowded:
            return self._child(branch, ANY)
        self._note_values(branch, {zlib.crc32(segment.encode("utf-8", "replace")) & 0xFFFF})
        return self._child(branch, segment if _WORD.fullmatch(segment) else ANY)

    def _child(self, branch: _Branch, label: str) -> _Branch:
        if branch is self._others:
            return branch
        return self._made(branch.children, ANY if branch.is_crowded else label)

    def _note_values(self, branch: _Branch, values: set[int]) -> None:
        if branch is self._others or branch.is_crowded:
            return
        branch.values |= values
        if branch.is_crowded:
            words = [branch.children.pop(label) for label in list(branch.children) if label != ANY]
            self._branches -= sum(map(_size_of, words))
            for child in words:
                self._merge(self._child(branch, ANY), child)

    def _merge(self, branch: _Branch, other: _Branch) -> None:
        for method, row in other.rows.items():
            branch.rows.setdefault(method, Row()).add(row)
        self._note_values(branch, other.values)
        for label, child in other.children.items():
            self._merge(self._child(branch, label), child)


def _size_of(branch: _Branch) -> int:
    return 1 + sum(map(_size_of, branch.children.values()))

"""Keeps the table of the whole fleet in one set value, which outlives any worker and takes no room from counters.

Each process merges its counts into that value by compare-and-swap. The value has a line of JSON, followed by the
fingerprints of the latest distinct requests. From those, a process learns that another has sent the same request.
"""

from __future__ import annotations

import json
import secrets
import struct
from collections.abc import Callable
from typing import NamedTuple

from ..._cache.terms import Request, Terms
from ..._keys.keys import Names
from ..._native import Hit, UnreachableError, digest, encode
from ..._node.node import Node
from ..._node.writes import Item, Verb
from .table import FINGERPRINTS_MAX, Table

FORMAT = 1
CACHE = "peerage.routes"
QUESTION = "routes"
OBSERVING = b"observing"  # the answer of a process that counts its requests
KEPT_MS = 86_400_000  # how long the table is kept after the last addition
TRIES = 32  # each failure means that another process has saved its counts
ADDITIONS_REMEMBERED = 256

_NAMES = Names(CACHE, copies=False)
_KEY = _NAMES.key(str(FORMAT))
_TERMS = Terms(_NAMES, None, 0, 0, 0, None, None, False)

before_reading: list[Callable[[], bool]] = []  # each saves the counts of this process, and says whether it observes


class _Value(NamedTuple):
    table: Table
    fingerprints: list[int]  # the oldest first
    additions: list[int]  # the ids of the latest additions

    def packed(self) -> bytes:
        head = json.dumps({"table": self.table.dump(), "additions": self.additions[-ADDITIONS_REMEMBERED:]})
        fingerprints = self.fingerprints[-FINGERPRINTS_MAX:]
        return head.encode() + b"\n" + struct.pack(f"<{len(fingerprints)}Q", *fingerprints)

    @classmethod
    def unpacked(cls, packed: bytes | None) -> _Value:
        if packed is None:
            return cls(Table(), [], [])
        head, _, tail = packed.partition(b"\n")
        fields = json.loads(head)
        return cls(Table.load(fields["table"]), list(struct.unpack(f"<{len(tail) // 8}Q", tail)), fields["additions"])


class Addition:
    """The counts of one process on their way to the fleet. They are added once, however often `save` is called."""

    def __init__(self, table: Table) -> None:
        self._table = table
        self._id = secrets.randbits(48)

    def save(self, node: Node) -> None:
        """Add the counts to the fleet's table, and block until that is done. Raise an Error if that fails."""
        for _ in range(TRIES):
            former = _find(node)
            value = _Value.unpacked(former)
            if self._id in value.additions:
                return
            value.table.merge(self._table)
            value.fingerprints.extend(value.table.settle(set(value.fingerprints)))
            value.additions.append(self._id)
            item = Item(b"", *encode(value.packed(), False), KEPT_MS)
            verb, amount = (Verb.ADD, 0) if former is None else (Verb.REPLACE, digest(former))
            is_applied, _ = node.native.change(_KEY, b"", verb, amount, item, True)
            if is_applied:
                return
        raise UnreachableError("other processes keep changing the observed routes")


def read(node: Node) -> Table:
    """Let all workers save their counts, and return the fleet's table. This blocks."""
    answers = node.native.inquire(QUESTION, b"", True)
    table = _Value.unpacked(_find(node)).table
    table.is_observed = any(said == OBSERVING for _, said in answers)
    return table


def answer() -> bytes:
    """Save this process's counts, and then reply to a reader's QUESTION."""
    return OBSERVING if any([save() for save in before_reading]) else b"saved"


def _find(node: Node) -> bytes | None:
    hit = node.native.ask(*Request.of(_TERMS, 0, _KEY, b""))
    return hit.value if type(hit) is Hit else None

"""Where a key is, and which worker would answer: for `Peers.explain`, `peerage explain`, `peerage delete` and the
dashboard. The last three need not import the application (typed_keys.py)."""

from __future__ import annotations

import contextlib
import json
import re
import zlib
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from .._cache import deletions as deletions
from .._base import greenlets
from .._base.moved import exported, portable
from .._node import told_stats
from .diagnosis.rows import is_named, name_of_source, table_of
from .._cache.batches.many import ManyDefinition
from .._cache.functions.members import BoundFunction
from .._cache.functions.version_lists import Versions
from .._cache.asking import Report, change
from .._keys.keys import Key, place
from .._node.node import Node
from .figures import figures_of
from .typed_keys import Kinds, Unknown, key_of_answer, kinds_of, make_key, not_typable, with_further

QUESTION_BYTES_MAX = 1000
USES = "uses "      # in the answer about an entry, in front of a label

@portable
class Worker(NamedTuple):
    """A worker that has the value, or would own it."""

    address: str
    role: str                       # owner, backup, or ""
    has: bool
    bytes: int = 0
    age_s: float = 0.0
    ttl_s: float | None = None      # None: it does not end


class _PlaceFields(NamedTuple):
    key: Key
    channel: bytes
    workers: tuple[Worker, ...]


@exported
class Place(_PlaceFields):
    """Where a key is, as `Peers.explain` finds it. `would` says in a sentence who would answer.

    `workers` are the owner, the backup, and all others that have a copy. Each has an `address`, a `role` ("owner",
    "backup" or ""), and says whether it `has` the value, with its `bytes`, `age_s` and `ttl_s` (None: it never expires).

    `uncached` has the log's lines if the function or view runs uncached on some worker, or stores what nobody hits.
    `unfollowed` has its lines on the inputs that `tables=True` can't track.
    `foreign` has the addresses of the workers whose result another definition of the function has made. `uses` names
    the functions and caches that have gone into a dependent result, and `tables` the tables. These are attributes only,
    so a Place unpacks into three values."""

    uncached: tuple[str, ...] = ()
    unfollowed: tuple[str, ...] = ()
    foreign: tuple[str, ...] = ()
    uses: tuple[str, ...] = ()
    tables: tuple[str, ...] = ()

    def __reduce__(self) -> tuple[Any, ...]:
        return Place, tuple(self), {"uncached": self.uncached, "foreign": self.foreign, "uses": self.uses,
                                    "tables": self.tables, "unfollowed": self.unfollowed}

    @property
    def is_private(self) -> bool:
        """May it belong to one visitor? Caches without copies hold sessions, and others may have them under that name."""
        return self.key.startswith(b"(") or b"session" in self.key.lower()

    @property
    def would(self) -> str:
        """A sentence for people: if a worker without a copy asks now, who answers?"""
        foreign = [f"The result at {', '.join(self.foreign)} is another definition's: other code or another PEER_RELEASE "
                   "has made it, so this one runs the function"] if self.foreign else []
        uses = [f"It depends on results of {', '.join(self.uses)}"] if self.uses else []
        uses += [f"It has read the tables {', '.join(self.tables)}"] if self.tables else []
        lines = *foreign, *uses, *self.uncached, *self.unfollowed
        return " ".join([self._who_answers(), *(f"{line}." for line in lines)]).strip()

    def _who_answers(self) -> str:
        if not self.key:        # a view has one for each URL
            return "" if self.uncached or self.unfollowed else "No worker has found a reason against caching this view."
        if not self.workers or not self.workers[0].role:
            return "There are no other workers: each process answers for itself."
        owner, *others = self.workers
        if owner.address in self.foreign:
            return f"{owner.address} owns it."
        if owner.has:
            return f"{owner.address} owns it and answers from its memory."
        if any(one.has for one in others):
            return (f"{owner.address} owns it and has no value now. Other workers have a copy for themselves. The next "
                    "caller without one loads it.")  # fmt: skip
        return f"{owner.address} owns it. Nobody has a value, so the next caller loads it."

    def described(self) -> dict[str, Any]:
        return {"key": str(self.key), "channel": self.channel.decode("utf-8", "backslashreplace"),
                "would": self.would, "uncached": list(self.uncached), "foreign": list(self.foreign),
                "uses": list(self.uses), "tables": list(self.tables), "unfollowed": list(self.unfollowed),
                "workers": [one._asdict() for one in self.workers]}  # fmt: skip


def find(node: Node, words: Sequence[str], channel: str | None = None) -> Place:
    """Where the key is that the words stand for, as a user has typed them. Raises Unknown if no worker knows it. Blocks
    until all workers have answered, or for twice `PEER_TIMEOUT`."""
    try:
        key, untyped = _ask_for_key(node, words)
        if key.definition is not None and (others := Versions(node, b":".join(key.split(b":")[:2])).others()):
            with contextlib.suppress(Unknown):
                key = with_further([key, _ask_for_key(node, words, others)[0]])
        located = locate(node, key, channel)
    except Unknown:
        found = of_view(node, words[0] if words else "")
        if found.uncached or (found.unfollowed and len(words) == 1):
            return found
        raise
    if untyped and not any(worker.has for worker in located.workers):     # the result that was meant has another key
        raise not_typable(words[0], untyped[0])
    return located


def key_of_call(function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Key:
    """Return the key of a call of a decorated function. For `cached_many`, the list must have one id."""
    if not isinstance(function.definition, ManyDefinition):
        key: Key = function.key(*args, **kwargs)
        return key
    if type(function) is BoundFunction:
        args = (function.__self__, *args)
    return function.definition.key_of_only_id(args, kwargs)


def of_view(node: Node, name: str) -> Place:
    """Also of a function whose arguments can't be typed."""
    made = Place(Key(), b"", ())
    _add_findings(node, made, lambda row: is_named(row["name"], name))
    return made


def _add_findings(node: Node, made: Place, is_meant: Callable[[dict[str, Any]], bool]) -> None:
    """Give a place the lines that the workers have logged about its function or view."""
    answers = greenlets.run_blocking(node.native.inquire, "uncached", b"", True)[1:]
    rows = figures_of(node).findings() + [row for _, said in answers if said for row in json.loads(said)]
    # Each worker writes its own line, with the counts of that moment. Lines that differ only in numbers count once.
    meant = {re.sub(r"\b\d[\d,]*", "", row["why"]): row for row in rows if is_meant(row)}.values()
    made.uncached = tuple(row["why"] for row in meant if not row.get("is_cached"))
    made.unfollowed = tuple(row["why"] for row in meant if row.get("is_cached"))


def locate(node: Node, key: Key, channel: str | bytes | None) -> Place:
    _, routed = place(key, channel)
    ranks = [member.address for member, _ in node.native.owner(routed or bytes(key))]
    roles = dict(zip(ranks, ("owner", "backup")))
    answers = greenlets.run_blocking(node.native.inquire, "entry", bytes(key), True)
    found = {address: told_stats.read(said)[1] for address, said in answers if said is not None}
    workers = [_worker(address, role, found.get(address, {})) for address, role in roles.items()]
    workers += [_worker(address, "", entry) for address, entry in found.items() if entry and address not in roles]
    made = Place(key, routed, tuple(workers))
    made.foreign = tuple(address for address, entry in found.items() if entry.get("is_foreign") or (
        key.definition is not None and entry.get("definition", key.definition) != key.definition))
    labels = {name.removeprefix(USES) for entry in found.values() for name in entry if name.startswith(USES)}
    sources = sorted({name_of_source(label.encode()) for label in labels})
    made.uses = tuple(source for source in sources if table_of(source) is None)
    made.tables = tuple(filter(None, map(table_of, sources)))
    of_loaders = re.match(rb"[^:=/]*(?=[=/])", key)      # the name of a raw key's cache
    about = {zlib.crc32(part) for part in (key.rpartition(b":")[0], key.channel, of_loaders and of_loaders[0]) if part}
    _add_findings(node, made, lambda row: row["about"] in about)
    return made


def _ask_for_key(node: Node, words: Sequence[str], others: Sequence[bytes] = ()) -> tuple[Key, list[str]]:
    """Make the key here if this process knows its function or cache. Otherwise ask the others. Also return the parameters
    that take only objects, for which the words have something else."""
    errors, keys, kinds = [], [], []
    try:
        return make_key(node, words, others), _only_objects([kinds_of(node, words)])
    except Unknown as error:
        errors.append(str(error))
    asked = {"words": list(words), "others": [one.decode("latin-1") for one in others]} if others else list(words)
    question = "key " + json.dumps(asked)
    if len(question) > QUESTION_BYTES_MAX:
        raise Unknown(f"this key is too long to ask for (over {QUESTION_BYTES_MAX} bytes); pass it to Peers.explain in a script")
    for _, said in greenlets.run_blocking(node.native.inquire, question, b"", True)[1:]:
        found = json.loads(said) if said is not None else {}
        if "key" in found:
            keys.append(key_of_answer(found))
            kinds.append(Kinds(*found["kinds"]))
        if "error" in found:
            errors.insert(0, found["error"])
    if not keys:
        raise Unknown(errors[0])
    # During a deploy, the workers may have different keys for one call.
    return with_further([keys[0], *(key for key in keys if key.definition is not None)]), _only_objects(kinds)


def _only_objects(workers: list[Kinds]) -> list[str]:
    return [name for kinds in workers for name in kinds.objects if not any(name in other.plain for other in workers)]


def _worker(address: str, role: str, entry: dict[str, float]) -> Worker:
    if not entry or entry.get("is_foreign"):
        return Worker(address, role, False)
    ttl_ms = entry.get("ttl_ms")
    return Worker(address, role, True, int(entry["bytes"]), entry["age_ms"] / 1000,
                  None if ttl_ms is None else ttl_ms / 1000)  # fmt: skip


def delete(node: Node, found: Place, channel: str | None = None) -> Report:
    """Delete the key on every worker. Raise Unknown if `find` has found only reasons against caching, and no key."""
    if not found.key:
        raise Unknown("these words name no key; give the function's arguments, or drop all its results by peerage clear")
    return change(node, *deletions.of_keys([found.key, *found.key.further], channel)).report

"""Values that no frame can hold. They are stored in pieces, and their key holds a manifest that names these.

Each write gives its pieces new, random keys, and stores the manifest last. A piece never changes. So a reader that has
found all pieces of a manifest has one whole version. Pieces have the manifest's tags, and outlive it by GRACE_MS. When
a write removes a manifest, its replicas delete the pieces (native/core/store/manifests.h).

The pieces of a function's result are loads, so they are evicted like results, and never push out values that were set.

A reader keeps the value that it has joined while its worker has room, and the binding answers later hits from that copy
(native/core/store/joined.h). So `read` sees only the manifests that have no copy.

Every function here blocks its thread.
"""

from __future__ import annotations

import contextlib
import re
from typing import Any

from .._base.interruptions import expected
from .._errors import errors
from .._native import (
    FRESH,
    LOADS,
    MISS,
    NO_WAIT,
    RESULT,
    SKIP_LOADS,
    STALE,
    WHOLE_BYTES_MAX,
    ClosedError,
    Error,
    Hit,
    Load,
    LoadLostError,
    LoadTimeout,
    Manifest,
    Node,
    TooBigError,
)
from .._node.pieces import BYTES, Pieces, delete_pieces, free_dropped, lifetime_ms, pieces_at, request
from .._node.writes import Change, Outcome, Place, Verb
from .terms import Item, Terms, with_value

READS_MAX = 3  # attempts to read a value that is replaced during each of them


def check_room(node: Node, item: Item) -> None:
    """Raise TooBigError if a value needs over half of the memory, since its next version is stored before it goes."""
    owners = sum(member.owns for member in node.members())
    most = int(node.stats()["cache_bytes_max"]) * max(owners, 2) // 4  # with two replicas
    if len(item.content) > most:
        raise TooBigError(
            f"too big: a value of {len(item.content) / 2**20:.1f} MiB needs a larger PEER_CACHE_BYTES, which has "
            f"room for one of {most / 2**20:.1f} MiB"
        )


# -- writing ------------------------------------------------------------------------------------


def write_instead(node: Node, change: Change, refusal: TooBigError) -> Any:
    """Write a change of one key in pieces, if the engine has refused it for its value. Otherwise raise the refusal."""
    if not change.items or len(change.items[0].content) <= WHOLE_BYTES_MAX // 2:
        raise refusal
    return _write(node, change)


def _write(node: Node, change: Change) -> Any:
    """Carry out a set, add or replace in pieces. Returns what `Node.change` does."""
    verb, (place,), (item,), amount = change
    check_room(node, item)
    if not item.ttl_ms + item.stale_ms:  # it has expired already
        return node.change(*place, verb, amount, item._replace(value_type=BYTES, content=b""))
    if verb != Verb.SET and _has_value(node, place) == (verb == Verb.ADD):
        return False, 0
    free_dropped(node, node.take_manifests())
    cache = re.split(b"[=:/]", place[0], maxsplit=1)[0]
    old = pieces_at(node, place)
    new = Pieces.new(cache, item, place[1])
    try:
        answers = [node.change(name, b"", Verb.SET, 0, piece) for name, piece in new.cut(cache, item)]
    except BaseException:
        delete_pieces(node, new)
        raise
    done = node.change(*place, verb, amount, new.manifest(item))
    if unused := old if verb == Verb.SET or done[0] else new:
        delete_pieces(node, unused)
    if verb == Verb.SET:
        return *Outcome([*answers, done]).report[:2], done[2]
    return done


def _has_value(node: Node, place: Place) -> bool:
    """Return whether a key has a value. A manifest that has lost a piece does not count, and is deleted."""
    found = node.ask_manifest(*request(*place, SKIP_LOADS))
    pieces = None
    if type(found) is Manifest:
        pieces = pieces_at(node, place)
    if pieces is None or _fetch(node, pieces, None) is not None:
        return found is not MISS
    return not _drop_broken(node, place, pieces)


def write_large(node: Node, change: Change, done: Outcome) -> Change:
    """Set the large values of a batch, and return the rest of it. After a TooBigError nothing has changed."""
    places = change.places
    items = change.items
    large = {at: item for at, item in enumerate(items) if len(item.content) > WHOLE_BYTES_MAX}
    for item in large.values():
        check_room(node, item)
    done += [_write(node, Change(Verb.SET, [places[at]], [item])) for at, item in large.items()]
    others = [at for at in range(len(items)) if at not in large]
    return Change(Verb.SET, [places[at] for at in others], [items[at] for at in others])


def write_results(node: Node, terms: Terms, items: list[Item]) -> list[Item]:
    """Store the pieces of a function's result. Returns the items to finish the load with. One that is still too large
    reaches only the callers in this process."""
    try:
        return [_write_result(node, terms, item) if len(item.content) > WHOLE_BYTES_MAX else item for item in items]
    except Error as error:
        terms.report_unshared(error)
        return items


def _write_result(node: Node, terms: Terms, item: Item) -> Item:
    check_room(node, item)
    new = Pieces.new(terms.names.prefix, item, None)
    has_peers = bool(node.members())
    label = terms.usage.owner_label  # the keys of pieces name only the cache
    for key, piece in new.cut(terms.names.prefix, item):
        if not has_peers:  # only Redis shares them. A set waits for it, and loads would overrun its queue
            node.change(key, b"", Verb.SET, 0, piece)
            continue
        load = node.ask(*request(key, b"", LOADS | FRESH | NO_WAIT | RESULT, label=label))
        if type(load) is not Load:
            raise LoadLostError("no worker took the pieces of a large value; try again")
        node.finish(load.load_id, [piece])
    return new.manifest(item)


def touch(node: Node, change: Change) -> None:
    """Give the pieces of a manifest that was touched its new lifetime."""
    verb, (place,), (item,), _ = change
    pieces = pieces_at(node, place)
    if not pieces:
        return
    for name in pieces.keys():
        node.change(name, b"", verb, 0, Item(b"", BYTES, b"", lifetime_ms(item.ttl_ms, item.stale_ms)))


# -- reading ------------------------------------------------------------------------------------


def read(node: Node, terms: Terms, place: Place, flags: int, hit: Hit) -> Any:
    """Read the value whose manifest is in `hit`. Returns a Hit, or MISS if it can't be decoded here, or None if a piece
    is missing. With LOADS, the manifest is then deleted, so that the next request loads."""
    with contextlib.suppress(ClosedError):
        for _ in range(READS_MAX):
            try:
                pieces = Pieces.of(hit.value)
            except ValueError as error:
                errors.log_unreadable(place[0], error)
                return MISS
            if (content := _fetch(node, pieces, terms)) is not None:
                return _keep(node, terms, place[0], hit, pieces, content)
            again = node.ask(*request(*place, flags & STALE | SKIP_LOADS, terms))
            if type(again) is not Hit:
                return None
            if type(again.value) is not Manifest:
                return again
            if again.value == hit.value:
                if flags & LOADS:
                    _drop_broken(node, place, pieces)
                return None
            hit = again
    return None


def read_many(node: Node, terms: Terms, places: dict[Any, Place], found: dict[Any, Any]) -> None:
    """Replace each manifest among the values by its value, or remove it."""
    for key in [key for key, value in found.items() if type(value) is Manifest]:
        try:
            hit = read(node, terms, places[key], 0, Hit((found[key], "owner", 0, False)))
        except LoadTimeout:
            hit = None
        if type(hit) is Hit:
            found[key] = hit.value
        else:
            del found[key]


def _fetch(node: Node, pieces: Pieces, terms: Terms | None) -> bytes | None:
    parts = []
    for key in pieces.keys():
        found = node.ask(*request(key, b"", 0, terms))
        if type(found) is not Hit or type(found.value) is not bytes:
            return None
        parts.append(found.value)
    if sum(map(len, parts)) != pieces.value_bytes:
        return None
    return b"".join(parts)


def _keep(node: Node, terms: Terms, key: bytes, hit: Hit, pieces: Pieces, content: bytes) -> Any:
    """Keep the joined value if there is room. Returns a Hit with it, or MISS if it can't be decoded here."""
    try:
        value = node.keep_joined(
            key, hit.value.packed, pieces.stem, len(pieces.numbers()), pieces.value_type, content, terms.reading
        )
        return with_value(hit, value)
    except (MemoryError, ClosedError):
        raise
    except expected(Exception) as error:
        errors.log_unreadable(key, error)
        return MISS


def _drop_broken(node: Node, place: Place, pieces: Pieces) -> bool:
    """Delete a manifest that has lost a piece. Returns False if the key has another value by now."""
    is_there = pieces_at(node, place) == pieces
    if is_there:
        node.change(*place, Verb.DELETE, 0, None)
    return is_there

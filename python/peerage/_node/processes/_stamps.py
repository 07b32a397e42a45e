"""Gives the node a stamp (code fingerprint) for each definition in this process, so that the node marks their results
with it and refuses the results of other code (native/core/store/definitions.h)."""

from __future__ import annotations

import contextlib
import json
import os
from collections.abc import Callable
from hashlib import blake2b
from typing import Any

from ..._native import Error, Node
from ..writes import Change
from . import _source_digest
from ._role import Role
from ._source_files import Origin

DIGEST_BYTES = 5


class Stamps:
    """Gives the engine a digest of each *description*: plain data that is equal in all workers with the same code."""

    def __init__(self, native: Node, release: str, *, is_shared: bool) -> None:
        self._native = native
        self._descriptions: dict[bytes, Any] = {}  # by key prefix
        self._digests: dict[bytes, int] = {}
        self.marks: set[bytes] = set()  # the names of the tag tombstones that drop all results and pages of these keys
        # Maps a cache's prefix to a function that describes the framework's settings, or returns None if it can't yet.
        self.settings_of: dict[bytes, Callable[[], Any]] = {}
        self.renew(release, is_shared=is_shared)

    def define(self, cache: bytes, start: bytes, description: Any, origin: Origin | None) -> bool:
        """Define the keys of this cache that begin with `start`. Return False if that must be repeated later, because
        the framework's settings can't be read yet.

        Without PEER_RELEASE, the sources of the application at `origin` identify the code, unless `origin` is None."""
        self._descriptions[start] = cache, description, origin
        if start.endswith(b":"):  # the prefix of a function's keys (native/core/store/marks.h)
            self.marks.add(_mark_of(start))
        of_framework = self.settings_of.get(cache, list)()
        if of_framework is None:
            return False
        release = self._release
        if self._needs_sources and origin:
            release = _source_digest.digest_at(origin)
        text = json.dumps([release, of_framework, description])
        digest = int.from_bytes(blake2b(text.encode(), digest_size=DIGEST_BYTES).digest(), "big")
        self._native.define(start, digest, bool(release))
        self._digests[start] = digest
        return True

    def define_pages(self, cache: bytes, start: bytes, app: object, description: Any) -> None:
        """Define pages of the ASGI application `app`, or of the framework's project if that is None."""
        self.define(cache, start, description, _source_digest.origin_of_pages(app))

    def read_sources_at(self, origin: Origin | None) -> None:
        """Take the digest of an application now, since a deploy may replace its files later."""
        if self._needs_sources and origin:
            _source_digest.digest_at(origin)

    def digest_of(self, start: bytes) -> int | None:
        return self._digests.get(start)

    def renew(self, release: str, *, is_shared: bool) -> None:
        """Repeat all definitions for a new native node."""
        self._release = release
        self._is_shared = is_shared  # unshared results end with this process, so they can't outlive its code
        if self._needs_sources:
            for origin in _source_digest.origins_being_imported():
                self.read_sources_at(origin)
        self.define_again()

    def define_again(self) -> None:
        """Repeat all definitions, because settings have changed."""
        for start, (cache, description, origin) in self._descriptions.copy().items():
            self.define(cache, start, description, origin)

    def withdraw_if_edited(self) -> None:
        """Withdraw the results of this worker's sources, if it may have made some from an edited file. Call it before
        the handoff, because a rollback would otherwise serve them again."""
        roots = _source_digest.roots() if self._needs_sources else []
        edited = list(filter(_source_digest.may_have_loaded_edit, roots))
        if not edited:
            return
        starts = {start for start, (_, _, origin) in self._descriptions.copy().items() if origin}
        if any(map(_source_digest.is_unchanged, edited)):  # new workers share this digest, and may hold the results
            self.invalidate(self.marks - set(map(_mark_of, self._descriptions.keys() - starts)))
        with contextlib.suppress(Error):
            for start in starts:  # under another stamp, the store hides those results
                self._native.define(start, int.from_bytes(os.urandom(DIGEST_BYTES), "big"), True)

    def drop_if_reloaded(self, role: Role) -> None:
        """Invalidate all results and pages that this process has defined, if it is the worker of a development server.

        Its reloader expects edited code. Alone, such a server starts with an empty cache. But any other process of the
        fleet, such as a shell, would keep the entries for the next worker, and no stamp shows the edit of a view, a
        helper or a template. Set values stay. Workers of other hosts are meant to keep their entries, so this method
        does nothing if there are any."""
        if role.process.kind != "worker" or not role.process.in_development or role.is_guest:
            return
        if others := [member for member in self._native.members() if not (member.self or member.observer)]:
            host = self._native.address().rpartition(":")[0] + ":"
            if all(member.guest or member.address.startswith(host) for member in others):
                self.invalidate(self.marks)

    def invalidate(self, marks: set[bytes]) -> None:
        """Drop the results and pages of these tag tombstones in the whole fleet, as far as that is possible."""
        with contextlib.suppress(Error):
            for name in list(marks):
                self._native.change(*Change.mark(name).single(quiet=True))

    @property
    def _needs_sources(self) -> bool:
        return self._is_shared and not self._release


def _mark_of(start: bytes) -> bytes:
    return start[:-1].replace(b":", b",")

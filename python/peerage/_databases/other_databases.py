"""Hides the result of `get_or_load` from a caller whose `session=` uses another database.

The key can't include the database, because `get`, `set` and `delete` take that key without a session. So the result
gets two hidden tags: one says that it belongs to a database, and one names the database. A caller with another database
runs its loader uncached.
"""

from __future__ import annotations

import functools

from .._base.interruptions import ignoring
from .._cache.dependent.runs import current
from .._cache.loading.screen import Receiver
from .._cache.loading.work import Work
from .._cache.terms import Terms
from .._keys.sources import BETWEEN, digest_of
from .._keys.variants import GROUP_TAG
from .._native import Node, has_tag
from .keys.chosen_databases import Chooser, note_database
from .keys.databases import address_of

OF_A_DATABASE = f"{GROUP_TAG}database"


def tag_result(work: Work, session: object) -> None:
    """Give a call the tags of its session's database."""
    with ignoring(Exception):  # raised if the session picks its database for each query
        if address := address_of(session):
            work.databases = set(address.split(BETWEEN))
            work.screen = functools.partial(DatabaseScreen, work.terms, address)
            work.tags = (*work.tags, OF_A_DATABASE, digest_of(address).decode())
            if (outer := current()) is not None:
                note_database(outer, address, Chooser.INNER_KEY)


class DatabaseScreen:
    """Refuses the answers of other databases, and passes all others on to the next receiver."""

    def __init__(self, terms: Terms, address: str, following: Receiver | None) -> None:
        self._terms = terms
        self._tag = digest_of(address).decode()
        self._following = following

    def add_answer(self, node: Node, key: bytes, channel: bytes, origin: bytes, /) -> bool | None:
        names = self._terms.names
        if not has_tag(node, origin, names.tag(self._tag)) and has_tag(node, origin, names.tag(OF_A_DATABASE)):
            self._terms.report(
                f"Some callers of {self._terms.function_name} run it, because their key has a result of another "
                "database than that of their session=. Put the tenant into the key, or name it in the cache's vary="
            )
            return False
        if self._following is None:
            return True
        return self._following.add_answer(node, key, channel, origin)

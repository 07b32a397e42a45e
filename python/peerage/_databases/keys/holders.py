"""Finds the sessions, connections and engines that an object holds in its attributes, as a repository or service does.

The search runs no code of the application: it reads no property, and looks into no proxy.
"""

from __future__ import annotations

import operator
from collections.abc import Iterable

from ..._base.interruptions import expected
from ..._keys.sources import BETWEEN, Addresser
from .attributes import attributes_of, may_hold
from .databases import address_of, addresser_of

DEPTH = 3  # as in `self.service.repository.session`
OBJECTS_MAX = 200


def paths_in(holder: object) -> set[str]:
    """Return the path of each attribute that uses a database, such as "repository.session"."""
    paths = set()
    seen = {id(holder)}
    level = [("", holder)]
    for _ in range(DEPTH):
        below = []
        for path, value in level:
            for name, held in attributes_of(value).items():
                kind: type = type(held)
                if addresser_of(kind):
                    paths.add(f"{path}{name}")
                elif may_hold(kind) and id(held) not in seen and len(seen) < OBJECTS_MAX:
                    seen.add(id(held))
                    below.append((f"{path}{name}.", held))
        level = below
    return paths


def addresser_for(paths: Iterable[str]) -> Addresser:
    """Return the function that gives the addresses of all databases at these paths."""
    getters = [operator.attrgetter(path) for path in sorted(paths)]

    def addresses_in(holder: object) -> str:
        addresses = []
        for getter in getters:
            try:
                addresses.append(address_of(getter(holder)))
            except expected(Exception):  # this object lacks the attribute, or the connection is closed
                continue
        return BETWEEN.join(filter(None, addresses))

    return addresses_in

"""Maps the old names of settings and statistics to their current names."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from . import warn

T = TypeVar("T")

KEYWORDS = {"heir": "backup", "loaders": "load_threads", "spin_us": "busy_poll_us"}
VARIABLES = {f"PEER_{old.upper()}": f"PEER_{new.upper()}" for old, new in KEYWORDS.items()}
STATISTICS: dict[str, str | None] = {
    "drops": "deletes_applied",
    "hits_heir": "hits_backup",
    "redis_leases": "redis_load_leases",
    "redis_tallies": "redis_counters",
    "redis_tallies_lost": "redis_counters_lost",
    "spins": "busy_polls",
    "spins_in_vain": "busy_polls_empty",
    "strangers": "replaced_peers",
    "verified_for_loops": None,  # always 0: event loops verify their values themselves
} | {
    f"tally_{end}": f"counter_{end}"
    for end in ("keys", "misplaced", "pages_lost", "pages_malformed", "pages_sent", "pages_taken", "refused", "rounds")
}


def translate(given: Mapping[str, T], names: Mapping[str, str]) -> dict[str, T]:
    """Return the settings under their current names, and warn of old ones. If both are given, the current name wins."""
    found = dict(given)
    for old, new in names.items():
        if old in found:
            warn(f"the setting {old}", f"use {new}")
            found.setdefault(new, found.pop(old))
    return found

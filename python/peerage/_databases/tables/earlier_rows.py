"""Makes a running result follow rows that were loaded before its run, and that no key of it covers."""

from __future__ import annotations

import weakref

from ..ages import requests
from ..ages.argument_ages import inputs_of
from . import run_reads


def follow(rows: list[object]) -> None:
    """Add the tables of these rows to the present run, which is withheld if one was written since their loading.

    A row from before the request counts as loaded at its start. The application keeps such a row, so a single write
    would otherwise withhold all later runs."""
    reads = run_reads.current()
    if reads is not None and (inputs := inputs_of(reads.node, None, rows)) is not None:
        loaded_at = inputs.oldest_moment(reads.node, is_thorough=True)
        if loaded_at is not None and (request := requests.current()):
            loaded_at = max(loaded_at, request.age.since.get(weakref.ref(reads.node), 0))
        reads.run.note_age(loaded_at)
        reads.add_rows(inputs.loaded_rows)

"""Makes a running result follow rows that were loaded before its run, and that no key of it covers."""

from __future__ import annotations

from ..ages.argument_ages import inputs_of
from . import run_reads


def follow(rows: list[object]) -> None:
    """Add the tables of these rows to the present run, which is withheld if one was written since their loading."""
    reads = run_reads.current()
    if reads is not None and (inputs := inputs_of(reads.node, None, rows)) is not None:
        reads.run.note_age(inputs.oldest_moment(reads.node, is_thorough=True))
        reads.add_rows(inputs.loaded_rows)

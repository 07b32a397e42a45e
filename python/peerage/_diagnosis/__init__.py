"""Finds out why a function, view or cache misses, and how much memory it uses. docs/MISSES.md is the user's page.

No single worker sees enough. A key's owner decides on each of its loads, so it counts the causes
(native/core/store/tallies.h). Callers know their hits, runs and arguments. So each worker describes what it has seen,
and whoever wants a verdict adds these descriptions up:

    rows.py         the records that travel, and the names in them
    samples.py      hashes of the arguments of recent runs, which never leave the process
    ledger.py       one worker's rows, from its callers' counts and its store's
    verdicts.py     the sum over the fleet, and the cause that stands out
    sentences.py    that cause and its cure in words
    inquiry.py      asks the other workers for their rows

series.py turns one worker's rows into metrics, and telemetry.py gives these to OpenTelemetry.
"""

"""Finds out why a function, view or cache misses, and how much memory it uses (docs/operate/troubleshoot.md).

No single worker sees enough. A key's owner grants each load of that key, so it counts the causes of misses
(native/core/store/tallies.h). Callers know their hits, runs and arguments. So each worker describes what it has seen,
and whoever wants a verdict adds these descriptions up:

    rows.py         the records that workers exchange, and the names in them
    internal.py     the caches that peerage keeps for itself
    samples.py      hashes of the arguments of recent runs, which never leave the process
    observer.py     samples a function's arguments, its cached callers, and the cost of its calls
    ledger.py       one worker's rows, from its callers' counts and its store's
    verdicts.py     the sum over the fleet, and the verdict
    gain.py         whether caching saves time, and if not, why
    sentences.py    the verdict in words
    cures.py        the fixes that a verdict can advise
    failures.py     the last failure of a function, and the stale results that hide it
    latest_runs.py  a function's latest runs, which show whether it fails now
    refusals.py     recognizes the failures that are a throttle's refusals
    traffic.py      the outcomes of an origin's requests
    kinds.py        whether a model or a method of an origin fails or hangs
    upstreams.py    the origins that `upstream` has named
    origins.py      the verdict on an origin of a shielded HTTP client, in words
    queries.py      the queries that cause the misses
    table_advice.py the fixes for those queries
    inquiry.py      asks the other workers for their rows
    unhit.py        decides that a function or view never hits, and logs that

series.py turns one worker's rows into metrics, and telemetry.py exports these to OpenTelemetry. throttle_series.py
turns the worker's throttles into metrics.
"""

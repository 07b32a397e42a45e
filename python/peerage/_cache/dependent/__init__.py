"""Keeps one record for each run of a cached function, and decides from it who may get the run's result.

    runs.py         the record: the cached results that the run has used, and its inputs that a key may lack
    inputs.py       says which of those inputs keep a result from other callers
    sealing.py      applies the record to the result, and passes it on to the run around it
    headers.py      lists the used results in front of a *dependent* result
    threads.py      lets threads and greenlets work for the run that starts them; unseen.py finds those that don't

The engine invalidates dependent results, and native/core/store/ledger.h has the argument.
"""

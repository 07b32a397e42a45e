"""Finds out how old the arguments of a call are, if its key does not say what they hold (docs/ROWS.md).

    1. A request loads a row that has a `__cache_key__`, or that the function ignores.
    2. An editor saves the row, and invalidates the call.
    3. The request calls the function. Its result is made of the old row, so others must not get it.

A row is as old as its query, and a session as its transaction. Any other such argument is as old as the request.
`_loading/overtaken.py` withholds the result.

    moments.py      points in time that compare with invalidations
    own.py          the caller's own invalidations, which don't count
    requests.py     when the present request or task began
    rows.py         when each row was loaded. django.py and sqlalchemy.py report that
    sessions.py     when each session of SQLAlchemy began, and when it sent its last statement
    ignored.py      finds the rows in an ignored argument
    withheld.py     the results that a row, session or request keeps for itself
    support.py      which ages are unknown because a patch has failed
    inputs.py       all of this for one call
"""

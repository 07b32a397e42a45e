"""Finds out how old the arguments of a call are, if its key does not say what they hold (docs/ROWS.md).

    1. A request loads a row that has a `__cache_key__`, or that the function ignores.
    2. An editor saves the row, and invalidates the call.
    3. The request calls the function. Its result is made of the old row, so others must not get it.

A row is as old as its query, and a session as its transaction. Any other such argument is as old as the request.
`_loading/overtaken.py` withholds the result.
"""

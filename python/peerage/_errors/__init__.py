"""Carries a function's exception to other workers. `errors.py` encodes and rebuilds it.

An exception crosses workers if it holds only plain values, other exceptions, and the requests and responses of an HTTP
client. `trees.py` walks over what it holds. It leaves requests and responses to the seam in `_base/seams.py`.
docs/dev/PROTOCOL.md has the format.

`throttled.py` is separate: it defines the exception of a throttle, which the code that loads results needs too.
"""

"""The rows about a badly behaved upstream, which peerage, nginx and Varnish each shield from the same visitors.

`scenarios.py` says what goes wrong, and `upstream.py` does it. `fronts.py` starts the contenders, `visits.py` sends the
visitors, and `rows.py` computes the figures.
"""

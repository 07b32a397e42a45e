"""Passes the calls of `node.py` on to the server that embeds Python."""

from ._embedding import check_threads as check_threads
from ._embedding import guard_forks as guard_forks

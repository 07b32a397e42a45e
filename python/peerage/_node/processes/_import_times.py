"""Estimates when this process's modules were imported, although peerage may have been imported long after them.

A forked worker has the modules of its master, so they may be as old as the master's interpreter. The start of the
master's process would be too early: that process may have begun as the shell script that deployed the files.
"""

from __future__ import annotations

import logging
import math
import os

from ._masters import start_time
from ._recognition import recognise, server_frames
from ._servers import SERVERS, embedding_server


class ImportTimes:
    """Holds lower bounds, as Unix times, for when the current modules were imported."""

    def __init__(self) -> None:
        frames = server_frames()
        answers = (server.inherited_modules(frames) for server in SERVERS)
        self._inherited = next((names for names in answers if names is not None), None)
        self._forked = math.inf
        if self._inherited is not None or recognise().master_pid not in (0, os.getpid()):
            self._forked = start_time(os.getpid()) or math.inf
        self._interpreter_start = min(self._forked, _interpreter_start())

    def earliest(self, module: str) -> float:
        if self._inherited is None or module in self._inherited:
            return self._interpreter_start
        return self._forked


def process_start() -> float:
    """Return roughly when this process was forked, or when it started Python if that was later."""
    return max(start_time(os.getpid()) or 0.0, _interpreter_start())


def _interpreter_start() -> float:
    """Return roughly when Python started, in this process or in the one that forked it.

    `logging` notes the time of its own import, and servers import it before the application."""
    server = embedding_server()
    if server and (started := server.interpreter_start()):
        return started
    record = logging.LogRecord("", 0, "", 0, "", (), None)
    return record.created - record.relativeCreated / 1000

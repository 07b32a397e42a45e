"""Recognises the errors of a process that is short of file descriptors or memory.

A shortage passes, and says nothing about the file that could not be opened. So no lasting decision may rest on it.
"""

from __future__ import annotations

import errno


def is_shortage(error: OSError) -> bool:
    return error.errno in (errno.EMFILE, errno.ENFILE, errno.ENOMEM)

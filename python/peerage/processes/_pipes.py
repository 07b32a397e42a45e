"""Looks into a pipe that another thread reads."""

from __future__ import annotations

import fcntl
import importlib
import os
import termios

PIPE_BYTES = 65536


def peek(fd: int) -> bytes:
    """Return the bytes that wait in a pipe, and leave them there. Without Linux's `tee`, return none."""
    is_empty = not any(fcntl.ioctl(fd, termios.FIONREAD, bytes(4)))
    if is_empty or not hasattr(os, "SPLICE_F_NONBLOCK"):
        return b""
    ctypes = importlib.import_module("ctypes")
    copy_out, copy_in = os.pipe()
    try:
        count = ctypes.CDLL(None).tee(fd, copy_in, ctypes.c_size_t(PIPE_BYTES), os.SPLICE_F_NONBLOCK)
        if count <= 0:
            return b""
        return os.read(copy_out, count)
    finally:
        os.close(copy_out)
        os.close(copy_in)

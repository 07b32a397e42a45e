"""Free port ranges for the nodes of a test.

They are below 24576: `peerage.testing`, the demo and Linux take higher ports without asking. A locked file reserves
each range while the process lives, so that several test runs never get the same one.
"""

import contextlib
import fcntl
import os
import random
import socket
import tempfile

FIRST, END, RANGE = 10240, 24576, 32


def bindable(port):
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with contextlib.closing(socket.socket(socket.AF_INET, kind)) as sock:
            try:
                sock.bind(("0.0.0.0", port))
            except OSError:
                return False
    return True


class Ports:
    """RANGE free ports from `base` on. They are reserved until close()."""

    def __init__(self):
        folder = os.path.join(tempfile.gettempdir(), f"peerage-ports-{os.getuid()}")
        os.makedirs(folder, mode=0o700, exist_ok=True)
        candidates = list(range(FIRST, END, RANGE))
        random.SystemRandom().shuffle(candidates)
        for base in candidates:
            lock = os.open(os.path.join(folder, str(base)), os.O_CREAT | os.O_RDWR | os.O_CLOEXEC)
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError:
                os.close(lock)
                continue
            if all(bindable(port) for port in range(base, base + RANGE)):
                self.base, self.count, self._lock = base, RANGE, lock
                return
            os.close(lock)
        raise RuntimeError("no free range of ports")

    def close(self):
        os.close(self._lock)

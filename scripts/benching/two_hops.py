"""The floor of a replicated write: a request goes to one process and on to a second, and the acknowledgement comes
back the same way. Nothing is stored or authenticated, and each process sleeps until its bytes arrive."""

from __future__ import annotations

import contextlib
import multiprocessing
import socket
from collections.abc import Callable, Iterator

REQUEST, ACKNOWLEDGEMENT = bytes(1024), bytes(128)


def _exchange(peer: socket.socket) -> None:
    peer.sendall(REQUEST)
    if not peer.recv(len(ACKNOWLEDGEMENT), socket.MSG_WAITALL):
        raise ConnectionError("a process of the two hops has ended")


def _serve(caller: socket.socket, backup: socket.socket | None) -> None:
    while caller.recv(len(REQUEST), socket.MSG_WAITALL):
        if backup:
            _exchange(backup)
        caller.sendall(ACKNOWLEDGEMENT)


@contextlib.contextmanager
def two_hops() -> Iterator[Callable[[], None]]:
    """Yields a function that makes one exchange. The processes end when its socket closes."""
    (to_owner, from_caller), (to_backup, from_owner) = socket.socketpair(), socket.socketpair()
    with from_caller, to_backup, from_owner:
        for ends in (from_caller, to_backup), (from_owner, None):
            multiprocessing.get_context("spawn").Process(target=_serve, args=ends, daemon=True).start()
    with to_owner:
        yield lambda: _exchange(to_owner)

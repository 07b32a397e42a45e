"""Lets a worker hand its entries off before the default action of SIGTERM kills it.

Some workers have no handler while they boot or exit, and those of hypercorn, waitress and Tornado never have one.
Only the handoff is added: the worker waits for no request or job, and runs no exit hook.
native/binding/fatal_sigterm.h has the handler.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Callable

from ... import _native
from ..._base import greenlets

LIMIT_MS = 8000  # the process dies this long after the signal, whatever it does. Docker kills after 10 s
DRAIN_MS = LIMIT_MS // 2  # the other half is for a snapshot
JOIN_S = 1.0

Close = Callable[[int], None]  # closes a node, with so many milliseconds for its handoff

_closes: set[Close] = set()  # of the nodes that must close before the process dies
# By process: the one thread that waits for the signal. The list is empty until that thread has started.
_waiters: dict[int, list[threading.Thread | greenlets.RealThread]] = {}


def postpone_for(close: Close) -> None:
    """Call `close` before SIGTERM kills this process. Repeat the call, because a server may restore the default."""
    _closes.add(close)
    postpone()


def postpone() -> bool:
    """Postpone the signal if it has its default action and a node is still open. Return whether it is postponed.

    An adapter calls this when its server has just removed its handler. If the workers got the stop signal at the same
    time as their master, the master's SIGTERM is yet to come."""
    if not (_closes and _native.Node.postpone_sigterm()):
        return False
    is_immune = os.getpid() == 1  # the first process of a container goes on, so the signal only announces its stop
    waiter: list[threading.Thread | greenlets.RealThread] = []
    if not is_immune and _waiters.setdefault(os.getpid(), waiter) is waiter:
        try:
            waiter.append(greenlets.start_thread("sigterm", _close_and_die))
        except RuntimeError:  # no more threads
            del _waiters[os.getpid()]
            _native.Node.release_sigterm()
            return False
    return True


def postpone_during(close: Close) -> None:
    """Postpone the signal for a node that is closing by itself. That needs no thread, which Python refuses at exit."""
    if close in _closes:
        _native.Node.postpone_sigterm()


def release_for(close: Close) -> None:
    """Note that a node has closed. After the last node, a postponed SIGTERM kills the process, or the thread ends."""
    if close not in _closes:
        return
    _closes.discard(close)
    if _closes:
        return
    waiter = _waiters.get(os.getpid(), [])
    _native.Node.release_sigterm()
    if waiter and waiter[0] is not threading.current_thread():
        waiter[0].join(JOIN_S)


def _close_and_die() -> None:
    if not _native.Node.await_sigterm(LIMIT_MS):
        del _waiters[os.getpid()]
        postpone()  # a node may have started meanwhile
        return
    try:
        for close in list(_closes):
            close(DRAIN_MS)
    finally:
        _native.Node.release_sigterm()


os.register_at_fork(after_in_child=_closes.clear)

"""Tells whether a run with `at_owner=True`, which is outside its caller's thread or task, has caused its own abort.

No caller can cancel such a run. So a `gevent.Timeout` or a cancellation in it is the function's own failure, unless
its node closes or its event loop ends. Otherwise its callers would repeat the run one after the other.
"""

from __future__ import annotations

import asyncio

from ..._base.interruptions import is_interruption, is_own_cancellation
from ..._node.node import Node
from ..._node.usage import Usage

_once_cancelled: set[bytes] = set()  # the functions whose tasks need a witness


class Aborts:
    """Watches one run with `at_owner=True`. Create it before the run begins."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._life = node.life

    def is_own(self, error: BaseException) -> bool:
        """Return whether the function itself has caused this BaseException."""
        if self._node.is_closing or self._node.life != self._life:
            return False
        return not (isinstance(error, (KeyboardInterrupt, GeneratorExit)) or is_interruption(error))


class TaskAborts(Aborts):
    """Watches a run in a task of its own.

    A function may cancel its task, but so does the end of the loop, which cancels all tasks. A *witness* is an idle
    task that tells the two apart. It would slow each run down, so only a function that was cancelled before gets one.
    """

    witness: asyncio.Task[None] | None = None  # whoever runs the task cancels it afterwards

    def __init__(self, node: Node, usage: Usage) -> None:
        self._node = node  # this inlines `Aborts.__init__`, because a call would slow each run down
        self._life = node.life
        self._function = usage.about
        if self._function in _once_cancelled:
            self._awaited: asyncio.Future[None] = asyncio.get_running_loop().create_future()
            self.witness = asyncio.create_task(asyncio.wait_for(self._awaited, None))

    def is_own(self, error: BaseException) -> bool:
        if isinstance(error, asyncio.CancelledError) and not is_own_cancellation(error):
            _once_cancelled.add(self._function)
            if self.witness is None or self._awaited.cancelled():
                return False
        return super().is_own(error)

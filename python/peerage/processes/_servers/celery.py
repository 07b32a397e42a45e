"""The adapter for the processes of Celery's prefork pool.

They are guests, unless the application calls `connect` of `integrations/celery.py`.
"""

from __future__ import annotations

import functools
import os
import sys
from collections.abc import Callable
from types import FrameType

from ..._patches import install
from .base import ServerAdapter, ServerProcess


def _pool_process(frame: FrameType) -> ServerProcess:
    return ServerProcess("other", os.getppid())


class Celery(ServerAdapter):
    markers = {("billiard.pool", "__call__"): _pool_process}

    def patch_guest_exit(self, close: Callable[[], None]) -> None:
        if "celery.signals" in sys.modules:
            _close_with_pool_process(close)


@functools.cache
def _close_with_pool_process(close: Callable[[], None]) -> None:
    """Close the nodes before a process of the pool ends by `os._exit`. It owns the keys while there is no worker."""
    with install("celery.exit") as patch:
        patch.connect(sys.modules["celery.signals"].worker_process_shutdown, lambda **_: close(), weak=False)

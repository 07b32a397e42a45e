"""What the hooks of servers have in common."""

from __future__ import annotations

import os

from ..default import get_peers
from ..node import has_nodes
from ..processes import _django_caches
from ..settings import FLAGS


def expect_caches() -> None:
    """Call it when the application has loaded. If that opens its caches only at a request, the worker must join all the
    same: until it does, a command finds nobody to keep what it stores."""
    if FLAGS.get(os.environ.get("ENABLE_PEERS", "").strip().lower()) and (_django_caches.backends() or not has_nodes()):
        get_peers()

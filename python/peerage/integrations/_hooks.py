"""Holds the code that the hooks of all servers share."""

from __future__ import annotations

import os

from .._adapters.django import caches as _django_caches
from .._config.settings import FLAGS
from .._node.node import has_nodes
from .._peers.default import get_peers


def expect_caches() -> None:
    """Create the process's node if the application will need one. Call it when the application has loaded.

    An application may open its caches only at a request, but the worker must join all the same: until it does, a
    command finds no worker to keep its values."""
    if FLAGS.get(os.environ.get("ENABLE_PEERS", "").strip().lower()) and (_django_caches.backends() or not has_nodes()):
        get_peers()

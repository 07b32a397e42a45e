"""Lets the workers of an unedited program join before their first request.

Such a program imports peerage at a moment that nobody has chosen, and can't call `start`."""

from __future__ import annotations

import sys

from ..._base.after_import import after_import
from ..._base.patches import install
from ..._node.node import start_all, suspend_all
from ..._node.processes import _embedding
from ..._node.processes._autostart import WEB_MODULES
from ..._node.processes._servers import embedding_server
from ..._peers.default import get_peers
from .._hooks import tornado_workers


def plan() -> None:
    """Plan the node's start again whenever the program imports a server."""
    node = get_peers()._node
    for name in WEB_MODULES:
        if name not in sys.modules:
            after_import(name, node._plan_start)
    tornado_workers.plan()
    if not embedding_server():
        with install("python.imports"):
            sys.meta_path.insert(0, _EmbeddingWatch())


class _EmbeddingWatch:
    """Prepares the node at the first import after uWSGI has made its module. A `sitecustomize` runs before that."""

    def __init__(self) -> None:
        self._is_done = False

    def find_spec(self, *_: object) -> None:
        if not self._is_done and embedding_server():
            self._is_done = True
            _embedding.guard_forks(suspend_all, start_all)
            get_peers()._node._plan_start()

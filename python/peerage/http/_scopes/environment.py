"""Spares a shielded session of requests its passes over the environment, which are a third of a hit's time.

The result is remembered for each origin, until the environment or a setting of the session changes.
"""

from __future__ import annotations

import functools
import operator
import os
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

ORIGINS_REMEMBERED = 256
_settings_of = operator.attrgetter("trust_env", "proxies", "stream", "verify", "cert")


class RememberedSettings:
    """Stands for a session's `merge_environment_settings`, and has the same results."""

    def __init__(self, requests: ModuleType, session: Any, merge: Callable[..., dict[str, Any]]) -> None:
        self._requests = requests
        self._session = session
        self._merge = merge
        self._is_own = "merge_environment_settings" not in vars(session)
        self._state: tuple[object, dict[object, dict[str, Any]]] = None, {}  # an environment, and the results in it

    def __call__(self, url: Any, proxies: Any, stream: Any, verify: Any, cert: Any) -> dict[str, Any]:
        merge = functools.partial(self._merge, url, proxies, stream, verify, cert)
        variables = getattr(os.environ, "_data", None)
        if proxies != {} or variables is None or type(url) is not str or not self._reads_only_environment():
            return merge()
        seen, results = self._state
        if seen != variables or len(results) >= ORIGINS_REMEMBERED:
            seen, results = dict(variables), {}
            self._state = seen, results
        key = *url.split("/", 3)[:3], repr((stream, verify, cert, *_settings_of(self._session)))
        merged = results.get(key)
        if merged is None:
            merged = merge()
            if seen == variables:
                results[key] = merged
        return merged | {"proxies": merged["proxies"].copy()}

    def _reads_only_environment(self) -> bool:
        """On macOS, the system's settings count too. A subclass or a patch may read anything."""
        method = type(self._session).merge_environment_settings
        is_of_requests = getattr(method, "__globals__", None) is vars(self._requests.sessions)
        plain = sys.modules["urllib.request"].getproxies_environment
        return self._is_own and is_of_requests and self._requests.utils.getproxies is plain

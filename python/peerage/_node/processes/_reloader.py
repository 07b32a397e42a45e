"""Drops a development server's results and pages when its worker ends, because its reloader expects edited code.

Alone, such a server starts with an empty cache. But any other process of the fleet, such as a shell, would keep the
entries for the next worker, and no stamp shows the edit of a view, a helper or a template. Set values stay.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ... import _native
from ..._config.settings import show
from ._role import Role
from ._stamps import Stamps


def drop_results(native: _native.Node, settings: Mapping[str, Any], role: Role, stamps: Stamps) -> None:
    """Invalidate all results and pages that this process has defined, if it is the worker of a development server.

    Those in Redis and at workers of other hosts are meant to outlive it, so it does nothing if there are such."""
    is_reloaded = role.process.kind == "worker" and role.process.in_development and not role.is_guest
    if not is_reloaded or show(settings.get("redis_url")):
        return
    others = [member for member in native.members() if not (member.self or member.observer)]
    host = ""
    if others:
        host = native.address().rpartition(":")[0] + ":"
    if others and all(member.guest or member.address.startswith(host) for member in others):
        stamps.invalidate(stamps.marks)

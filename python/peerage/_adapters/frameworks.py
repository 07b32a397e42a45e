"""Implements the seams `jobs` and `frameworks`, which `_node/seams.py` describes. It imports no framework."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from types import ModuleType

from .django import connections as django_connections

WRAPPERS_MAX = 100


class FrameworkJobs:
    """Renews Django's database connections around jobs and callbacks."""

    may_have_connections = staticmethod(django_connections.may_have_connections)
    connections = staticmethod(django_connections.job_connections)
    async_connections = staticmethod(django_connections.async_job_connections)
    check_connections = staticmethod(django_connections.check_connections)
    is_in_test_case = staticmethod(django_connections.is_in_test_case)
    sparing_test_case = staticmethod(django_connections.sparing_test_case)


class WebFrameworks:
    """Knows Django's project, Starlette's routes, Jinja's templates and asgiref's event loops."""

    template_suffixes: tuple[str, ...] = ".jinja", ".jinja2", ".j2"
    template_folders: tuple[str, ...] = ("jinja2",)

    def project_modules(self) -> list[str]:
        settings = getattr(sys.modules.get("django.conf"), "settings", None)
        if settings is None:
            return []
        names = [os.environ.get("DJANGO_SETTINGS_MODULE")]
        if settings.configured:  # after `settings.configure`, there is no settings module
            names = [settings.SETTINGS_MODULE, getattr(settings, "ROOT_URLCONF", None)]
        return [name for name in names if isinstance(name, str)]

    def endpoint_modules(self, app: object) -> Iterator[ModuleType]:
        for _ in range(WRAPPERS_MAX):
            if routes := getattr(app, "routes", None):
                for route in routes:
                    yield from self.endpoint_modules(
                        getattr(route, "endpoint", None) or getattr(route, "original_router", route)
                    )
                return
            if (inner := getattr(app, "app", None)) is None:
                break
            app = inner
        module = sys.modules.get(getattr(app, "__module__", ""))
        if module and module.__name__.partition(".")[0] not in ("starlette", "fastapi"):
            yield module

    def is_bridge_loop(self, loop: object) -> bool:
        bridge = getattr(sys.modules.get("asgiref.sync"), "AsyncToSync", None)
        return loop in getattr(bridge, "loop_thread_executors", ())

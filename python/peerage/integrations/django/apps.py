"""The application for `INSTALLED_APPS`: it checks the settings, and lets workers join before their first request."""

from __future__ import annotations

from typing import Any

from django.apps import AppConfig
from django.core.checks import CheckMessage, Tags, register
from django.core.signals import request_finished

from ...default import get_peers
from ...node import start_all
from ...processes._recognition import recognise
from . import sessions
from .backend import PeerageCache


class PeerageConfig(AppConfig):
    name = __package__
    label = verbose_name = "peerage"

    def ready(self) -> None:
        register(check, Tags.caches)
        register(check_deployment, Tags.caches, deploy=True)
        get_peers()         # the hooks of the web server start those that exist
        request_finished.connect(_start_in_server)


def _start_in_server(**said: Any) -> None:
    """Without hooks, as under runserver, schedules would wait for the first use of the cache. After a request, those
    in the modules of views are known too."""
    if recognise().kind == "worker" and request_finished.disconnect(_start_in_server):
        start_all()


def check(app_configs: Any, **said: Any) -> list[CheckMessage]:
    return sessions.warnings(PeerageCache)


def check_deployment(app_configs: Any, **said: Any) -> list[CheckMessage]:
    return sessions.deployment_warnings(PeerageCache)

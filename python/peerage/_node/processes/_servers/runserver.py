"""The adapter for Django's development server, `manage.py runserver`. It needs no patch."""

from __future__ import annotations

from .base import ServerAdapter, only_worker, reloader


class Runserver(ServerAdapter):
    markers = {
        ("django.core.servers.basehttp", "run"): only_worker,
        ("django.utils.autoreload", "restart_with_reloader"): reloader,
    }
    accepting = (("socketserver", "serve_forever"),)
    script_module = "django"
    command_module = "django.core.management"
    test_module = "django.test.runner"
    development_module = "django.core.servers.basehttp"
    reloader_variable = "RUN_MAIN"

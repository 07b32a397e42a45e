"""The adapter for Werkzeug's development server, which `flask run` starts. It needs no patch."""

from __future__ import annotations

from .base import ServerAdapter, only_worker, reloader


class Werkzeug(ServerAdapter):
    markers = {
        ("werkzeug.serving", "serve_forever"): only_worker,
        ("werkzeug._reloader", "restart_with_reloader"): reloader,
    }
    accepting = (("socketserver", "serve_forever"),)
    script_module = "werkzeug"
    command_module = "flask.cli"
    development_module = "werkzeug.serving"
    reloader_variable = "WERKZEUG_RUN_MAIN"

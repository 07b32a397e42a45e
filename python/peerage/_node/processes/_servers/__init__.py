"""Has one adapter for each server, behind the interface in `base.py`. The rest of `processes` uses these adapters.

To support another server, add its file and list it here. An adapter does not import its server unless the program has.
All adapters are imported in advance, because they are also used in a fork hook, where an import could hang.
"""

from __future__ import annotations

import sys

from ...._base.patches.catalog import CATALOG, NAMES_OF_SERVER
from .._stacks import package_of, search
from .aiohttp import Aiohttp
from .base import EmbeddingAdapter, Frames, ServerAdapter
from .celery import Celery
from .daphne import Daphne
from .granian import Granian
from .gunicorn import Gunicorn
from .hypercorn import Hypercorn
from .mod_wsgi import ModWsgi
from .names import note_missing
from .runserver import Runserver
from .uvicorn import Uvicorn
from .uwsgi import Uwsgi
from .waitress import Waitress
from .werkzeug import Werkzeug

# A server is listed before those that may run inside its workers, because the first stated timeout wins.
SERVERS: tuple[ServerAdapter, ...] = (
    Gunicorn(),
    Uwsgi(),
    ModWsgi(),
    Granian(),
    Uvicorn(),
    Hypercorn(),
    Aiohttp(),
    Daphne(),
    Waitress(),
    Werkzeug(),
    Runserver(),
    Celery(),
)
CATALOG.update({f"{server.package}.names": NAMES_OF_SERVER for server in SERVERS})
_EMBEDDING = [server for server in SERVERS if isinstance(server, EmbeddingAdapter)]


def embedding_server() -> EmbeddingAdapter | None:
    """Return the server that embeds this interpreter, or None if Python is the main program."""
    return next((server for server in _EMBEDDING if server.is_running()), None)


def checked_servers(frames: Frames) -> list[ServerAdapter]:
    """Return the servers that run in this process, and check that they have the names that their adapters need.

    Any frame of a server's package shows that it runs, so this also finds one that has renamed all its functions."""
    packages = set(map(package_of, frames.values()))
    imported = [server for server in SERVERS if (server.script_module or server.package) in sys.modules]
    if imported:
        search(lambda stack: packages.update(map(package_of, stack)))
    running = [server for server in imported if server.package in packages]
    for server in running:
        if not hasattr(sys, "frozen") and (problem := server.missing_function()):  # a bundle may lack unused modules
            note_missing(server.package, problem)
        server.read_names(frames)
    return running

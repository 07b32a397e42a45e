"""Lists the patches, with the sentences that the log and `peerage doctor` print (docs/dev/PATCHES.md).

The core's patches are listed here. Each feature adds its own from its module `patches` when it is imported.
"""

from __future__ import annotations

from typing import NamedTuple


class Patch(NamedTuple):
    """Describes one patch. Its name begins with the package that it changes, or with "python"."""

    purpose: str
    loss: str  # what happens without the patch


_LIKE_A_CRASH = "A worker that stops may not hand its entries off, as in a crash"
_EARLY_LIFESPAN = (
    "This server may end the application's lifespan during a scheduled run. To prevent that, wrap the "
    "application in peerage.integrations.asgi.Lifespan"
)
_INDEPENDENT = "Functions and pages that use cached results run uncached"
_ENDS_RUNS_FIRST = "lets scheduled runs finish before the application's lifespan ends"
_HANDS_OFF = "hands a worker's entries off before it ends"
# `_node/processes/_servers` adds this entry for each server, as "SERVER.names".
NAMES_OF_SERVER = Patch(
    "reads the private names by which peerage recognizes this server's workers and their stop",
    f"{_LIKE_A_CRASH}, and owned names with `open` may be refused. Upgrade peerage, or use an earlier server",
)

CATALOG = {
    "celery.exit": Patch("lets a process of the pool leave before it ends", _LIKE_A_CRASH),
    "celery.refusal": Patch("checks the settings before a worker takes tasks", "A wrong setting fails the first task"),
    "celery.workers": Patch("starts and closes the nodes with each worker", "Celery's processes stay guests"),
    "daphne.shutdown": Patch(
        "ends owned names while the event loop still runs", "Owned names may not save their state when daphne stops"
    ),
    "gevent.dependent_greenlets": Patch("lets greenlets work for the run that starts them", _INDEPENDENT),
    "granian.exit": Patch(_HANDS_OFF, _LIKE_A_CRASH),
    "granian.lifespan": Patch(_ENDS_RUNS_FIRST, _EARLY_LIFESPAN),
    "granian.shutdown": Patch(
        "ends owned names while the event loop still runs", "Owned names may not save their state when granian stops"
    ),
    "gunicorn.heartbeat": Patch(
        "keeps a worker's heartbeat file open while it shuts down",
        "gunicorn may time a worker out before it has handed its entries off",
    ),
    "gunicorn.hooks": Patch("notices a forced stop", "A forced stop waits for scheduled runs as a graceful one does"),
    "gunicorn.lifespan": Patch(_ENDS_RUNS_FIRST, _EARLY_LIFESPAN),
    "gunicorn.loop": Patch(
        "protects the handoff from stop signals that arrive before or after the worker's event loop runs",
        "A stop signal during a worker's boot or exit may get the worker killed before it has handed its entries off",
    ),
    "gunicorn.uvicorn_worker": Patch(
        "starts and closes the nodes with the lifespan of a uvicorn worker",
        "The worker joins and leaves as it does without the hooks",
    ),
    "hypercorn.lifespan": Patch(_ENDS_RUNS_FIRST, _EARLY_LIFESPAN),
    "multiprocessing.exit": Patch(_HANDS_OFF, _LIKE_A_CRASH),
    "python.dependent_threads": Patch("lets threads and pools work for the run that uses them", _INDEPENDENT),
    "python.imports": Patch(
        "notices when the program imports an ORM, a web framework or an HTTP library",
        "Caches are not aware of that library's transactions, or upstream() does not cover it. Import it first",
    ),
    "python.lazy_imports": Patch(
        "keeps peerage's own imports eager",
        "A fork or an exit may hang on an import. Run Python without -X lazy_imports=all",
    ),
    "uvicorn.shutdown": Patch(
        f"{_HANDS_OFF}, and {_ENDS_RUNS_FIRST}",
        f"{_LIKE_A_CRASH}. Wrap the application in peerage.integrations.asgi.Lifespan",
    ),
    "uwsgi.exit": Patch(_HANDS_OFF, _LIKE_A_CRASH),
    "uwsgi.fork": Patch(
        "lets the master leave before it forks, and each worker join afterwards",
        "Start uWSGI with --lazy-apps, or a worker may hang if the application uses peerage at import",
    ),
    "uwsgi.signals": Patch(
        "keeps a second stop signal from interrupting the handoff",
        "A second stop signal may end a worker before it has handed its entries off",
    ),
}

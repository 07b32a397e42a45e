"""Lists all patches, with the sentences that the log and `peerage doctor` print (docs/reference/settings.md)."""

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
_UNCACHED = "Functions that are aware of its transactions run uncached, and `stale` hides no error"
_INDEPENDENT = "Functions and pages that use cached results run uncached"
_NO_ROWS = "Results with rows are not stored"
_NO_TABLES = "Functions with tables=True run uncached"
_NO_SLICES = "Results depend on whole tables, and writes invalidate those"
_UNDATED = "A result that is made of {} may outlive an invalidation that came after the argument was loaded"
_UNDATED_REQUESTS = _UNDATED.format("an ignored argument or an object with __cache_key__")
_UNDATED_ROWS = _UNDATED.format("an ignored row or a row with __cache_key__")

_UNCOVERED = "The requests of {} are neither cached nor throttled"
_UNOBSERVED = "`peerage upstreams` does not show the requests of {}"

_COUNTS = "counts the requests of {} for `peerage upstreams`"
_COVERS = "passes the requests of {} through upstream() and shield()"
_ENDS_RUNS_FIRST = "lets scheduled runs finish before the application's lifespan ends"
_HANDS_OFF = "hands a worker's entries off before it ends"
_FINDS_MODELS = "finds the models that have __cache_key__"

CATALOG = {
    "aiohttp.observing": Patch(_COUNTS.format("aiohttp"), _UNOBSERVED.format("aiohttp")),
    "aiohttp.requests": Patch(_COVERS.format("aiohttp"), _UNCOVERED.format("aiohttp") + ". Use aiohttp 3.12 or newer"),
    "botocore.signatures": Patch("notes who has signed each request", "Signed requests share no responses"),
    "celery.exit": Patch("lets a process of the pool leave before it ends", _LIKE_A_CRASH),
    "celery.refusal": Patch("checks the settings before a worker takes tasks", "A wrong setting fails the first task"),
    "celery.tasks": Patch("notes when each task begins", _UNDATED_REQUESTS),
    "celery.workers": Patch("starts and closes the nodes with each worker", "Celery's processes stay guests"),
    "daphne.shutdown": Patch(
        "ends owned names while the event loop still runs", "Owned names may not save their state when daphne stops"
    ),
    "django.annotations": Patch("notes the annotations of queries", "testing.verify compares no annotations of rows"),
    "django.edits": Patch("keeps the write of a cached row from overwriting a newer value", _NO_ROWS),
    "django.models": Patch(_FINDS_MODELS, _UNDATED_ROWS),
    "django.requests": Patch("notes when each request begins", _UNDATED_REQUESTS),
    "django.rows": Patch("notes when rows are loaded and saved", _UNDATED_ROWS),
    "django.slices": Patch("finds the rows that each statement of the ORM reads or writes", _NO_SLICES),
    "django.tables": Patch("watches the tables of each statement", _NO_TABLES),
    "django.transactions": Patch("watches the statements and transactions of each connection", _UNCACHED),
    "flask.requests": Patch("notes when each request begins", _UNDATED_REQUESTS),
    "flask.templates": Patch(
        "notices which values of context processors a template uses",
        "A function that renders a template runs uncached if any context processor reads the request",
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
    "httpcore.observing": Patch(_COUNTS.format("httpx"), _UNOBSERVED.format("httpx")),
    "httpcore.requests": Patch(_COVERS.format("httpx"), _UNCOVERED.format("httpx") + ". Use httpx 0.25.2 or newer"),
    "httpcore2.observing": Patch(_COUNTS.format("httpx2"), _UNOBSERVED.format("httpx2")),
    "httpcore2.requests": Patch(_COVERS.format("httpx2"), _UNCOVERED.format("httpx2")),
    "hypercorn.lifespan": Patch(_ENDS_RUNS_FIRST, _EARLY_LIFESPAN),
    "multiprocessing.exit": Patch(_HANDS_OFF, _LIKE_A_CRASH),
    "python.dependent_threads": Patch("lets threads and pools work for the run that uses them", _INDEPENDENT),
    "python.exit": Patch(
        "ends schedules before thread pools refuse work",
        "A scheduled run can't use a thread pool while the program exits",
    ),
    "python.imports": Patch(
        "notices when the program imports Django's database layer, SQLAlchemy or an HTTP library",
        "Caches are not aware of that library's transactions, or upstream() does not cover it. Import it first",
    ),
    "python.lazy_imports": Patch(
        "keeps peerage's own imports eager",
        "A fork or an exit may hang on an import. Run Python without -X lazy_imports=all",
    ),
    "python.threads": Patch(
        "starts new threads outside of their starter's transactions",
        "Transaction-aware functions run uncached, and `stale` hides no error",
    ),
    "python.tls": Patch(
        "notices when a TLS context gets another certificate",
        "A client with a TLS context shares its responses with no other client",
    ),
    "python.urllib": Patch(_COVERS.format("urllib"), _UNCOVERED.format("urllib")),
    "python.urllib_observing": Patch(_COUNTS.format("urllib"), _UNOBSERVED.format("urllib")),
    "sqlalchemy.edits": Patch("sees to it that an edit of a cached row is saved, or raises", _NO_ROWS),
    "sqlalchemy.expiry": Patch(
        "tells a column that a row has lost from one that its query has not selected",
        "A row of a session is not stored if SQL text has loaded only some of its columns",
    ),
    "sqlalchemy.get": Patch("notices that a cached function has used a session's objects", _UNCACHED),
    "sqlalchemy.models": Patch(_FINDS_MODELS, _UNDATED_ROWS),
    "sqlalchemy.renewal": Patch(
        "completes the renewal of a cached row by its first query",
        "The columns that this query has not selected are loaded when they are read",
    ),
    "sqlalchemy.rows": Patch("notes when rows are loaded and saved", _UNDATED_ROWS),
    "sqlalchemy.sessions": Patch("notes when each session sends its statements", _UNDATED_ROWS),
    "sqlalchemy.slices": Patch("finds the rows that each compiled statement reads or writes", _NO_SLICES),
    "sqlalchemy.tables": Patch("watches the tables of each statement, and of a session's objects", _NO_TABLES),
    "sqlalchemy.transactions": Patch("watches the statements and transactions of engines and sessions", _UNCACHED),
    "tornado.workers": Patch(
        "lets each worker join before it serves", "Its processes are guests, unless PEER_ROLE=worker is set"
    ),
    "urllib3.observing": Patch(_COUNTS.format("urllib3 and requests"), _UNOBSERVED.format("urllib3 and requests")),
    "urllib3.requests": Patch(
        _COVERS.format("urllib3 and requests"),
        _UNCOVERED.format("urllib3 and requests") + ". Use urllib3 1.26 or newer",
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

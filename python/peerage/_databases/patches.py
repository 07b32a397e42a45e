"""Adds the patches of the database layer to the catalog."""

from .._base.patches.catalog import CATALOG, Patch

_UNCACHED = "Functions that are aware of its transactions run uncached, and `stale` hides no error"
_NO_ROWS = "Results with rows are not stored"
_NO_TABLES = "Functions with tables=True run uncached"
_NO_SLICES = "Results depend on whole tables, and writes invalidate those"
_UNDATED = "A result that is made of {} may outlive an invalidation that came after the argument was loaded"
_UNDATED_REQUESTS = _UNDATED.format("an ignored argument or an object with __cache_key__")
_UNDATED_ROWS = _UNDATED.format("an ignored row or a row with __cache_key__")
_FINDS_MODELS = "finds the models that have __cache_key__"

CATALOG |= {
    "celery.tasks": Patch("notes when each task begins", _UNDATED_REQUESTS),
    "django.edits": Patch("keeps the write of a cached row from overwriting a newer value", _NO_ROWS),
    "django.models": Patch(_FINDS_MODELS, _UNDATED_ROWS),
    "django.requests": Patch("notes when each request begins", _UNDATED_REQUESTS),
    "django.rows": Patch("notes when rows are loaded and saved", _UNDATED_ROWS),
    "django.slices": Patch("finds the rows that each statement of the ORM reads or writes", _NO_SLICES),
    "django.tables": Patch("watches the tables of each statement", _NO_TABLES),
    "django.transactions": Patch("watches the statements and transactions of each connection", _UNCACHED),
    "flask.requests": Patch("notes when each request begins", _UNDATED_REQUESTS),
    "python.threads": Patch(
        "starts new threads outside of their starter's transactions",
        "Transaction-aware functions run uncached, and `stale` hides no error",
    ),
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
    "sqlalchemy.scopes": Patch("finds the scoped sessions", "A cached row must be added to one before its edit"),
    "sqlalchemy.sessions": Patch("notes when each session sends its statements", _UNDATED_ROWS),
    "sqlalchemy.slices": Patch("finds the rows that each compiled statement reads or writes", _NO_SLICES),
    "sqlalchemy.tables": Patch("watches the tables of each statement, and of a session's objects", _NO_TABLES),
    "sqlalchemy.transactions": Patch("watches the statements and transactions of engines and sessions", _UNCACHED),
}

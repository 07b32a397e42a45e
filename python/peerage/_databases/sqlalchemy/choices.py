"""Finds SQLAlchemy's databases, and tells a run which caller-dependent ones it reads (keys/chosen_databases.py)."""

from __future__ import annotations

import gc

from sqlalchemy.engine import Connection, Dialect, Engine
from sqlalchemy.engine.default import DefaultExecutionContext
from sqlalchemy.orm import Session

from ..._base.interruptions import ignoring
from ..._base.patches import Changes
from ..._cache.dependent.runs import Run, current
from ..keys.chosen_databases import Chooser, known, note_database
from ..keys.databases import of_bind, of_engine
from ..keys.routers import BY_BINDS, may_choose_by_caller
from ..listeners import calling

CHOOSER = "_peerage_chooser"  # in the `__dict__` of a connection that a session's own `get_bind` has picked


def watch_engines(patch: Changes) -> None:
    """Record the address of each engine, including those that exist already. SQLAlchemy keeps no list of them."""
    patch.wrap(Dialect, "engine_created", calling(after=_note_engine))
    for each in gc.get_referrers(Engine):
        if type(each) is Engine:
            _note_engine(each)


def _note_engine(engine: Engine) -> None:
    with ignoring(Exception):  # an unknown address counts as one of several
        known.add_engine(of_engine(engine), is_in_run=current() is not None)


def note_session(session: Session, connection: Connection) -> None:
    """Note whether a session's `get_bind` may have chosen this connection depending on the caller.

    Routing by the model or at random is no such choice.
    """
    cls: type = type(session)
    if type(session).get_bind.__module__ in BY_BINDS:
        return
    if may_choose_by_caller(cls):
        vars(connection)[CHOOSER] = Chooser.ROUTER
    elif connection.engine is not getattr(session.bind, "engine", None):
        vars(connection)[CHOOSER] = None


def note_switch(connection: Connection) -> None:
    """Note a statement that chooses a schema or a tenant."""
    known.add_switch(of_engine(connection.engine))


def note_read(run: Run, connection: Connection, context: DefaultExecutionContext | None = None) -> None:
    """Note that a run reads through this connection."""
    if run.terms.pickle:
        run.note_source_of_rows(of_bind(connection))
    chooser = vars(connection).get(CHOOSER, Chooser.ARGUMENT if run.ignores_arguments else None)
    if known.switched and of_engine(connection.engine) in known.switched:
        chooser = Chooser.STATEMENT
    if chooser is not None:
        note_database(run, of_bind(connection, context.execution_options if context else None), chooser)


def note_objects(session: Session) -> None:
    """Note that the current run may use a session's objects, which it gets without a statement."""
    if (run := current()) is None:
        return
    connections = getattr(session.get_transaction(), "_connections", {})
    for connection, *_ in connections.values():
        note_read(run, connection)
    cls: type = type(session)
    if not connections and may_choose_by_caller(cls):  # the objects are from an earlier transaction
        note_database(run, "", Chooser.ROUTER)

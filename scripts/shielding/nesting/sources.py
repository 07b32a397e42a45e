"""Defines the ways in which a function or a `vary` learns who its visitor is without an argument."""

from __future__ import annotations

import contextvars
import functools
import types
from collections.abc import Callable, Mapping
from typing import Any

import flask
import jinja2
import sqlalchemy as sa
from sqlalchemy.orm import Session

import peerage

PARTS = {name: contextvars.ContextVar(name, default="nobody") for name in ("tenant", "user")}
NAME = sa.text("SELECT name FROM company")

app = flask.Flask(__name__)
app.secret_key = "not secret"
app.context_processor(lambda: {"user": flask.session["user"]})
app.add_template_global(jinja2.pass_context(lambda context: context.parent["user"]), "user_of_parent")


def in_request(action: Callable[..., Any], *arguments: Any) -> Any:
    """Call a function in a request of the current visitor."""
    with app.test_request_context():
        flask.session.update({part: variable.get() for part, variable in PARTS.items()})
        flask.g.tenant, flask.g.user = (types.SimpleNamespace(id=variable.get()) for variable in PARTS.values())
        return action(*arguments)


def vary_on(part: str, form: str) -> Callable[[], Any]:
    if form == "flask":
        return lambda: flask.session[part] if flask.has_request_context() else "nobody"
    if form == "flask_ids" and part == "user":
        return lambda: flask.g.user.id if flask.has_request_context() else "nobody"
    return PARTS[part].get


def _with_user(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        return function(*args, user=PARTS["user"].get(), **kwargs)

    return call


def _user(user: str = "") -> str:
    return user


class Sources:
    def __init__(self, peers: peerage.Peers, engines: Mapping[str, sa.Engine]) -> None:
        class Routed(Session):
            def get_bind(self, *_: Any, **__: Any) -> sa.Engine:
                return engines[PARTS["tenant"].get()]

        def own() -> Session:
            return Session(engines[PARTS["tenant"].get()])

        cache = peers.cache("sources")
        by_key = cache.cached(name="by_key", ignore=["db"])(lambda db: db.scalar(NAME))
        by_ignored = cache.cached(name="by_ignored", ignore=["opening"])(lambda opening: _company(opening))
        self._readers: dict[str, Callable[[], Any]] = {
            "router": lambda: _company(Routed),
            "inner_key": lambda: _company(own, by_key),
            "ignored": lambda: by_ignored(own),
            "session": lambda: flask.session["user"],
            "template": lambda: flask.render_template_string("{{ user_of_parent() }}"),
            "decorator": cache.cached(name="supplied")(_with_user(_user)),
        }

    def read(self, source: str) -> str:
        return str(self._readers[source]())


def _company(opening: Callable[[], Session], read: Callable[[Session], Any] = lambda db: db.scalar(NAME)) -> Any:
    with opening() as db:
        return read(db)

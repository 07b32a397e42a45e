"""A Flask application with Flask-Login, and two visitors who call its cached functions."""

import asyncio
import contextlib
import sqlite3
import types

import flask
import flask_login
from flask import g, request, session

USERS = {"ann": 1, "bob": 2}


class User(flask_login.UserMixin):
    shop_id = 1  # the same number as Ann's user id

    def __init__(self, name):
        self.name, self.id, self.shop = name, USERS[name], types.SimpleNamespace(id=1)


def make_app():
    made = flask.Flask(__name__)
    made.secret_key = "secret"
    flask_login.LoginManager(made).user_loader(lambda _: User(request.args["user"]))
    return made


def row_of(name):
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.row_factory = sqlite3.Row
        return db.execute("select ? as id, ? as name", (USERS[name], name)).fetchone()


def visits(app, function):
    """Return the function's results in a request of each of two visitors, who both visit twice."""
    found = []
    for name in [*USERS] * 2:
        headers = {"X-User": name, "X-Shop": "1", "Cookie": f"user={name}; shop=1"}
        with app.test_request_context(f"/?user={name}&shop=1&code={'0' * USERS[name]}7", headers=headers):
            session.update(name=name, pk=USERS[name], shop=1, _user_id="7", account={"id": USERS[name], "name": name})
            g.user, g.row, g.first = User(name), row_of(name), "ann"
            found.append(function())
            assert all(type(each) is each.__class__ for each in (request.args, request.headers))
    return found


def counted(cache, read, is_async=False, **options):
    runs = []

    async def later():
        return runs.append(1) or read()

    if is_async:
        cached = cache.cached(name="page", **options)(later)
        return lambda: asyncio.run(cached()), runs
    return cache.cached(name="page", **options)(lambda: runs.append(1) or read()), runs

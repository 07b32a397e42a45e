"""A read of Flask's request is covered only if `vary` returns it. Logs and unused context processors don't count."""

import asyncio
import contextlib
import copy
import io
import json
import logging
import pickle
import sqlite3
import types

import flask
import flask_babel
import flask_login
import jinja2
import loguru
import pytest
import structlog
from flask import g, request, session
from flask_login import current_user

from peerage._keys import key_values

pytestmark = pytest.mark.quick

USERS = {"ann": 1, "bob": 2}


class User(flask_login.UserMixin):
    shop_id = 1  # as Ann's own id

    def __init__(self, name):
        self.name, self.id, self.shop = name, USERS[name], types.SimpleNamespace(id=1)


@pytest.fixture
def app():
    made = flask.Flask(__name__)
    made.secret_key = "secret"
    flask_login.LoginManager(made).user_loader(lambda _: User(request.args["user"]))
    return made


def row_of(name):
    with contextlib.closing(sqlite3.connect(":memory:")) as db:
        db.row_factory = sqlite3.Row
        return db.execute("select ? as id, ? as name", (USERS[name], name)).fetchone()


def visits(app, function):
    """Return what the function gives in a request of each of two visitors, twice."""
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


def id_of_member():
    user = g.get("user")
    if user is None:
        return "anonymous"
    return user.id


def name_in_session():
    return session["name"]


def name_by_key(arguments):
    return "ann" if b"ann" in key_values.text(arguments) else "bob"


COVERED = {
    "all arguments": (lambda: request.args, lambda: request.args["user"]),
    "key": (lambda: session.get("name", ""), lambda: "name" in session and session["name"]),
    "header": (lambda: request.headers["X-User"], lambda: request.headers.get("x-user")),
    "cookie": (lambda: {"of": request.cookies["user"]}, lambda: request.cookies.get("user", type=str)),
    "id": (lambda: g.user.id, lambda: g.get("user").name),
    "id as a text": (lambda: str(getattr(g.user, "id", None)), lambda: g.user.name),
    "id in a dict": (lambda: session["account"]["id"], lambda: session["account"]["name"]),
    "user": (lambda: current_user.get_id(), lambda: flask.render_template_string("{{ current_user.name }}")),
    "id in a row": (lambda: g.row["id"], lambda: g.row["name"]),
    "id or a constant": (lambda: (g.user.shop_id, g.user.id if g.user.is_active else None), lambda: g.user.name),
    "id of a variable": (id_of_member, lambda: g.user.name),
    "text from a helper": (lambda: (name_in_session(), 1), lambda: session["name"]),
    "equal values": (lambda: (session["pk"], session["shop"]), lambda: [*USERS][session["pk"] - session["shop"]]),
    "missing key": (
        lambda: (session["name"], session["x"] if "x" in session else None),  # noqa: SIM401
        lambda: session.get("x") or session["name"],
    ),
}
UNCOVERED = {
    "another key": (lambda: request.args["shop"], lambda: request.args["user"]),
    "an attribute that equals the id": (lambda: g.user.shop_id, lambda: g.user.name),
    "an attribute or the id": (lambda: g.user.shop_id or g.user.id, lambda: g.user.name),
    "the id or an attribute": (lambda: g.user.id if g.user.name == "ann" else g.user.shop_id, lambda: g.user.name),
    "the id as a condition": (lambda: current_user.shop_id if current_user.id else None, lambda: current_user.name),
    "a number as a condition": (lambda: g.user.shop_id if session["pk"] else None, lambda: [*USERS][session["pk"] - 1]),
    "an id left out": (lambda: (g.user.id if g.user.is_anonymous else None, g.user.shop_id), lambda: g.user.name),
    "a function of the id": (lambda: min(g.user.id, 1), lambda: g.user.name),
    "one of two texts": (lambda: session["name"] if g.user.id == 1 else g.first, lambda: session["name"]),
    "the id of an attribute": (lambda: current_user.shop.id, lambda: current_user.name),
    "a key that equals the returned one": (
        lambda: session["pk"] and session["shop"],
        lambda: [*USERS][session["pk"] - 1],
    ),
    "an equal text": (lambda: request.args["user"].replace("bob", "ann").lower(), lambda: request.args["user"]),
    "a key of all": (lambda: request.args["shop"], lambda: request.args["shop"] and name_by_key(request.args)),
    "presence": (lambda: "name" in session, lambda: session["name"]),
    "conversion": (lambda: request.args.get("code", type=int), lambda: [*USERS][len(request.args["code"]) - 2]),
    "all keys": (lambda: request.args["shop"], lambda: request.args["shop"] and dict(request.args)["user"]),
    "a copy": (lambda: request.args["shop"], lambda: copy.deepcopy(request.args)["user"]),
    "a pickle": (lambda: request.args["shop"], lambda: pickle.loads(pickle.dumps(request.args))["user"]),
    "the language": (lambda: request.accept_languages.best, lambda: request.headers["X-User"]),
    "nothing": (lambda: None, lambda: g.user.name),
}


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("case", [*COVERED, *UNCOVERED])
def test_vary_covers_what_it_returns(app, peers, case, is_async, caplog):
    vary, read = (COVERED | UNCOVERED)[case]
    page, runs = counted(peers.cache("c", vary=vary), read, is_async)
    assert visits(app, page) == [*USERS] * 2
    assert (len(runs), len(caplog.messages)) == ((2, 0) if case in COVERED else (4, 1))


def test_an_empty_container_counts_although_code_in_c_reads_it(app, peers):
    page, _ = counted(peers.cache("c", vary=lambda: request.args.get("shop")), lambda: json.dumps(request.args))
    for query, answer in ("", {}), ("user=ann", {"user": "ann"}):
        with app.test_request_context(f"/?{query}"):
            assert json.loads(page()) == answer


@pytest.mark.parametrize("container", ["args", "cookies", "values"])
def test_a_container_has_the_same_key_inside_a_run(app, cache, container):
    runs = []
    inner = cache.cached(name="inner")(lambda given: runs.append(1) or given["user"])
    outer, _ = counted(cache, lambda: inner(getattr(request, container)))
    assert visits(app, lambda: inner(getattr(request, container))) == visits(app, outer) == [*USERS] * 2
    assert len(runs) == 2


def test_a_container_that_is_passed_as_an_argument_is_no_read(app, peers):
    cache = peers.cache("c", vary=lambda: request.args.get("shop"))
    inner = cache.cached(name="inner")(lambda given: given["user"])
    outer = cache.cached(name="outer")(lambda given: inner(given))
    assert visits(app, lambda: outer(request.args)) == [*USERS] * 2
    assert visits(app, lambda: outer.lookup(request.args).tier) == ["local"] * 4


def test_an_outer_function_needs_only_the_same_vary(app, peers):
    cache = peers.cache("c", vary=lambda: g.user.name)
    inner = cache.cached(name="inner")(lambda: 7)
    outer, runs = counted(cache, inner)
    assert visits(app, outer) == [7] * 4 and len(runs) == 2


def test_the_advice_ends_it_also_for_outer_functions(app, peers, caplog):
    cache = peers.cache("c", acknowledge=["database"])
    page, _ = counted(cache, lambda: session["shop"])
    visits(app, page)
    [line] = caplog.messages
    assert "Flask's session['shop']" in line and line.endswith('acknowledge=["database", "request"]')
    assert line in peers.explain(page.key()).uncached
    inner, runs = counted(peers.cache("d"), lambda: session["shop"], acknowledge=["database", "request"])
    outer, outer_runs = counted(peers.cache("e"), inner)
    assert visits(app, outer) == [1] * 4 and runs == outer_runs == [1]


def test_a_record_factory_and_an_adapter_cost_no_hits(app, cache, monkeypatch):
    class Adapter(logging.LoggerAdapter):
        def process(self, message, options):
            return f"{session['name']}: {message}", options

    make = logging.getLogRecordFactory()
    monkeypatch.setattr(logging, "_logRecordFactory", lambda *args, **kwargs: request.url and make(*args, **kwargs))
    logger = logging.Logger("shop")
    logger.addHandler(logging.NullHandler())
    page, runs = counted(cache, lambda: Adapter(logger).warning("rendered"))
    assert visits(app, page) == [None] * 4 and runs == [1]


def test_a_processor_of_structlog_costs_no_hits(app, cache):
    lines = io.StringIO()
    logger = structlog.wrap_logger(structlog.PrintLogger(lines), processors=[lambda *_: session["name"]])
    page, runs = counted(cache, lambda: logger.info("rendered"))
    assert visits(app, page) == [None] * 4 and runs == [1] and lines.getvalue() == "ann\n"


def test_a_patcher_of_loguru_costs_no_hits_but_what_its_decorator_runs_counts(app, cache):
    names = []
    logger = loguru.logger.patch(lambda _: names.append(session["name"]))
    page, runs = counted(cache, lambda: logger.info("rendered"))
    assert visits(app, page) == [None] * 4 and runs == [1] and names == ["ann"]
    page, _ = counted(cache, logger.catch(name_in_session), version=2)
    assert visits(app, page) == [*USERS] * 2


def test_a_read_counts_although_a_log_has_made_it_first(app, cache):
    logger = logging.Logger("shop")
    logger.addFilter(lambda _: not current_user.name)
    page, _ = counted(cache, lambda: logger.warning("rendered") or current_user.name)
    assert visits(app, page) == [*USERS] * 2


@jinja2.pass_context
def name_in(context):
    return context.get_all()["current_user"].name


TEMPLATES = {
    "{{ site }}": 1,
    "{% include 'site' %}": 1,
    "{% for each in [1] %}{% block a scoped %}{{ site }}{% endblock %}{% endfor %}": 1,
    "{{ given }}": 1,
    "{{ visitor }}": 4,
    "{% include 'user' %}": 4,
    "{% extends 'user' %}": 4,
    "{% from 'macros' import user with context %}{{ user() }}": 4,
    "{{ name_in() }}": 4,
    "{{ undefined or 'shop' }}": 1,
}


@pytest.mark.parametrize("source", TEMPLATES)
def test_a_context_processor_counts_only_if_the_template_may_use_it(app, cache, source):
    user = "{{ current_user.name }}"
    sources = {"site": "{{ site }}", "user": user, "macros": "{% macro user() %}" + user + "{% endmacro %}"}
    app.jinja_loader = jinja2.DictLoader(sources)
    app.add_template_global(name_in)
    app.context_processor(lambda: {"site": "shop"})
    app.context_processor(lambda: {"visitor": session["name"], "given": session["name"]})
    page, runs = counted(cache, lambda: flask.render_template_string(source, given="shop"))
    assert visits(app, page) == (["shop"] * 4 if TEMPLATES[source] == 1 else [*USERS] * 2)
    assert len(runs) == TEMPLATES[source]


def with_two_results():
    if g.user.name == "bob":
        return {"title": "bob"}
    return {}


FOR_BOB_ALONE = {
    "a choice": lambda: {"title": "bob"} if g.user.name == "bob" else {},
    "two results": with_two_results,
    "a computed name": lambda: {{"ann": "other", "bob": "title"}[g.user.name]: "bob"},
    "another dict": lambda: dict(other=1, **with_two_results()),
    "no source": eval("lambda: with_two_results()"),
}


@pytest.mark.parametrize("default", ["none", "global", "processor"])
@pytest.mark.parametrize("processor", FOR_BOB_ALONE)
def test_a_processor_without_fixed_names_may_override_any_name_but_an_argument(app, cache, processor, default):
    if default == "global":
        app.jinja_env.globals["title"] = "ann"
    elif default == "processor":
        app.context_processor(lambda: {"title": "ann"})
    app.context_processor(FOR_BOB_ALONE[processor])
    page, _ = counted(cache, lambda: flask.render_template_string("{{ title or 'ann' }}"))
    assert visits(app, page) == [*USERS] * 2
    page, runs = counted(cache, lambda: flask.render_template_string("{{ title }}", title="shop"), version=2)
    assert visits(app, page) == ["shop"] * 4 and runs == [1]


ZONES = {"ann": "UTC", "bob": "Europe/Berlin"}


@pytest.mark.parametrize(
    ("has_selector", "vary", "expected_runs"),
    [
        (True, lambda: str(flask_babel.get_locale()), 4),
        (True, [lambda: str(flask_babel.get_locale()), lambda: str(flask_babel.get_timezone())], 2),
        (False, lambda: str(flask_babel.get_locale()), 1),
    ],
)
def test_a_vary_on_the_locale_covers_no_selected_time_zone(app, peers, has_selector, vary, expected_runs):
    flask_babel.Babel(app, timezone_selector=(lambda: ZONES[g.user.name]) if has_selector else None)
    page, runs = counted(peers.cache("c", vary=vary), lambda: str(flask_babel.get_timezone()))
    zones = visits(app, lambda: flask_babel.get_timezone() and page())
    assert zones == ([*ZONES.values()] * 2 if has_selector else ["UTC"] * 4) and len(runs) == expected_runs


def test_an_undefined_name_costs_no_hits_beside_flask_login(app, cache):
    page, runs = counted(cache, lambda: flask.render_template_string("{{ title or 'Home' }}"))
    assert visits(app, page) == ["Home"] * 4 and runs == [1]


def test_processors_count_if_a_signal_gets_their_values_first(app, cache):
    def add_name(_, template, context):
        context["name"] = context["current_user"].name

    with flask.before_render_template.connected_to(add_name, app):
        assert visits(app, counted(cache, lambda: flask.render_template_string("{{ name }}"))[0]) == [*USERS] * 2


def test_processors_count_if_no_template_of_jinja_gets_their_values(app, cache):
    def render():
        app.update_template_context(context := {})
        return context["current_user"].name

    assert visits(app, counted(cache, render)[0]) == [*USERS] * 2

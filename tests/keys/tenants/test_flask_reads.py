"""A read of Flask's request is covered only if `vary` returns the value that was read. Logging does not count."""

import copy
import io
import json
import logging
import pickle

import flask
import loguru
import pytest
import structlog
from flask import g, request, session
from flask_login import current_user
from flask_visitors import USERS, counted, make_app, visits

from peerage._keys import key_values

pytestmark = pytest.mark.quick


@pytest.fixture
def app():
    return make_app()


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

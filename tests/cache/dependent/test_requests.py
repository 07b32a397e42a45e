"""A run that reads Flask's request without a `vary`, or that changes an ignored response, is not stored."""

import asyncio
import logging

import flask
import flask_login
import flask_sqlalchemy
import pytest
from fastapi import FastAPI, Response
from fastapi.testclient import TestClient

pytestmark = pytest.mark.quick


class User(flask_login.UserMixin):
    def __init__(self, name):
        self.id = name


READS = {
    "arguments": lambda: flask.request.args["name"],
    "session": lambda: flask.session["name"],
    "all of the session": lambda: dict(flask.session)["name"],
    "a key of the session": lambda: "ann" if "ann" in flask.session else "bob",
    "g": lambda: flask.g.name,
    "user": lambda: flask_login.current_user.id,
    "request in a template": lambda: flask.render_template_string("{{ request.args.name }}"),
    "session in a template": lambda: flask.render_template_string("{{ session.name }}"),
    "g in a template": lambda: flask.render_template_string("{{ g.get('name') }}"),
    "user in a template": lambda: flask.render_template_string("{{ current_user.id }}"),
}


@pytest.fixture
def app():
    made = flask.Flask(__name__)
    made.secret_key = "secret"
    made.add_url_rule("/home", "home", lambda: "")
    return made


def visits(app, function, *, logs_in=False):
    """Return what the function gives in a request of each of two visitors, twice."""
    found = []
    for name in ["ann", "bob"] * 2:
        with app.test_request_context(f"/?name={name}"):
            flask.session.update({"name": name, name: True})
            flask.g.name = name
            if logs_in:
                flask_login.login_user(User(name))
            found.append(function())
            assert type(flask.request._get_current_object()) is flask.Request
    return found


@pytest.mark.parametrize("read", READS)
def test_each_visitor_gets_their_own_result(app, cache, read, caplog):
    if "user" in read:
        flask_login.LoginManager(app).user_loader(User)
    page = cache.cached(name="page")(lambda: READS[read]())
    assert visits(app, page, logs_in="user" in read) == ["ann", "bob"] * 2
    [line] = caplog.messages
    assert "it reads Flask" in line and "vary=" in line and line.endswith('acknowledge=["request"]')


def test_that_holds_for_each_kind_of_call_and_for_its_callers(app, cache):
    async def read():
        return READS["arguments"]()

    many = cache.cached_many(name="many")(lambda pks: dict.fromkeys(pks, READS["session"]()))
    later = cache.cached(name="later")(read)
    calls = [lambda: many([1])[1], lambda: cache.get_or_load("key", READS["g"]), lambda: asyncio.run(later())]
    for number, call in enumerate(calls):
        outer = cache.cached(name=f"outer{number}")(call)
        assert visits(app, outer) == visits(app, call) == ["ann", "bob"] * 2


@pytest.mark.parametrize("call", ["get_flashed_messages()[0]", "url_for('home', _external=True)"])
def test_flashed_messages_and_the_host_belong_to_the_request(app, cache, call, caplog):
    page = cache.cached(name="page")(lambda: flask.render_template_string("{{ " + call + " }}"))
    for name in "ann", "bob":
        with app.test_request_context(base_url=f"http://{name}.test"):
            flask.flash(name)
            flask.get_flashed_messages()
            assert name in page()
    [line] = caplog.messages
    assert "it reads Flask's" in line


@pytest.mark.parametrize("vary", [(), lambda: None])
def test_each_request_gets_its_callback(app, peers, vary, caplog):
    @app.get("/news")
    @peers.cache("c", vary=vary).cached(name="news")
    def news():
        flask.after_this_request(lambda response: flask.make_response(response, 201))
        return "news"

    assert [app.test_client().get("/news").status_code for _ in range(2)] == [201, 201]
    [line] = caplog.messages
    assert "after_this_request" in line


def test_templates_urls_and_the_log_cost_no_hits(app, cache):
    runs = []
    logger = logging.Logger("with the URL")
    logger.addFilter(lambda _: not flask.request.url)

    @cache.cached(name="page")
    def page():
        runs.append(1)
        logger.warning("A page is rendered")
        return flask.render_template_string("{{ url_for('home') }} {{ config.DEBUG }}")

    assert visits(app, page) == ["/home False"] * 4 and len(runs) == 1


def test_recording_queries_costs_no_hits(app, cache):
    app.config.update(SQLALCHEMY_DATABASE_URI="sqlite://", SQLALCHEMY_RECORD_QUERIES=True)
    db = flask_sqlalchemy.SQLAlchemy(app)
    draw = cache.cached(name="draw")(lambda: db.session.scalar(db.text("SELECT random()")))
    assert len(set(visits(app, draw))) == 1
    with app.app_context():
        db.engine.dispose()


def test_counting_in_g_costs_no_hits_unless_the_count_is_read(app, cache):
    @cache.cached(name="counting")
    def counting(returns_count):
        flask.g.queries += 1
        flask.g.last_query = "counting"
        return returns_count and flask.g.queries

    found = []
    for before in 10, 20:
        with app.test_request_context():
            flask.g.queries = before
            found.append((counting(returns_count=False), counting(returns_count=True)))
    assert found == [(False, 12), (False, 21)]


def test_a_miss_adds_no_vary_header(app, cache):
    app.get("/news")(cache.cached(name="news")(lambda: "news"))
    assert "Vary" not in app.test_client().get("/news").headers


CHANGES = {
    "status": lambda response: setattr(response, "status_code", 404),
    "header": lambda response: response.headers.update({"x-total": "7"}),
    "cookie": lambda response: response.set_cookie("seen", "1"),
    "nothing": lambda response: None,
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("kind", ["plain", "async", "cached_many", "get_or_load"])
def test_each_request_gets_the_change_of_its_response(cache, change, kind):
    app, runs = FastAPI(), []

    def plain(response: Response):
        runs.append(1)
        CHANGES[change](response)

    async def awaited(response: Response):
        plain(response)

    def of_list(response: Response):
        many([1], response)

    def loading(response: Response):
        cache.get_or_load("key", lambda: plain(response))

    many = cache.cached_many(name="many", ignore=["response"])(lambda pks, response: {1: plain(response)})
    route = {"cached_many": of_list, "get_or_load": loading}.get(kind)
    app.get("/")(route or cache.cached(name="route", ignore=["response"])(plain if kind == "plain" else awaited))
    first, second = TestClient(app).get("/"), TestClient(app).get("/")
    assert (second.status_code, second.headers) == (first.status_code, first.headers)
    assert len(runs) == (1 if change == "nothing" else 2)

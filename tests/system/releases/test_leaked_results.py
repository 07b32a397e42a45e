"""A result that an earlier release has stored for the wrong callers is not served, and other results still are."""

import pytest
from rig.releases import LAST, PRESENT, V0_13

pytestmark = [pytest.mark.timeout(600), pytest.mark.same_python]

VISIT = """
import contextvars, functools, inspect, peerage
visitor, cache = contextvars.ContextVar("visitor", default={visitor!r}), peerage.cache("shop", ttl="1h")
{program}
print(ask())
"""
PROGRAMS = {
    "nothing at risk": """
import flask, sqlalchemy as sa
sa.create_engine("sqlite:///ann")
ask = cache.cached(name="ask")(lambda: visitor.get())
""",
    "flask": """
import flask
page = peerage.cache("varied", vary=lambda: "en").cached(name="page")(lambda: flask.request.args["name"])
def ask():
    with flask.Flask("shop").test_request_context("/?name=" + visitor.get()):
        return page()
""",
    "decorator": """
def orders(user):
    return user
supplying = functools.wraps(orders)(lambda: orders(user=visitor.get()))
supplying.__signature__ = inspect.Signature()
ask = cache.cached(name="orders")(supplying)
""",
    "router": """
import sqlalchemy as sa, sqlalchemy.orm
class Routed(sa.orm.Session):
    def get_bind(self, *_, **__):
        return engines[visitor.get()]
ask = cache.cached(name="ask")(lambda: Routed().scalar(sa.select(sa.literal(visitor.get()))))
engines = {name: sa.create_engine("sqlite://") for name in ("ann", "bob")}
""",
    "header": """
from fastapi import FastAPI, Request, Response
from fastapi.testclient import TestClient
from peerage.integrations.responses import ResponseCache
app = FastAPI()
@app.get("/")
def page(request: Request):
    names = [bytes(value).decode() for name, value in request.scope["headers"] if name.lower() == b"x-partner"]
    return Response("".join(names) or "bob", headers={"cache-control": "max-age=600"})
client = TestClient(ResponseCache(app, cache))
ask = lambda: client.get("/", headers={"x-partner": "ann"} if visitor.get() == "ann" else {}).text
""",
}


@pytest.mark.parametrize("program", PROGRAMS)
@pytest.mark.parametrize("writer", [V0_13])
def test_bob_gets_anns_result_only_if_nothing_is_at_risk(writer, recorded, run, peer_env, tmp_path, program):
    def ask(release, visitor):
        env = peer_env(PEER_STATE_DIR=tmp_path / "state", PEER_ROLE="worker")
        return run(release, VISIT.format(visitor=visitor, program=PROGRAMS[program]), env).strip()

    assert recorded(lambda: [ask(writer, "ann"), ask(writer, "bob")]) == ["ann", "ann"]
    assert ask(PRESENT, "bob") == ("ann" if program == "nothing at risk" else "bob")


def test_a_result_that_the_last_release_has_stored_for_a_language_is_not_served(run, peer_env, tmp_path):
    program = 'cache = peerage.cache("localized", ttl="1h", vary=lambda: "en")' + PROGRAMS["router"]
    env = peer_env(PEER_STATE_DIR=tmp_path / "state", PEER_ROLE="worker")
    visits = (LAST, "ann"), (LAST, "bob"), (PRESENT, "bob")
    said = [run(release, VISIT.format(visitor=visitor, program=program), env).strip() for release, visitor in visits]
    assert said == ["ann", "ann", "bob"]

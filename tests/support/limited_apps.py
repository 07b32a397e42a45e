"""The web applications of tests/integrations/test_limits.py and test_cachelib.py: `flask_app` with Flask-Caching and
Flask-Limiter, `fastapi_app` with slowapi. `/` may be asked 20 times a year, and `/members` as often as one likes."""

import os
import secrets

import flask
import flask_caching
import flask_limiter
import slowapi
from fastapi import FastAPI, Request
from web_workers import members

import peerage.integrations.limits  # noqa: F401      makes peerage:// known

LIMIT = "20/year"       # no window ends during a test


def client():
    return "one client"


flask_app = flask.Flask(__name__)
cache = flask_caching.Cache(flask_app, config={"CACHE_TYPE": "peerage.integrations.cachelib.PeerageCache"})
flask_limits = flask_limiter.Limiter(
    client, app=flask_app, storage_uri="peerage://", strategy=os.environ.get("TEST_STRATEGY", "fixed-window"))


@flask_app.get("/")
@flask_limits.limit(LIMIT)
def limited():
    return str(os.getpid())


@flask_app.get("/pid")
def pid():
    return str(os.getpid())


@flask_app.get("/members")
def count_members():
    return str(members())


@flask_app.get("/cached")
@cache.cached(timeout=600)
def cached():
    return secrets.token_hex(8)


@flask_app.get("/clear")
def clear():
    cache.clear()
    return str(os.getpid())


fastapi_app = FastAPI()
slow_limits = slowapi.Limiter(client, storage_uri="peerage://")
fastapi_app.state.limiter = slow_limits
fastapi_app.add_exception_handler(slowapi.errors.RateLimitExceeded, slowapi._rate_limit_exceeded_handler)


@fastapi_app.get("/")
@slow_limits.limit(LIMIT)
async def alimited(request: Request):
    return os.getpid()


@fastapi_app.get("/pid")
async def apid():
    return os.getpid()


@fastapi_app.get("/members")
async def acount_members():
    return members()

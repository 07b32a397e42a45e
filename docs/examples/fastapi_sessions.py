"""Keeps the sessions of a FastAPI application in the cache, so that a logout takes effect in every worker.

The cookie holds only a random id. Each login gets a new id, which prevents session fixation. The cache's key is a hash
of that id, so that the output of `peerage keys` can't be used to take over a session.

`SameSite=Lax` keeps other sites from sending a POST with the cookie. They can still send a GET with it, so never change
data in a GET route. Your own subdomains count as the same site, so add a CSRF token if you don't trust all of them.

To extend a session, call `await sessions.atouch(key_of(session_id), LIFETIME_S)`, and set the cookie again. Don't use
`aset` for that: if the user has just logged out in another request, `aset` would bring the session back.
"""

import hashlib
import secrets
from typing import Annotated, Any

from fastapi import Body, Cookie, Depends, FastAPI, HTTPException, Response

import peerage
from peerage.integrations.asgi import Lifespan

COOKIE = "__Host-session"
COOKIE_FLAGS: dict[str, Any] = {"secure": True, "httponly": True, "samesite": "lax"}
LIFETIME_S = 12 * 3600

app = FastAPI(lifespan=Lifespan)
sessions = peerage.cache("sessions", ttl=LIFETIME_S, copies=False)
SessionId = Annotated[str, Cookie(alias=COOKIE)]


async def check_password(name: str, password: str) -> bool:
    # Replace this with a check of your password hashes.
    return (name, password) == ("ann", "example")


def key_of(session_id: str) -> str:
    return hashlib.sha256(session_id.encode()).hexdigest()


async def current_user(session_id: SessionId = "") -> str:
    session = await sessions.aget(key_of(session_id))
    if session is None:
        raise HTTPException(401, "Please log in")
    return str(session["user"])


@app.post("/login", status_code=204)
async def login(
    name: Annotated[str, Body()], password: Annotated[str, Body()], response: Response, old_id: SessionId = ""
) -> None:
    if not await check_password(name, password):
        raise HTTPException(401, "Wrong name or password")
    if old_id:
        await sessions.adelete(key_of(old_id))
    new_id = secrets.token_urlsafe(32)
    await sessions.aset(key_of(new_id), {"user": name})
    response.set_cookie(COOKIE, new_id, max_age=LIFETIME_S, **COOKIE_FLAGS)


@app.get("/me")
async def me(user: Annotated[str, Depends(current_user)]) -> dict[str, str]:
    return {"user": user}


@app.post("/logout", status_code=204)
async def logout(response: Response, session_id: SessionId = "") -> None:
    if session_id:
        await sessions.adelete(key_of(session_id))
        response.delete_cookie(COOKIE, **COOKIE_FLAGS)

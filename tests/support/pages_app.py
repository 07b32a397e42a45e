"""The FastAPI application of tests/integrations/test_responses.py. It writes each run of a page to the file
TEST_RENDERS, and says in a header which process has answered."""

import asyncio
import contextlib
import os
import time
from pathlib import Path
from typing import Annotated

from fastapi import Depends, FastAPI, Header, Request, Response
from fastapi.responses import FileResponse, HTMLResponse, StreamingResponse
from starlette.middleware.sessions import SessionMiddleware

import peerage
from peerage.integrations.asgi import Lifespan
from peerage.integrations.fastapi import shared
from peerage.integrations.responses import ResponseCache

pages = peerage.cache("pages")


@contextlib.asynccontextmanager
async def lifespan(app):
    """The startup is complete when all four workers own their part of the keys."""
    async with Lifespan(app):
        peers = peerage.get_peers()
        while sum(member.owns for member in peers.members()) < 4 or peers.stats()["rebalancing"]:
            await asyncio.sleep(0.02)
        yield


app = FastAPI(lifespan=lifespan)
app.add_middleware(SessionMiddleware, secret_key="a secret of the test")
app.add_middleware(ResponseCache, cache=pages, ignore_cookies=["_ga*"])


@app.middleware("http")
async def name_process(request, call_next):
    response = await call_next(request)
    response.headers["x-process"] = str(os.getpid())
    return response


async def render(request: Request):
    """With ?meet=N, a run waits until N have begun. The first ?alone=K runs don't wait."""
    file = Path(os.environ["TEST_RENDERS"])
    number = file.read_text().count("\n")
    with file.open("a") as renders:
        renders.write(request.url.path + "\n")
    asked = request.query_params
    while number >= int(asked.get("alone", 0)) and file.read_text().count("\n") < int(asked.get("meet", 0)):
        await asyncio.sleep(0.02)
    await asyncio.sleep(float(asked.get("takes", 0.3)))


slow = [Depends(render)]


@app.get("/news", dependencies=[*slow, Depends(shared("1m"))])
async def news(accept_language: Annotated[str, Header()], response: Response):
    response.headers["vary"] = "Accept-Language"
    return {"news": "Novinky" if accept_language == "cs" else "News"}


@app.get("/time", dependencies=[*slow, Depends(shared("1s", stale="1m"))])
async def now():
    return time.time()


@app.get("/plain", dependencies=slow)
async def plain():
    return "no Cache-Control, so it is not stored"


@app.get("/private/{ready}")
async def private(ready: float, request: Request):
    """Its headers come at once, and its body takes longer."""

    async def body():
        await render(request)
        yield b"for one visitor"

    await asyncio.sleep(ready)
    return StreamingResponse(body(), headers={"cache-control": "private", "content-length": "15"})


@app.get("/stream", dependencies=slow)
async def stream():
    async def lines():
        for _ in range(3):
            yield b"line\n"

    return StreamingResponse(lines(), headers={"cache-control": "public, max-age=60"})


@app.get("/login")
async def login(request: Request):
    request.session["user"] = "Ann"
    return "Hello"


@app.get("/account", dependencies=[*slow, Depends(shared("1m"))])
async def account(request: Request):
    """Its author has forgotten that it is private."""
    return f"Hello, {request.session.get('user', 'stranger')}"


@app.get("/file")
async def file():
    return FileResponse(__file__, headers={"cache-control": "public, max-age=60"})


@app.get("/fails", dependencies=slow)
async def fails():
    raise LookupError("no database")



@app.get("/changes", dependencies=slow)
async def changes():
    told = os.path.exists(os.environ["TEST_RENDERS"] + ".public")
    return HTMLResponse("a page", headers={"cache-control": "max-age=60" if told else "no-store"})


@app.post("/forget")
async def forget(path: str):
    await pages.ainvalidate_tag(path)
    return "forgotten"

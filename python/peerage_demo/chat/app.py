"""The chat as a web application. Each visitor has a websocket to one of the workers.

`rooms` brings what is said to the visitors at all workers. `online` knows who is in which room, and `workers` which
workers there are. If a worker dies, its visitors connect to another one, and the others hear that they may have missed
something. Both then get the last messages again from the history, and the page shows those that it did not have.

Each room has one of the `announcers`, in any worker. It says who has left, also if they left while it was dead.
"""
from __future__ import annotations

import asyncio
import contextlib
import os
import signal
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import FileResponse, RedirectResponse, Response
from starlette.routing import Mount, Route, WebSocketRoute
from starlette.staticfiles import StaticFiles
from starlette.websockets import WebSocket, WebSocketDisconnect

import peerage

from . import history

WORKER = str(os.getpid())
PAGE = Path(__file__).with_name("page")
LOOK_S = 0.25       # how often a visitor's list of people is compared with what this worker knows

peers = peerage.Peers.from_env()
rooms = peers.bus("rooms")
online = peers.presence("online", linger=5)
workers = peers.presence("workers", linger=0)
announcers = peers.owned("announcers", names=history.rooms_with_people, best_effort=True)


@announcers.run
async def announce(room: str, epoch: int) -> None:
    async for name, is_here in online.changes(room, known=await asyncio.to_thread(history.people, room)):
        if not is_here:
            rooms.publish(room, {"op": "left", "name": name})
        await asyncio.to_thread(history.note, room, name, is_here)


class Visitor:
    """One open page. `name` is what its visitor typed, so it proves nothing."""

    def __init__(self, socket: WebSocket) -> None:
        self.socket = socket
        self.room: str = socket.path_params["room"]
        self.name = socket.query_params.get("name", "").strip()[:30] or "Somebody"

    async def tell(self, message: dict[str, Any]) -> None:
        with contextlib.suppress(WebSocketDisconnect, RuntimeError):    # the page was closed just now
            await self.socket.send_json(message)

    async def tell_history(self, reason: object = None) -> None:
        messages = await asyncio.to_thread(history.last, self.room)
        await self.tell({"op": "history", "messages": messages, "lost": reason is not None})

    async def tell_who_is_here(self) -> None:
        """Whenever it changes."""
        told: dict[str, Any] | None = None
        while True:
            at: dict[str, list[str]] = {worker: [] for worker in sorted(workers.keys("all"))}
            for holder in online.holders(self.room):
                at.setdefault(holder.about, []).append(holder.id)
            here = {"op": "here", "people": sorted(online.keys(self.room)), "workers": at}
            if here != told:
                await self.tell(here)
                told = here
            await asyncio.sleep(LOOK_S)

    async def says(self) -> AsyncIterator[Any]:
        """The messages of the page, until it is closed."""
        with contextlib.suppress(RuntimeError):     # something was sent to it when it was closed already
            async for said in self.socket.iter_json():
                yield said

    async def hear(self, said: Any) -> None:
        match said:
            case {"op": "say", "token": str(token), "text": str(text)}:
                message = await asyncio.to_thread(history.save, token[:40], self.room, self.name, text[:2000])
                rooms.publish(self.room, {"op": "said", **message})
            case {"op": "type"}:
                rooms.publish(self.room, {"op": "types", "name": self.name})
            case {"op": "wave", "to": str(name)}:
                await send_to(online.holders(self.room, name), {"op": "waves", "name": self.name})
            case {"op": "kill", "worker": str(worker)}:
                await send_to(workers.holders("all", worker), "die")


async def chat(socket: WebSocket) -> None:
    await socket.accept()
    visitor = Visitor(socket)
    await visitor.tell({"op": "hello", "worker": WORKER})
    async with (
        online.here(visitor.room, visitor.name, receive=visitor.tell, about=WORKER),
        rooms.subscribe(visitor.room, visitor.tell, lost=visitor.tell_history),
    ):
        await asyncio.to_thread(history.note, visitor.room, visitor.name, True)
        if announcers.where(visitor.room) is None:
            announcers.refresh()
        await visitor.tell_history()        # after subscribing, so there is no gap
        watching = asyncio.create_task(visitor.tell_who_is_here())
        try:
            async for said in visitor.says():
                await visitor.hear(said)
        except ValueError:
            await socket.close(1007, "a message is JSON")
        finally:
            watching.cancel()


async def send_to(holders: list[peerage.Holder], message: Any) -> None:
    for holder in holders:
        with contextlib.suppress(peerage.UnreachableError):     # it has gone just now
            await holder.asend(message)


def die(message: object) -> None:
    """As if the kernel had killed this worker: nothing can be tidied up."""
    os.kill(os.getpid(), signal.SIGKILL)


async def page(request: Request) -> Response:
    return FileResponse(PAGE / "index.html", headers={
        "content-security-policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; "
                                   "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"})


async def lobby(request: Request) -> Response:
    return RedirectResponse("/room/lobby")


@contextlib.asynccontextmanager
async def lifespan(app: Starlette) -> AsyncIterator[None]:
    async with peers, workers.here("all", WORKER, receive=die):
        yield


app = Starlette(lifespan=lifespan, routes=[
    Route("/", lobby),
    Route("/room/{room}", page),
    WebSocketRoute("/room/{room}/live", chat),
    Mount("/page", StaticFiles(directory=PAGE)),
])

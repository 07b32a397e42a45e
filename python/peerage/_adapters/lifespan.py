"""Wraps an application in ASGI's lifespan protocol, to start this process's nodes before it and close them with it."""

import logging
import traceback
from collections.abc import Awaitable, Callable, MutableMapping
from typing import Any

from .._node.node import aclose_all, astart_all
from .django import caches as django_caches

log = logging.getLogger("peerage")

Scope = MutableMapping[str, Any]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
Application = Callable[[Scope, Receive, Send], Awaitable[None]]


class NodeLifespan:
    """Starts this process's nodes before an ASGI application starts, and closes them at its shutdown.

    The application need not handle lifespan events."""

    def __init__(self, app: Application) -> None:
        self.app = app

    def _expect_caches(self) -> None:
        django_caches.backends()  # opening the backends creates their node

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "lifespan":
            await self.app(scope, receive, send)
            return
        startup = [await receive()]
        try:
            await astart_all()
        except Exception as error:
            await send({"type": "lifespan.startup.failed", "message": str(error)})
            return
        answered = False

        async def receive_event() -> Message:
            if startup:
                event = startup.pop()
            else:
                event = await receive()
            if event["type"] == "lifespan.shutdown":
                await aclose_all()
            return event

        async def answer(message: Message) -> None:
            nonlocal answered
            answered = True
            if message["type"] == "lifespan.startup.failed":
                await aclose_all()
            await send(await self._complete_startup() if message["type"] == "lifespan.startup.complete" else message)

        try:
            await self.app(scope, receive_event, answer)
        except Exception as error:
            # An application without a lifespan raises before it takes the event.
            if answered or not startup:
                await aclose_all()
                if not answered:
                    await send({"type": "lifespan.startup.failed", "message": traceback.format_exc()})
                raise
            log.info("the application seems to have no lifespan: %r", error)
        if not answered:
            outcome = await self._complete_startup()
            await send(outcome)
            if outcome["type"] == "lifespan.startup.failed":
                return
            await receive()  # shutdown
            await aclose_all()
            await send({"type": "lifespan.shutdown.complete"})

    async def _complete_startup(self) -> Message:
        """Start the nodes that the application's startup has made, and return the message that ends the startup.

        Only at this point is it known whether the application creates a `Peers` of its own."""
        try:
            self._expect_caches()
            await astart_all()
        except Exception as error:
            return {"type": "lifespan.startup.failed", "message": str(error)}
        return {"type": "lifespan.startup.complete"}

"""Two recipes for workers that cooperate: a request with a reply, and a TCP front door for owned names.

`serve` and `listen` run forever. Start them as asyncio tasks in each worker, and keep a reference to each task, so that
it is not garbage-collected. Without an ASGI server, start the tasks inside `async with peerage.get_peers():`.
"""

import asyncio
import contextlib
import uuid

import peerage

# --- a request with a reply

services = peerage.presence("services")
replies = peerage.bus("replies")


def answer(request: dict[str, str]) -> None:
    replies.publish(request["topic"], request["text"].upper())


async def serve() -> None:
    """Offer the service in this worker, by listing it in the presence."""
    async with services.here("text", "upper", receive=answer):
        await asyncio.Future()


async def ask(text: str) -> str:
    """Send a request to one of the workers that offer the service, and return the reply, which comes on a new topic.

    This raises `UnreachableError` if no worker is running `serve`. After a timeout or a `LostError`, the request may or
    may not have run.
    """
    topic = uuid.uuid4().hex
    async with replies.subscribe(topic) as messages:
        await services.pick("text", "upper").asend({"topic": topic, "text": text})
        return str(await asyncio.wait_for(anext(messages), 5))


# --- a TCP front door

rooms = peerage.owned("rooms", names=["red", "green"])


@rooms.connection
async def echo(room: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    async for line in reader:
        writer.write(f"{room}: ".encode() + line)
        await writer.drain()


async def admit(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Forward a connection to the worker that owns the room which the client's first line names.

    `splice` does not authenticate the client, so do that before you call it.
    """
    refusals = ValueError, asyncio.TimeoutError, peerage.Error
    with contextlib.closing(writer), contextlib.suppress(*refusals):
        line = await asyncio.wait_for(reader.readline(), 10)
        await rooms.splice(line.decode().strip(), reader, writer)


async def listen(port: int) -> None:
    """Accept connections on a port that all workers share."""
    server = await asyncio.start_server(admit, "127.0.0.1", port, reuse_port=True)
    await server.serve_forever()

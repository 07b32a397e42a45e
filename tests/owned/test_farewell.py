"""A request for a worker that has just given its names away is refused, so that the front door asks another one."""

import asyncio
import contextlib

import pytest

from peerage.owned.relays import END, REFUSED, Relays
from peerage.testing import fleet


async def answer(connection, question):
    connection.send(END)


@pytest.mark.parametrize("unix_sockets", [True, False])
@pytest.mark.parametrize("relay", ["used before", "new", "opened afterwards"])
def test_a_worker_that_ends_refuses_what_it_has_not_begun(relay, unix_sockets):
    async def main():
        front, ending = Relays(one._node), Relays(other._node)
        address = other._node.native.address()
        node_id = next(member.node_id for member in one._node.native.members() if member.address == address)
        await ending.begin("rooms", answer)
        connection = None if relay == "opened afterwards" else await front.open(address, node_id)
        if relay == "used before":
            connection.send(("rooms", "first"))
            assert await connection.receive() == END
        if connection is not None:      # the front door hears nothing until it has asked
            connection.loop.remove_reader(connection._native.fileno())
            connection._reads = False
        await ending.end("rooms", 10)
        connection = connection or await front.open(address, node_id)
        connection.send(("rooms", "second"), now=True)
        with contextlib.closing(connection):
            return await connection.receive()

    with fleet(2, unix_sockets=unix_sockets) as (one, other):
        assert asyncio.run(main()) == REFUSED

"""A request for a worker that has just given its names away is refused, so that the front door asks another one."""

import asyncio
import contextlib

import pytest

from peerage import UnreachableError
from peerage.owned import relays
from peerage.owned.relays import END, REFUSED, Relays
from peerage.testing import fleet


async def answer(connection, question):
    connection.send(END)


def name_of(worker, known_to):
    address = worker._node.native.address()
    return address, next(member.node_id for member in known_to._node.native.members() if member.address == address)


@pytest.mark.parametrize("unix_sockets", [True, False])
@pytest.mark.parametrize("relay", ["used before", "new"])
def test_a_worker_that_ends_refuses_what_it_has_not_begun(relay, unix_sockets, monkeypatch):
    monkeypatch.setattr(relays, "DIAL_S", 60)

    async def main():
        front, ending = Relays(one._node), Relays(other._node)
        await ending.begin("rooms", answer)
        connection = await front.open(*name_of(other, one))
        if relay == "used before":
            connection.send(("rooms", "first"))
            assert await connection.receive() == END
        connection.loop.remove_reader(connection._native.fileno())      # it hears nothing until it has asked
        connection._reads = False
        await ending.end("rooms", 10)
        connection.send(("rooms", "second"), now=True)
        with contextlib.closing(connection):
            return await connection.receive()

    with fleet(2, unix_sockets=unix_sockets) as (one, other):
        assert asyncio.run(main()) == REFUSED


@pytest.mark.parametrize("has_answered", [True, False], ids=["it has ended", "its node alone is left"])
def test_no_request_is_sent_on_a_relay_that_no_application_takes(has_answered):
    async def main():
        if has_answered:
            ending = Relays(other._node)
            await ending.begin("rooms", answer)
            await ending.end("rooms", 10)
        with pytest.raises(UnreachableError):
            await Relays(one._node).open(*name_of(other, one))

    with fleet(2) as (one, other):
        asyncio.run(main())

"""The layer for Django Channels. scripts/suites.sh runs the tests that other projects have for channel layers."""

import asyncio
import json
import os
import signal
import sys
import threading
import time
from contextlib import ExitStack
from types import SimpleNamespace

import pytest
from asgiref.sync import async_to_sync
from rig import until

import peerage.testing

pytest.importorskip("channels")

from channels.exceptions import ChannelFull  # noqa: E402
from websockets.sync.client import connect  # noqa: E402

from peerage.integrations.channels import PeerageChannelLayer  # noqa: E402
from peerage.integrations.channels.mailbox import Mailbox  # noqa: E402

LOST = {"type": "messages.lost"}


@pytest.fixture(autouse=True)
def clean():
    peerage.testing.clean()


@pytest.fixture
def clock(monkeypatch):
    """The time of the layer and its mailboxes. It is frozen until the test adds to `now`."""
    made = SimpleNamespace(now=0.0, monotonic=lambda: made.now, sleep=time.sleep)
    for module in "layer", "mailbox":
        monkeypatch.setattr(f"peerage.integrations.channels.{module}.time", made)
    return made


def message(text):
    return {"type": "chat.message", "text": text}


async def receive_all(layer, channel, least):
    """At least so many messages, and all that follow until it is quiet."""
    found = []
    try:
        while True:
            found.append(await asyncio.wait_for(layer.receive(channel), 60 if len(found) < least else 0.3))
    except asyncio.TimeoutError:
        return found


# -- several workers ----------------------------------------------------------------------------


def test_a_group_reaches_the_consumers_of_all_workers_or_they_hear_of_the_loss(serve):
    servers = []
    for _ in range(2):
        servers.append(serve("uvicorn channels_site:app --port {port}"))
        servers[-1].await_log("Uvicorn running")
    with ExitStack() as stack:
        clients = [stack.enter_context(connect(f"ws://127.0.0.1:{server.port}")) for server in servers]

        def heard():
            return [json.loads(client.recv(timeout=10)) for client in clients]

        clients[0].send('"from a consumer"')
        assert heard() == [[server.pid, "from a consumer"] for server in servers]
        assert servers[1].get("/say?text=from%20a%20view").status == 200
        assert heard() == [[server.pid, "from a view"] for server in servers]

        servers[0].send_signal(signal.SIGKILL)
        assert json.loads(clients[1].recv(timeout=10)) == [servers[1].pid, "some were lost"]


# -- one process --------------------------------------------------------------------------------


def test_calls_from_sync_code_leave_no_descriptors():
    layer = PeerageChannelLayer()
    send = async_to_sync(layer.group_send)
    send("room", message("the first"))
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(2_000):
        send("room", message("hello"))
    assert len(os.listdir("/proc/self/fd")) <= before


def test_each_consumer_may_change_its_message():
    async def run():
        layer = PeerageChannelLayer()
        channels = [await layer.new_channel() for _ in range(2)]
        for channel in channels:
            await layer.group_add("room", channel)
        await layer.group_send("room", {"type": "a", "seen": []})
        first = await layer.receive(channels[0])
        first["seen"].append("me")
        assert await layer.receive(channels[1]) == {"type": "a", "seen": []}

    asyncio.run(run())


def test_a_slow_consumer_is_told_where_messages_are_missing():
    async def run():
        layer = PeerageChannelLayer(capacity=3, lost=LOST)
        channel = await layer.new_channel()
        await layer.group_add("room", channel)
        for number in range(5):
            await layer.group_send("room", message(number))
        await asyncio.sleep(1)
        found = await receive_all(layer, channel, 3)
        await layer.group_send("room", message(5))
        assert found + await receive_all(layer, channel, 1) == [*map(message, range(3)), LOST, message(5)]

    asyncio.run(run())


def test_old_messages_expire_and_the_consumer_is_told(clock):
    async def run():
        layer = PeerageChannelLayer(expiry=2, lost=LOST)
        channel = await layer.new_channel()
        await layer.send(channel, message("old"))
        await asyncio.to_thread(until, lambda: len(layer.channels[channel]))
        clock.now += 2.5
        await layer.send(channel, message("new"))
        assert await receive_all(layer, channel, 2) == [LOST, message("new")]

    asyncio.run(run())


def test_messages_for_a_consumer_that_has_ended_are_freed():
    async def run():
        layer = PeerageChannelLayer(expiry=2)
        channel = await layer.new_channel()
        await layer.send(channel, message("unread"))
        waiting = layer.channels[channel]._messages
        await asyncio.to_thread(until, lambda: waiting)
        await asyncio.to_thread(until, lambda: not waiting)

    asyncio.run(run())


def test_a_message_is_never_hidden_from_its_receiver():
    """Another thread counts the messages all the time, as a sync view does that sends."""
    mailbox, ends = Mailbox(100, 60, None), threading.Event()

    def count():
        while not ends.is_set():
            len(mailbox)

    thread = threading.Thread(target=count)
    thread.start()
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        for _ in range(50_000):
            mailbox.put(b"hello")
            assert mailbox.take() == b"hello"
    finally:
        sys.setswitchinterval(interval)
        ends.set()
        thread.join()


def test_nothing_stays_of_a_consumer_that_did_not_leave_its_groups():
    async def run():
        layer = PeerageChannelLayer(expiry=0.2)
        channel = await layer.new_channel()
        await layer.group_add("room", channel)
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(layer.receive(channel), 0.01)
        await asyncio.sleep(0.3)
        new = await layer.new_channel()
        assert not layer.groups and list(layer.channels) == [new]

    asyncio.run(run())


def test_a_consumer_may_take_longer_than_messages_live(clock):
    async def run():
        layer = PeerageChannelLayer(expiry=2)
        channel = await layer.new_channel()
        await layer.group_add("room", channel)
        await layer.send(channel, message("first"))
        await layer.receive(channel)
        clock.now += 2.5                    # it works on the message
        await layer.new_channel()
        await layer.group_send("room", message("second"))
        assert await receive_all(layer, channel, 1) == [message("second")]

    asyncio.run(run())


def test_a_message_of_sync_code_waits_for_the_worker_that_reads_it():
    """Each call has an event loop of its own, which ends with the call."""
    sender, worker = PeerageChannelLayer(capacity=2), PeerageChannelLayer()
    send = async_to_sync(sender.send)
    send("thumbnails", message(1))
    send("thumbnails", message(2))
    with pytest.raises(ChannelFull):
        send("thumbnails", message(3))
    assert asyncio.run(receive_all(worker, "thumbnails", 2)) == [message(1), message(2)]


def test_a_message_that_is_too_big_does_not_hold_up_the_next_one():
    sender, worker = PeerageChannelLayer(), PeerageChannelLayer()
    send = async_to_sync(sender.send)
    with pytest.raises(peerage.TooBigError):
        send("thumbnails", message("x" * (32 << 20)))
    send("thumbnails", message("small"))
    assert asyncio.run(asyncio.wait_for(worker.receive("thumbnails"), 10)) == message("small")


def test_each_message_for_several_workers_goes_to_one():
    async def run():
        workers = [PeerageChannelLayer() for _ in range(3)]
        sender, found, sent = PeerageChannelLayer(), [[] for _ in workers], 0

        async def read(worker, texts):
            while True:
                texts.append((await worker.receive("thumbnails"))["text"])

        reading = [asyncio.create_task(read(*pair)) for pair in zip(workers, found)]
        while sent < 50 or not all(found):
            await sender.send("thumbnails", message(sent))
            sent += 1
            while sum(map(len, found)) < sent:
                await asyncio.sleep(0.001)
        await asyncio.sleep(0.3)        # for a second delivery
        assert sorted(sum(found, [])) == list(range(sent))
        assert not any(task.done() for task in reading)

    asyncio.run(run())


def test_a_channel_of_another_process_can_join_a_group_and_leave_it():
    async def run():
        here, there = PeerageChannelLayer(), PeerageChannelLayer()
        channel = await there.new_channel()
        await here.group_add("room", channel)
        await asyncio.to_thread(until, lambda: there.groups)
        await here.group_send("room", message("hello"))
        assert await receive_all(there, channel, 1) == [message("hello")]
        await here.group_discard("room", channel)
        await asyncio.to_thread(until, lambda: not there.groups)
        await here.group_send("room", message("anybody?"))
        assert await receive_all(there, channel, 0) == []
        with pytest.raises(ValueError, match="only the process that made the channel"):
            await here.receive(channel)

    asyncio.run(run())


def test_wrong_settings_say_what_they_take():
    with pytest.raises(TypeError, match="lost is a message for consumers, such as a dict, not str"):
        PeerageChannelLayer(lost="messages.lost")

"""The channel layer in sync code, where each call has an event loop of its own."""

import asyncio
import time

import pytest
from asgiref.sync import async_to_sync

import peerage.testing
from peerage.integrations.channels import PeerageChannelLayer

pytestmark = pytest.mark.quick


@pytest.fixture(autouse=True)
def clean():
    peerage.testing.clean()


def member(layer):
    channel = async_to_sync(layer.new_channel)()
    async_to_sync(layer.group_add)("room", channel)
    return channel


@pytest.mark.parametrize("sync", [async_to_sync, lambda method: lambda *args: asyncio.run(method(*args))])
def test_a_message_reaches_those_who_were_in_the_group_when_it_was_sent(sync):
    layer = PeerageChannelLayer(group_expiry=86400)
    early = member(layer)
    sync(layer.group_send)("room", {"type": "first"})
    late = member(layer)
    sync(layer.group_discard)("room", early)
    sync(layer.group_send)("room", {"type": "second"})
    sync(layer.send)(early, {"type": "direct"})
    assert [sync(layer.receive)(channel)["type"] for channel in (early, late, early)] == ["first", "second", "direct"]


def test_a_channel_leaves_its_group_after_group_expiry():
    layer = PeerageChannelLayer(group_expiry=0.01)
    channel = member(layer)
    time.sleep(0.02)
    async_to_sync(layer.group_send)("room", {"type": "late"})
    async_to_sync(layer.send)(channel, {"type": "direct"})
    assert async_to_sync(layer.receive)(channel) == {"type": "direct"} and not layer.groups


def test_the_layer_works_after_the_peer_layer_has_started_again():
    layer = PeerageChannelLayer()
    for _ in range(2):
        channel = member(layer)
        async_to_sync(layer.group_send)("room", {"type": "news"})
        assert async_to_sync(layer.receive)(channel) == {"type": "news"}
        peerage.testing.clean()

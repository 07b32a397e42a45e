"""Deletes the variants of a call's key."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from .asking import Report, achange, achange_many, change, change_many
from .keys import Key, deletion, place
from .node import Node

Channel = str | bytes | None
Group = tuple[bytes, bytes] | None


def with_variants(keys: Iterable[Any]) -> list[Key]:
    return [key for key in keys if type(key) is Key and key.has_variants]


def delete(node: Node, key: Key, channel: Channel = None) -> Report:
    """Delete the key and all its variants."""
    if key.varies or not key.has_variants:
        return change(node, *deletion(key, channel))
    return _delete(node, (key, *key.others), key.group, channel)


async def adelete(node: Node, key: Key, channel: Channel = None) -> Report:
    if key.varies or not key.has_variants:
        return await achange(node, *deletion(key, channel))
    return await _adelete(node, (key, *key.others), key.group, channel)


def make_way(node: Node, key: Key, channel: Channel) -> Report:
    """Delete the variants of a key that is about to be set."""
    return _delete(node, _replaced(key), key.group, channel)


async def amake_way(node: Node, key: Key, channel: Channel) -> Report:
    return await _adelete(node, _replaced(key), key.group, channel)


def _replaced(key: Key) -> tuple[Key, ...]:
    """If the key goes with its group, only its own deletion can say whether it had a value."""
    return (key, *key.others) if key.is_variant and key.group else key.others


def delete_others(node: Node, key: Key) -> None:
    """Delete the variants of a key that was just refreshed. The group stays if the key belongs to it."""
    if key.has_variants:
        _delete(node, key.others, None if key.is_variant else key.group)


async def adelete_others(node: Node, key: Key) -> None:
    if key.has_variants:
        await _adelete(node, key.others, None if key.is_variant else key.group)


def _delete(node: Node, keys: Iterable[Key], group: Group, channel: Channel = None) -> Report:
    report = change_many(node, [place(key, channel) for key in keys], [])[0]
    return Report.merged([report, change(node, *group, None, True)]) if group else report


async def _adelete(node: Node, keys: Iterable[Key], group: Group, channel: Channel = None) -> Report:
    report = (await achange_many(node, [place(key, channel) for key in keys], []))[0]
    return Report.merged([report, await achange(node, *group, None, True)]) if group else report

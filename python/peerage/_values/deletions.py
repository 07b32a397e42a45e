"""Deletes the key of a call with its variants."""

from __future__ import annotations

from ..asking import Report, achange, achange_many, change, change_many
from ..keys import Key, deletion, place
from ..node import Node

Channel = str | bytes | None


def delete(node: Node, key: Key, channel: Channel = None) -> Report:
    if key.varies or not (key.others or key.group):
        return change(node, *deletion(key, channel))
    return _delete(node, [place(one, channel) for one in (key, *key.others)], key.group)


async def adelete(node: Node, key: Key, channel: Channel = None) -> Report:
    if key.varies or not (key.others or key.group):
        return await achange(node, *deletion(key, channel))
    return await _adelete(node, [place(one, channel) for one in (key, *key.others)], key.group)


def delete_others(node: Node, key: Key) -> None:
    """The key itself stays, and so does its group if it is in it."""
    if key.others or key.group:
        _delete(node, [(one, one.channel) for one in key.others], None if key.is_variant else key.group)


async def adelete_others(node: Node, key: Key) -> None:
    if key.others or key.group:
        await _adelete(node, [(one, one.channel) for one in key.others], None if key.is_variant else key.group)


def _delete(node: Node, places: list[tuple[bytes, bytes]], group: tuple[bytes, bytes] | None) -> Report:
    report = change_many(node, places, [])[0]
    return Report.merged([report, change(node, *group, None, True)]) if group else report


async def _adelete(node: Node, places: list[tuple[bytes, bytes]], group: tuple[bytes, bytes] | None) -> Report:
    report = (await achange_many(node, places, []))[0]
    return Report.merged([report, await achange(node, *group, None, True)]) if group else report

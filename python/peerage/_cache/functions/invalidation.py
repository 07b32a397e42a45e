"""Deletes the results of a function: those of one call, the copies that a refresh has outdated, or all."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from ..._keys.call_keys import Arguments, Call, Signature
from ..._keys.keys import Key, Names
from ..._keys.seams import RecordModel, rows
from ..._native import Error
from ..._node.node import Node
from ..._node.writes import Change, Report, Verb
from .. import deletions as deletions
from .. import seams
from ..asking import change
from ..isolation import own_invalidations
from ..loading.callers import Caller
from ..terms import Terms
from .arguments import Readings
from .twins import Twins
from .version_lists import Versions, is_by_tag, mark_of


@dataclass(eq=False, repr=False)
class Invalidator:
    _node: Node
    _terms: Terms
    _signature: Signature
    _readings: Readings
    _versions: Versions
    _twins: Twins | None

    def of_twins(self, calls: list[Arguments]) -> list[Change]:
        """Return the changes that delete these calls of a function without a unique name, in every process."""
        if self._twins is None or not self._twins.may_exist:
            return []
        texts = [self._signature.arguments_text(*meant) for call in calls for meant in self._readings.calls(*call)]
        return [Change.mark(self._terms.names.tag(tag)) for tag in dict.fromkeys(map(self._twins.tag_of_call, texts))]

    def of_all(self, others: list[bytes]) -> list[Change]:
        """Return the changes that delete all results of the function."""
        changes = list(map(mark_of, (self._versions.prefix, *others)))
        if self._twins is not None and self._twins.may_exist:
            changes.append(Change.mark(self._terms.names.tag(self._twins.tag_of_all)))
        return changes

    def keys(self, args: tuple[Any, ...], kwargs: dict[str, Any], others: Iterable[bytes]) -> list[Key]:
        """Return all keys that `invalidate(*args, **kwargs)` deletes. `others` are other versions' prefixes."""
        calls = self._readings.calls(args, kwargs)
        versions = self._under(others)
        if any(model.has_related_fields for _, model in self._record_rows(calls)):  # their fields may have no key
            versions += [(signature.by_identity(), names) for signature, names in versions]
        found = [_key_of(signature, call, names) for signature, names in versions for call in calls]
        return list({_deleted_by(key): key for key in found}.values())

    def _under(self, others: Iterable[bytes]) -> list[tuple[Signature, Names]]:
        """Return the signature and the names of this version, and of the versions with these prefixes."""
        names = self._terms.names
        earlier = [(self._signature.under(prefix), names.under(prefix.partition(b":")[0])) for prefix in others]
        return [(self._signature, names), *earlier]

    def _record_rows(self, calls: list[Arguments]) -> list[tuple[Any, RecordModel]]:
        """Return the arguments that are both rows and records, each with its Model."""
        record_rows = rows.current.record_rows
        return [found for call in calls for found in record_rows(self._signature.split(*call)[0])]

    def changes(self, calls: list[Arguments], others: list[bytes]) -> list[Change]:
        """Return the changes that delete the results of these calls.

        If an ORM row is also a record, its fields are in the key. So only the hidden tag finds the results for other
        versions of the row, and all results that lack that tag must be deleted.

        All results are deleted too if a call is ambiguous, or leaves a proxy as the default, which may stand for
        another object in each caller.
        """
        changes = deletions.of_keys(key for call in calls for key in self.keys(*call, others))
        changes += self.of_twins(calls)
        if any(self._signature.omits_proxy(*call) or self._readings.is_ambiguous(*call) for call in calls):
            return changes + self.of_all(others)
        records = self._record_rows(calls)
        if not records:
            return changes
        row_tags = [
            names.tag(tag)
            for call in calls
            for meant in self._readings.calls(*call)
            for signature, names in self._under(others)
            for tag in signature.row_tags(*meant)
        ]
        changes += map(Change.mark, dict.fromkeys(row_tags))
        lacking = [(row, model) for row, model in records if rows.current.lacks_fields(row)]
        # Redis may hold results of 0.6.0, which lack the tag.
        is_relied_on = self._node.has_redis and not all(model.would_flush(row) for row, model in lacking)
        if is_relied_on or not self._signature.has_room_for_row_tag:
            return changes + self.of_all(others)
        return changes

    async def change(self, caller: Caller, changes: list[Change]) -> None:
        """Carry out the changes of a refresh, and record them as the caller's own invalidations."""
        begun = own_invalidations.is_needed and own_invalidations.begin(self._node.native, changes)
        await caller.change(*changes)
        if begun:
            own_invalidations.end(begun)

    async def drop_older(self, caller: Caller, key: Key, begun: float, *, is_kept: bool) -> None:
        """Drop the copies of `key` from before its refresh. Errors are ignored, because the caller has its result."""
        with contextlib.suppress(Error):
            if self._node.enabled:
                age_ms = round((time.monotonic() - begun) * 1000)
                await self.change(caller, [Change(Verb.RENEW, [(key, key.channel)], amount=age_ms)])
            elif self._node.has_redis and not is_kept:  # Redis may still have the older result
                await self.change(caller, [Change(Verb.DELETE, [(key, key.channel)])])

    async def end_refresh(self, caller: Caller, call: Call, key: Key) -> None:
        """Finish a refresh by dropping the call's results under other versions. Ignore errors."""
        with contextlib.suppress(Error):
            # A key that varies is deleted by its group, which may hold the new result.
            outdated = await self._outdated_by_refresh(caller, call)
            others = [other for other in outdated if _deleted_by(other) != _deleted_by(key)]
            await self.change(caller, deletions.of_keys(others))

    async def end_private_refresh(self, caller: Caller, call: Call) -> None:
        """Finish a refresh whose result only a transaction has, by deleting the old result."""
        changes = deletions.of_keys(await self._outdated_by_refresh(caller, call))
        changes += self.of_twins([(call.args, call.kwargs)])
        with seams.transactions.current.replacing(self._node.native, self._terms, changes, call.key):
            await self.change(caller, changes)

    async def _outdated_by_refresh(self, caller: Caller, call: Call) -> list[Key]:
        """Return the call's keys under all versions of the function, except for the versions that one process defines
        together with this one."""
        if caller.is_async:
            others = await self._versions.aothers()
        else:
            others = self._versions.others()
        neighbours = self._versions.neighbours()
        return self.keys(call.args, call.kwargs, [prefix for prefix in others if prefix not in neighbours])

    def own_deletes(self, call: Call) -> contextlib.AbstractContextManager[None]:
        """Return a context manager that keeps the deletes of a refresh from outdating its own result."""
        if not self._terms.transactions:
            return contextlib.nullcontext()
        return seams.transactions.current.own_deletes(self._node.native, self._terms, call.key)


def _key_of(signature: Signature, call: Arguments, names: Names) -> Key:
    """Return the key that deletes a call. If this version's results lack the tag of its group, the key deletes all."""
    key = signature.key_of(*call, names)
    if key.varies and key.group:
        prefix = b":".join(key.split(b":")[:2])
        if not is_by_tag(prefix):
            [key.group] = mark_of(prefix).places
    return key


def _deleted_by(key: Key) -> object:
    return deletions.group_of(key) if key.varies else key


def drop_all(node: Node, versions: Versions) -> Report:
    """Delete all results of a function, with one tag tombstone for each of its versions."""
    prefixes = versions.prefix, *versions.others()
    return change(node, *map(mark_of, prefixes)).report

"""Says which requests a rate limit pauses: those with the same credentials and route, until four routes are paused.

Each scope is a throttle, whose name has only keyed digests (_node/throttle_names.py). The engine counts the paused
routes of one set of credentials by the prefix that their names share, so all workers count together.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ... import _native
from ..._adapters.http.headers import Headers, value_of
from ..._node.throttle_names import BUCKET_MARK, CORE_BUCKET, DIGEST_CHARS, ROUTE_MARK, of_credentials, of_scope
from ..._throttles import _reports
from .._keys.request_keys import keyed_digest
from .._model.calls import Call
from .credentials import Credentials, Holder
from .pauses import Pause, bucket_of
from .turns import Parts

ROUTES_TO_WIDEN = 4

_ACTION_OF_AWS = re.compile(rb"Action=\w+")  # the SDKs begin a form with it
_OUTSIDE_CORE = re.compile(r"(/api(/v3)?)?/(graphql$|search/|rate_limit$)")  # GitHub counts these apart


class Scopes:
    """The pauses that concern one request. A model or a pattern of paths is one route, and has no narrower scope."""

    def __init__(self, parts: Parts, call: Call, credentials: Credentials) -> None:
        self._parts = parts
        self._node = parts.node
        self._call = call
        self._credentials = credentials
        self._all_routes = self._name_of(credentials.holder)

    def obeyed(self) -> list[str]:
        """Return each throttle whose pause stops this request."""
        parts = self._parts
        names = [self._all_routes, parts.outage_name]
        if parts.outer:
            return names + [each.name for each in (parts.own, *parts.outer)]
        if not _OUTSIDE_CORE.match(self._call.path):
            names.append(of_scope(self._all_routes, BUCKET_MARK, CORE_BUCKET))
        route = self._route_digest()
        return names + [of_scope(self._all_routes, mark, route) for mark in (ROUTE_MARK, BUCKET_MARK)]

    def paused_by(self, pause: Pause, headers: Headers) -> Iterator[tuple[str, str | float | None]]:
        """Yield each throttle that a response pauses, with the duration. Begin each pause before taking the next."""
        holders = self._credentials.holders_after(headers)
        bucket = bucket_of(headers)
        # A worker of 0.14.0 supports no pause for a single route, and none for only the requests without credentials.
        is_mixed = _native.has_former_release(self._node.native)
        if pause.is_for_all or (is_mixed and not self._credentials.holder):
            yield self._parts.outage_name, pause.duration
        elif is_mixed or self._parts.outer or len(holders) > 1:  # if cookies keep changing, routes never add up
            for holder in holders:
                digest = keyed_digest(self._node, (self._parts.declared.name, holder))
                _reports.note_limits(self._name_of(holder), {}).holder = digest[:DIGEST_CHARS].decode()
                yield self._name_of(holder), pause.duration
        elif bucket not in ("", CORE_BUCKET):
            yield of_scope(self._all_routes, BUCKET_MARK, self._route_digest()), pause.duration
        else:
            yield of_scope(self._all_routes, ROUTE_MARK, self._route_digest()), pause.duration
            if left_ms := _native.paused_together_ms(self._node.native, self._all_routes + ROUTE_MARK, ROUTES_TO_WIDEN):
                yield of_scope(self._all_routes, BUCKET_MARK, bucket) if bucket else self._all_routes, left_ms / 1000

    def _name_of(self, holder: Holder) -> str:
        name = self._parts.own.name
        return of_credentials(name, keyed_digest(self._node, (name, holder)))

    def _route_digest(self) -> str:
        """Digest the method, the URL without its query, and the AWS operation, since many operations share one URL."""
        call = self._call
        action = _ACTION_OF_AWS.match(call.body or b"")
        operation = value_of(call.headers, b"x-amz-target") or (action and action[0])
        return keyed_digest(self._node, (call.method, call.url.partition("?")[0], operation)).decode()

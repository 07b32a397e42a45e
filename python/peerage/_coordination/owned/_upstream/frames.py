"""Encodes and decodes the holder's protocol. A frame is its kind (1 byte), its length (4, big-endian) and its body.

Each request has a Unix connection of its own, and its first frame names the version. A holder outlives deploys, so
unknown JSON fields are ignored, and any other change needs a new version. docs/dev/HOLDER.md has the conversations.
"""

from __future__ import annotations

import asyncio
import enum
import json
import os
import socket
import struct
from typing import Any, cast

VERSION = 1
HEAD = struct.Struct(">BI")
BODY_BYTES_MAX = 256 * 1024
# From <sys/un.h> on macOS.
SOL_LOCAL = 0
LOCAL_PEERCRED = 1


class FrameKind(enum.IntEnum):
    ERROR = 0
    ATTACH = 1
    ATTACHED = 2
    OPEN = 3
    DATA = 4
    STATE = 5
    CLOSE = 6
    DETACH = 7
    UNREAD = 8
    DETACHED = 9
    LIST = 10
    RELEASE = 11


class ProtocolError(ValueError):
    """Raised when the other side has broken the protocol."""


def fields_of(body: bytes, **types: Any) -> dict[str, Any]:
    """Parse a frame's body as a JSON object, and raise ProtocolError unless its fields have these types."""
    try:
        fields = json.loads(body)
    except (ValueError, RecursionError):
        fields = None
    if not isinstance(fields, dict):
        raise ProtocolError("the frame's body is no JSON object")
    for name, expected in types.items():
        if not isinstance(fields.setdefault(name, None), expected):
            raise ProtocolError(f"the field {name!r} is missing, or has a wrong type")
    return fields


def peer_uid(connection: socket.socket) -> int | None:
    """Return the id of the user at the other end of a Unix socket, or None if the system does not say."""
    if hasattr(socket, "SO_PEERCRED"):
        level = socket.SOL_SOCKET
        option = socket.SO_PEERCRED  # struct ucred: pid, uid, ...
    else:
        level = SOL_LOCAL
        option = LOCAL_PEERCRED  # struct xucred: version, uid, ...
    try:
        return int(struct.unpack_from("II", connection.getsockopt(level, option, 128))[1])
    except OSError:
        return None


class Framed(asyncio.Protocol):
    """Sends and receives frames at one end of a connection between worker and holder."""

    def __init__(self) -> None:
        self._received = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)

    @property
    def other_uid(self) -> int | None:
        return peer_uid(self.transport.get_extra_info("socket"))

    def is_trusted(self, named_uid: int | None) -> bool:
        """Return whether the other end runs as the named user, or, if none is named, as this process's user."""
        return self.other_uid == (os.geteuid() if named_uid is None else named_uid)

    def data_received(self, data: bytes) -> None:
        self._received += data
        try:
            while len(self._received) >= HEAD.size and not self.transport.is_closing():
                kind, length = HEAD.unpack_from(self._received)
                if kind >= len(FrameKind):
                    raise ProtocolError(f"no frame has the kind {kind}; the other side does not speak this protocol")
                if length > BODY_BYTES_MAX:
                    raise ProtocolError(f"the frame has {length} bytes; send at most {BODY_BYTES_MAX} bytes")
                end = HEAD.size + length
                if len(self._received) < end:
                    return
                body = bytes(self._received[HEAD.size : end])
                del self._received[:end]
                self.frame_received(FrameKind(kind), body)
        except ProtocolError as error:
            self.fail("protocol", str(error))

    def frame_received(self, kind: FrameKind, body: bytes) -> None:
        raise NotImplementedError

    def fail(self, code: str, message: str) -> None:
        raise NotImplementedError

    def send(self, kind: FrameKind, body: bytes = b"") -> None:
        if not self.transport.is_closing():
            self.transport.write(HEAD.pack(kind, len(body)) + body)

    def send_fields(self, kind: FrameKind, **fields: Any) -> None:
        self.send(kind, json.dumps(fields).encode())

    def send_stream(self, kind: FrameKind, data: bytes) -> None:
        for start in range(0, len(data), BODY_BYTES_MAX):
            self.send(kind, data[start : start + BODY_BYTES_MAX])

"""Where macOS differs for the holder. Stand-ins answer as its headers and manual pages say."""

import resource
import socket
import struct
from types import SimpleNamespace

from peerage._coordination.owned._upstream import frames, holder


def test_the_peers_user_comes_from_local_peercred(monkeypatch):
    def getsockopt(level, option, size):
        assert (level, option) == (0, 1)
        return struct.pack("IIh16I", 0, 501, 1, *[20] * 16)[:size]  # struct xucred

    monkeypatch.delattr(socket, "SO_PEERCRED", raising=False)
    assert frames.peer_uid(SimpleNamespace(getsockopt=getsockopt)) == 501


def test_an_unknown_user_is_not_the_own():
    with socket.socket(socket.AF_UNIX) as closed:
        pass
    end = frames.Framed()
    end.connection_made(SimpleNamespace(get_extra_info=lambda name: closed))
    assert not end.is_trusted(None)


def test_an_infinite_limit_of_descriptors_is_not_insisted_on(monkeypatch):
    limits = [(256, 2**63 - 1)]

    def setrlimit(which, wanted):
        if wanted[0] > 10_240:
            raise ValueError("current limit exceeds maximum limit")
        limits.append(wanted)

    monkeypatch.setattr(resource, "getrlimit", lambda which: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", setrlimit)
    holder._allow_descriptors()
    assert limits[-1] == (10_240, 2**63 - 1)

"""This release and the last have different formats in shared memory, so their workers communicate by messages."""

import sys

import pytest
from rig import PATIENT_S, settled, started
from rig.releases import LAST, PRESENT, python
from rig.windows import PROGRAM, assert_asks, key_of, until_in_window

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(sys.platform != "linux", reason="windows need Linux")]


def test_each_release_reads_only_its_own_windows_and_sees_the_writes_of_the_other(worker):
    fleet = settled(started([worker(python(each, PROGRAM), PEER_TIMEOUT=PATIENT_S) for each in (LAST, PRESENT) * 3]))
    olds, news = fleet[::2], fleet[1::2]
    for (*replicas, neighbour), (reader, writer, _) in (olds, news), (news, olds):
        key = key_of(*replicas)
        for one, value in (writer, "first"), (neighbour, "second"):
            one("call", "sessions", "set", key, value)
            assert_asks(reader, key, value)
            until_in_window(neighbour, key, value)
        writer("call", "sessions", "delete", key)
        assert [one("call", "sessions", "get", key) for one in fleet] == [None] * len(fleet)

        writer("call", "pages", "set", "home", "old", tags=["news"])
        assert [one("call", "pages", "get", "home") for one in fleet * 2] == ["old"] * 2 * len(fleet)
        writer("call", "pages", "invalidate_tag", "news")
        assert [one("call", "pages", "get", "home") for one in fleet] == [None] * len(fleet)
    assert [one("stats")["writes_latched"] for one in news] == [0] * len(news)

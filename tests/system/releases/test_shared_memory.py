"""Workers of this release and the last share their windows, and their boards of posts."""

import sys

import pytest
from rig import PATIENT_S, settled, started, until
from rig.releases import LAST, PRESENT, python
from rig.windows import PROGRAM, key_of, until_in_window

pytestmark = [pytest.mark.timeout(600), pytest.mark.skipif(sys.platform != "linux", reason="windows need Linux")]


def is_posted(writer, fleet):
    """Invalidate a value of which all workers have a copy, and return whether the writer has posted that."""
    writer("call", "pages", "set", "home", "old", tags=["news"])
    assert [one("call", "pages", "get", "home") for one in fleet * 2] == ["old"] * 2 * len(fleet)
    before = writer("stats")["writes_posted"]
    writer("call", "pages", "invalidate_tag", "news")
    assert [one("call", "pages", "get", "home") for one in fleet] == [None] * len(fleet)
    return writer("stats")["writes_posted"] > before


def test_each_release_reads_the_windows_and_the_posts_of_the_other(worker):
    fleet = settled(started([worker(python(each, PROGRAM), PEER_TIMEOUT=PATIENT_S) for each in (LAST, PRESENT) * 2]))
    olds, news = fleet[::2], fleet[1::2]
    for replicas, (reader, writer) in (olds, news), (news, olds):
        key = key_of(*replicas)
        for value in "first", "second":
            writer("call", "sessions", "set", key, value)
            until_in_window(reader, key, value)
        writer("call", "sessions", "delete", key)
        assert reader("call", "sessions", "get", key) is None
        until(lambda writer=writer: is_posted(writer, fleet))

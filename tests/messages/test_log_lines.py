"""Users' text in the log."""

from workers import until


def test_a_topic_stays_on_one_line(peers, caplog):
    rooms, room = peers.bus("rooms"), "žlutý 100%s\nsecond\x1b[31m\u2028"
    with rooms.subscribe(room, lambda message: 1 / 0, lost=print):
        rooms.publish(room, 1)
        until(lambda: "failed" in caplog.text)
    assert r"a callback of the topic rooms=žlutý 100%s\nsecond\x1b[31m\u2028 failed" in caplog.messages

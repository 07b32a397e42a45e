"""Users' text in the log."""

from workers import until


def test_a_topic_stays_on_one_line(peers, caplog):
    rooms, room = peers.bus("rooms"), "žlutý 100%s\nsecond\x1b[31m\u2028"
    with rooms.subscribe(room, lambda message: 1 / 0, lost=print):
        rooms.publish(room, 1)
        until(lambda: "failed" in caplog.text)
    assert r"a callback of the topic rooms=žlutý 100%s\nsecond\x1b[31m\u2028 failed" in caplog.messages


def test_the_text_of_an_exception_stays_on_one_line(peers, caplog):
    def refuse(message):
        try:
            raise ValueError(f"no such room: {text}")
        except ValueError as error:
            error.__notes__ = [text]
            raise OSError(text) from error

    rooms, text = peers.bus("rooms"), "red\nERROR forged\x1b[31m"
    with rooms.subscribe("room", refuse, lost=print):
        rooms.publish("room", 1)
        until(lambda: "failed" in caplog.text)
    lines = caplog.text.split("\n")
    assert {r"ValueError: no such room: red\nERROR forged\x1b[31m", r"OSError: red\nERROR forged\x1b[31m",
            "    raise OSError(text) from error"} <= set(lines)
    assert not [line for line in lines if line.startswith("ERROR forged")]
    assert all(map(str.isprintable, lines)) and caplog.records[-1].exc_info[0] is OSError

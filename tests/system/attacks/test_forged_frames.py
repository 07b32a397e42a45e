"""Forged, damaged, replayed and oversized frames, sent to running nodes, with and without encryption. The
attacker (attacker.py) is written from docs/dev/PROTOCOL.md. Some attackers know the secret: frames that break a
rule are refused from them as well. After each attack the victim still answers, has released everything, and
has counted what it refused (attack_fleet.Attacked.unharmed)."""

import itertools
import struct
import time

import pytest
from rig import Failed, until
from rig.attack_fleet import Attacked, Datagrams
from attacker import (
    ACCEPTED, AEAD, ASK, BUSY, CANCEL, DONE, FAILED, FRAME_MAX, HEAD_MAX, HELLO, HMAC,
    JOIN, KEY_MAX, LOST, MISS, PEEK, PERMIT, PUSH, REPLICATE, TABLE, TAG, UNSUPPORTED, VALUE, WELCOME, Client,
    Rogue, deletion, fields_of, gossip, random_id, timely, update,
)  # fmt: skip


@pytest.fixture(scope="module", params=["clear", "encrypted"])
def fleet(request, tmp_path_factory):
    with Attacked(tmp_path_factory.mktemp(request.param), request.param) as made:
        yield made


def ask_frame(client, key="nobody-has-it", **wrong):
    """A PEEK frame for a key that the node does not have. It is answered with MISS."""
    return client.frame(PEEK, {"key": key, "budget_ms": 200}, request_id=7, **wrong)


# -- forged and damaged ----------------------------------------------------------------------------


def flipped(data):
    for at in range(len(data)):
        yield data[:at] + bytes([data[at] ^ (1 << at % 8)]) + data[at + 1 :]


def test_the_attackers_correct_frames_are_accepted(fleet):
    """So the refusals below can only come from the part that was forged."""
    with fleet.unharmed(frames_in=3, datagrams_in=1), fleet.client() as c, Datagrams(fleet) as d:
        c.hello()
        assert c.ask(PEEK, {"key": "nobody-has-it"}).kind == MISS
        key = fleet.key()
        fleet.victim("lookup", "value", key, 3000)
        found = c.ask(PEEK, {"key": fleet.victim("key_of", key, 3000)}, request_id=3)
        assert found.kind == VALUE and found.value.startswith(key.encode())
        assert len(found.value) > 3000
        assert d.answered(d.ping())


def test_a_first_frame_with_any_byte_changed_is_refused(fleet):
    with fleet.unharmed(refused_tag=60):
        with fleet.client() as c:
            length = len(c.frame(HELLO))
        for at in range(length):
            with fleet.client() as c:
                assert c.ends(list(flipped(c.frame(HELLO)))[at]) == b"", f"byte {at}"


def test_a_later_frame_with_any_byte_changed_is_refused(fleet):
    with fleet.unharmed(refused_tag=80):
        with fleet.client() as c:
            length = len(ask_frame(c))
        for at in range(length):
            with fleet.client() as c:
                c.hello()
                assert c.ends(list(flipped(ask_frame(c)))[at]) == b"", f"byte {at}"


def test_a_value_with_any_byte_changed_is_refused(fleet):
    """It is not stored, and the connection is closed."""
    value = b"a value of some bytes"
    with fleet.unharmed(refused_value=len(value)):
        for at in range(len(value) + (TAG[AEAD] if fleet.mode == AEAD else 0)):
            with fleet.client() as c:
                c.hello()
                push = c.frame(PUSH, {"key": f"flip{at}", "ttl_ms": 60000}, value, request_id=3)
                head = len(push) - len(value) - (TAG[AEAD] if fleet.mode == AEAD else 0)
                wrong = push[: head + at] + bytes([push[head + at] ^ 1]) + push[head + at + 1 :]
                assert c.ends(wrong) == b""
        with fleet.client() as c:
            c.hello()
            for at in range(len(value)):
                assert c.ask(PEEK, {"key": f"flip{at}"}, request_id=9 + at).kind == MISS


def test_a_datagram_with_any_byte_changed_is_refused(fleet):
    with Datagrams(fleet) as d, fleet.unharmed(datagrams_refused=100):
        good = d.ping()
        for wrong in flipped(good):
            d.send(wrong)
        assert d.answers() == []
        assert d.answered(good), "a forged datagram has used up the counter of the real one"


def test_frames_cut_off_at_any_length_do_no_harm(fleet):
    with fleet.unharmed(connections_broken=200, datagrams_refused=100), Datagrams(fleet) as d:
        with fleet.client() as c:
            hello = len(c.frame(HELLO))
            ask = len(ask_frame(c))
        for length in range(1, hello):
            with fleet.client() as c:
                assert c.ends(c.frame(HELLO)[:length]) == b""
        for length in range(1, ask):
            with fleet.client() as c:
                c.hello()
                assert c.ends(ask_frame(c)[:length]) == b""
        ping = d.ping()
        for length in range(len(ping)):
            d.send(ping[:length])
        assert d.answers() == []


def test_a_value_that_is_cut_off_does_no_harm(fleet):
    with fleet.unharmed(connections_broken=1), fleet.client() as c:
        c.hello()
        push = c.frame(PUSH, {"key": "cut", "ttl_ms": 60000}, bytes(1000), request_id=3)
        assert c.ends(push[:-1]) == b""


OTHERS = {
    "another secret": ("tag", {"secret": "ab" * 32}),
    "another label": ("label", {"label": "another"}),
    "the other mode": ("mode", None),
}


@pytest.mark.parametrize("what", OTHERS)
def test_frames_of_another_fleet_are_refused(fleet, what):
    """The secret is right, but the label or the encryption differs."""
    counter, changes = OTHERS[what]
    outsider = fleet.identity(**(changes or {"mode": 1 - fleet.mode}))
    with fleet.unharmed(**{f"refused_{counter}": 3}), Datagrams(fleet, outsider) as d:
        with fleet.client(outsider) as c:
            assert c.ends(c.frame(HELLO)) == b""
        with fleet.client(outsider) as c:
            assert c.ends(c.frame(PUSH, {"key": "forged", "ttl_ms": 60000})) == b""
        assert d.ignored(d.ping())
        d.send(outsider.datagram(0, gossip(JOIN, d.host, d.port, bytes(12)) + bytes(800)))
        assert d.answers() == []


@pytest.mark.parametrize("off_s", [-31, -25, 29, 35])
def test_frames_more_than_30_seconds_off_are_refused(fleet, off_s):
    """So a recorded frame is useless after 30 s."""
    fine = abs(off_s) < 30
    wanted = {} if fine else {"refused_clock": 3}
    with fleet.unharmed(**wanted), Datagrams(fleet) as d:
        assert (d.answered if fine else d.ignored)(d.ping(off_ms=1000 * off_s))
        with fleet.client() as c:
            data = c.frame(HELLO, off_ms=1000 * off_s)
            if fine:
                c.send(data)
                assert c.receive().kind == WELCOME
            else:
                assert c.ends(data) == b""
        with fleet.client() as c:
            c.hello()
            data = ask_frame(c, off_ms=1000 * off_s)
            if fine:
                c.send(data)
                assert c.receive().kind == MISS
            else:
                assert c.ends(data) == b""


# -- replayed --------------------------------------------------------------------------------------


def test_a_frame_replayed_on_its_own_connection_is_refused(fleet):
    with fleet.unharmed(refused_replay=1), fleet.client() as c:
        c.hello()
        data = ask_frame(c)
        c.send(data)
        assert c.receive().kind == MISS
        assert c.ends(data) == b""


def test_a_frame_replayed_on_another_connection_is_refused(fleet):
    """The tag also covers random numbers that both ends have chosen for this connection."""
    with fleet.unharmed(refused_tag=2), fleet.client() as c:
        hello = c.frame(HELLO)
        c.send(hello)
        assert c.receive().kind == WELCOME
        data = ask_frame(c)
        c.send(data)
        assert c.receive().kind == MISS
        with fleet.client() as again:
            assert again.ends(hello) == b""
        with fleet.client() as again:
            again.hello()
            assert again.ends(data) == b""
        other = fleet.honest("stats")["refused_tag"]
        with Client(fleet.identity(), fleet.port_of(fleet.honest)) as again:
            assert again.ends(hello) == b""
        until(lambda: fleet.honest("stats")["refused_tag"] == other + 1)


def test_a_replayed_datagram_is_refused(fleet):
    with fleet.unharmed(refused_replay=2), Datagrams(fleet) as d:
        data = d.ping()
        assert d.answered(data)
        assert d.ignored(data)
        before = fleet.honest("stats")["refused_receiver"]
        assert d.ignored(data, fleet.port_of(fleet.honest))
        until(lambda: fleet.honest("stats")["refused_receiver"] == before + 1)
        # too far behind the newest counter to know whether this one was seen
        assert d.answered(d.ping(counter=5000))
        assert d.ignored(d.ping(counter=5000 - 1025))


def test_a_frame_sent_back_to_its_sender_is_refused(fleet):
    """This is tried with a WELCOME frame and with a datagram."""
    with fleet.unharmed(refused_tag=2, refused_sender=1), fleet.client() as c:
        c.send(HELLO)
        head = c.exactly(80)
        welcome = head + c.exactly(struct.unpack(">H", head[6:8])[0] - 80)
        assert c.ends(welcome) == b""
        with fleet.client() as again:
            assert again.ends(welcome) == b""
        with Datagrams(fleet) as d:
            d.send(d.ping())
            (answer,) = d.answers(least=1)
            assert d.ignored(answer)


def test_a_frame_replayed_after_a_restart_is_refused(tmp_path):
    """The new node has the same address and port, but another id, and it sends another challenge."""
    with Attacked(tmp_path) as fleet:
        with Datagrams(fleet) as d:
            ping = d.ping()
            assert d.answered(ping)
            with fleet.client() as c:
                hello = c.frame(HELLO)
                c.send(hello)
                assert c.receive().kind == WELCOME
            fleet.victim("close")
            fleet.workers.remove(fleet.victim)
            fleet.victim.end()
            fleet.victim = fleet.add()
            fleet.victim("start")
            until(lambda: fleet.victim("state") == "ready" and fleet.live(fleet.honest) == 2)
            assert fleet.port_of(fleet.victim) == fleet.port
            with fleet.unharmed(refused_tag=1, refused_receiver=1):
                assert d.ignored(ping)
                with fleet.client() as c:
                    assert c.ends(hello) == b""


def test_a_sender_with_used_up_counters_is_refused(fleet):
    """The counter of a frame can't start again at 0 in the same connection, or in the same session of
    datagrams."""
    last = 2**64 - 1
    with fleet.unharmed(refused_replay=4), Datagrams(fleet) as d:
        with fleet.client() as c:
            c.hello()
            assert c.ask(PEEK, {"key": "nobody-has-it"}, counter=last).kind == MISS
            assert c.ends(ask_frame(c, counter=0)) == b""
        with fleet.client() as c:
            c.hello()
            c.send(PEEK, {"key": "nobody-has-it"}, request_id=3, counter=last)
            assert c.receive().kind == MISS
            assert c.ends(ask_frame(c, counter=last)) == b""
        with fleet.client() as c:       # the value would need the counter 2^64
            c.hello()
            assert c.ends(c.frame(PUSH, {"key": "end"}, value_bytes=17, counter=last)) == b""
        assert d.answered(d.ping(counter=last))
        assert d.ignored(d.ping(counter=1))


def test_the_sender_cannot_change_within_a_connection(fleet):
    """The tag is right, but the id of the sender is another one."""
    with fleet.unharmed(refused_sender=2, refused_receiver=1):
        for wrong in {"sender": random_id()}, {"sender": fleet.node_id}, {"receiver": random_id()}:
            with fleet.client() as c:
                c.hello()
                assert c.ends(ask_frame(c, **wrong)) == b""


# -- lengths ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("length", [1, FRAME_MAX, FRAME_MAX + 1, 2**32 - 1])
def test_a_client_without_the_secret_cannot_announce_a_value(fleet, length):
    """The node takes no memory for it."""
    with fleet.unharmed(refused_bound=1), fleet.client() as c:
        assert c.ends(c.frame(HELLO, value_bytes=length) + b"x") == b""


@pytest.mark.parametrize("length", [FRAME_MAX, FRAME_MAX + 1, 2**32 - 1])
def test_a_member_cannot_announce_a_value_that_is_too_large(fleet, length):
    with fleet.unharmed(refused_bound=1), fleet.client() as c:
        c.hello()
        assert c.ends(ask_frame(c, value_bytes=length)) == b""


@pytest.mark.parametrize("length", [0, 79, 80, 80 + 15, HEAD_MAX + 1, 2**16 - 1])
def test_a_head_with_an_impossible_length_is_refused(fleet, length):
    with fleet.unharmed(refused_bound=2), Datagrams(fleet) as d:
        with fleet.client() as c:
            assert c.ends(c.frame(HELLO, head_bytes=length)) == b""
        assert d.ignored(d.ping(head_bytes=length))


def test_frames_of_the_maximum_size_are_accepted(fleet):
    """Header and value have exactly 8 MiB together. A larger value travels in pieces."""
    with fleet.unharmed(mib=40):
        if fleet.mode == HMAC:      # the cipher in Python is too slow for so many bytes
            with fleet.client() as c:
                c.hello()
                message = {"key": "biggest", "flags": 16, "ttl_ms": 1000}
                size = FRAME_MAX - 80 - len(fields_of(message)) - TAG[HMAC]
                c.send(PUSH, message, bytes(size), request_id=3)
                assert c.receive(10).request_id == 3
        for size, again in (FRAME_MAX - HEAD_MAX, "owner"), (FRAME_MAX, "owner"):
            key = fleet.key()
            assert fleet.victim("sized", key, size) == {"size": size, "tier": "load"}
            silent = fleet.honest("stats")["asks_silent"]
            assert fleet.honest("sized", key, size) == {"size": size, "tier": again}
            assert fleet.honest("stats")["asks_silent"] == silent, "the owner was called silent"
            assert fleet.victim("forget", key) and fleet.honest("forget", key)
        key = fleet.key()       # the owner loads a value that is too large for a frame
        silent = fleet.honest("stats")["asks_silent"]
        assert fleet.honest("lookup", "value", key, FRAME_MAX)["value"].startswith(key)
        assert fleet.honest("stats")["asks_silent"] == silent


def test_empty_and_overlong_keys_are_refused(fleet):
    with fleet.unharmed(refused_fields=1), fleet.client() as c:
        c.hello()
        assert c.ask(PEEK, {"key": ""}).kind == UNSUPPORTED
        assert c.ask(ASK, {"key": "", "budget_ms": 200}).kind == UNSUPPORTED
        assert c.ask(PEEK, {"key": "k" * KEY_MAX}).kind == MISS
        assert c.ends(c.frame(PEEK, {"key": "k" * (KEY_MAX + 1)})) == b""
    prefix = len(fleet.victim("raw_key", ""))
    fleet.victim("put", "k" * (KEY_MAX - prefix), "fits")
    fleet.victim("put", "k" * (KEY_MAX - prefix + 1), "hashed")


FIELDS = {
    "cut short": lambda: fields_of({"key": "k"})[:-1],
    "bytes behind them": lambda: fields_of({"key": "k"}) + b"x",
    "a chain of nine": lambda: fields_of({"key": "k", "chain": [1] * 9}),
    "an unknown type of value": lambda: fields_of({"key": "k", "value_type": 200}),
    "none at all": lambda: b"",
}


@pytest.mark.parametrize("what", FIELDS)
def test_malformed_fields_of_a_member_are_refused(fleet, what):
    with fleet.unharmed(refused_fields=1), fleet.client() as c:
        c.hello()
        assert c.ends(c.frame(PEEK, fields=FIELDS[what]())) == b""


LAST_KIND = 51          # of native/core/protocol/message.h


def test_every_kind_of_frame_leaves_the_node_healthy(fleet):
    """A member sends each kind with and without a value, and with and without a key. The answer to an unknown
    kind is "unsupported", and the connection stays open."""
    kinds = range(256) if fleet.mode == HMAC else range(0, 256, 7)     # the cipher in Python is slow
    with fleet.unharmed(mib=16, frames_in=2 * len(kinds)):
        for kind in kinds:
            for message in {}, {"key": "any", "channel": "c", "ttl_ms": 1000, "flags": 16}:
                with fleet.client() as c:
                    c.hello()
                    c.send(kind, message, request_id=5)
                    c.send(kind, message, b"\x01" + bytes(32) if fleet.mode == HMAC else b"v",
                           request_id=6)  # fmt: skip
                    if kind > LAST_KIND or kind == 0:
                        assert c.receive().kind == UNSUPPORTED
                        assert c.receive().kind == UNSUPPORTED
                    got = c.ask(PEEK, {"key": "nobody-has-it"}, request_id=99) if (
                        kind > LAST_KIND) else None  # fmt: skip
                    assert got is None or got.kind == MISS


def test_frames_for_unknown_requests_do_no_harm(fleet):
    with fleet.unharmed(), fleet.client() as c:
        c.hello()
        for kind in 14, 15, 16, CANCEL:
            c.send(kind, {"key": "x", "ttl_ms": 1000}, b"forged" if kind < 16 else b"",
                   request_id=12345)  # fmt: skip
        assert c.ask(PEEK, {"key": "x"}).kind == MISS


def test_a_malformed_request_for_the_member_table_does_no_harm(fleet):
    with fleet.unharmed(), fleet.client() as c:
        c.hello()
        for n, value in enumerate([b"", b"\x01", b"\x01" + bytes(512), b"\xff" * 5000]):
            if value[:1] == b"\xff" and fleet.mode == AEAD:
                value = value[:200]
            c.send(TABLE, {}, value, request_id=10 + n)
            assert c.receive().request_id == 10 + n


@pytest.mark.parametrize("invented", [2**62, 2**64 - 2])
def test_a_delete_with_an_invented_id_blocks_no_later_set(fleet, invented):
    fleet.wait_for_owners()
    keys = (f"gone-{invented}-{n}" for n in itertools.count())
    key = next(key for key in keys if fleet.victim("owner_of", key).endswith(f":{fleet.port}"))
    with fleet.client() as c:
        assert c.hello().ask(REPLICATE, timely(), deletion(c.me.label, fleet.victim("raw_key_of", key), invented)).kind == DONE
    fleet.honest("put", key, "back")
    assert [worker("get_many", "thread", [key]) for worker in fleet.workers] == [{key: 4}] * 2


def test_many_deletes_take_bounded_memory(fleet):
    count = 2000 if fleet.mode == HMAC else 200
    with fleet.unharmed(mib=16, deletes_applied=count), fleet.client() as c:
        c.hello()
        for n in range(count):
            c.send(REPLICATE, timely(), deletion(c.me.label, f"gone{n}", n + 1), request_id=n + 2)
            if n % 100 == 99:
                for _ in range(100):
                    c.receive()


# -- many frames at once ---------------------------------------------------------------------------


def heads(client, count):
    """Read `count` frames. Returns (kind, request id, length of the value) of each. Values are not decrypted,
    because the cipher in Python is slow."""
    client.sock.settimeout(10)
    for _ in range(count):
        fixed = client.exactly(80)
        kind, head_bytes, value_bytes = fixed[4], *struct.unpack(">HI", fixed[6:12])
        client.exactly(head_bytes - 80 + value_bytes)
        yield kind, struct.unpack(">Q", fixed[72:80])[0], value_bytes


def test_frames_read_together_are_answered_in_order(fleet):
    """They are of every kind, and the first one is HELLO."""
    fleet.wait_for_owners()
    small, large, gone = fleet.key(), fleet.key(), fleet.key()
    made = {small: 0, large: 3000, gone: 0}
    for key, size in made.items():
        fleet.victim("lookup", "value", key, size)
    names = {key: fleet.victim("key_of", key, size) for key, size in made.items()}
    lacked = fleet.key()
    before = [(ASK, small, VALUE), (ASK, large, VALUE), (PEEK, "nobody-has-it", MISS),
              (77, "", UNSUPPORTED), (ASK, gone, VALUE), (PEEK, large, VALUE)]  # fmt: skip
    after = [(ASK, small, VALUE), (PEEK, gone, MISS), (ASK, large, VALUE)]
    loads = [(ASK, lacked, PERMIT), (ASK, small, VALUE)]
    sent = [(HELLO, "", WELCOME), *before * 5, (REPLICATE, gone, DONE), *after * 10, *loads]
    with fleet.unharmed(frames_in=len(sent), deletes_applied=1), fleet.client() as c:
        c.sock.sendall(b"".join(
            c.frame(kind, timely(), deletion(c.me.label, names[key], 2), request_id=n) if kind == REPLICATE else
            c.frame(kind, {"key": names.get(key, key), "budget_ms": 200, "flags": 2}, request_id=n)
            for n, (kind, key, _) in enumerate(sent, 1)
        ))  # fmt: skip
        for n, (_, key, expected) in enumerate(sent, 1):
            answer = c.receive()
            assert (answer.request_id, answer.kind) == (n, expected), (n, key)
            if expected == VALUE:
                assert answer.value.startswith(key.encode())
                assert (len(answer.value) > 3000) == (key == large)


def test_a_question_may_join_another_one_that_was_read_with_it(fleet):
    """The node reads two questions for one key together with a cancel of the first. The second question had
    joined the first, and is told to ask again."""
    fleet.wait_for_owners()
    with fleet.unharmed(permits_granted=1), fleet.client() as c:
        c.hello()
        lacked = {"key": fleet.key(), "budget_ms": 500, "flags": 2}
        c.sock.sendall(b"".join(
            c.frame(kind, lacked, request_id=n) for kind, n in ((ASK, 2), (ASK, 3), (CANCEL, 2))
        ))  # fmt: skip
        got = [c.receive() for _ in range(3)]
        assert [(f.kind, f.request_id) for f in got] == [(PERMIT, 2), (ACCEPTED, 3), (LOST, 3)]


def test_a_node_stops_answering_while_its_answers_are_not_read(fleet):
    """The client asks for 40 MB at once and does not read. Only about 4 MiB of answers are prepared, and
    later questions wait. If the client then closes the connection, nothing is left behind."""
    key, size = fleet.key(), 2_500_000
    fleet.victim("sized", key, size)
    name = fleet.victim("raw_key", key)
    with fleet.unharmed(mib=48):
        for kinds, reads in ((ASK,), True), ((ASK, ASK, REPLICATE), True), ((ASK, ASK, PUSH), False):
            with fleet.client() as c:
                c.hello()
                before = fleet.victim("stats")["served_hits"]
                c.sock.sendall(b"".join(
                    c.frame(kind, timely(), deletion(c.me.label, "nobody-has-it", 2), request_id=n) if kind == REPLICATE else
                    c.frame(kind, {"key": name if kind == ASK else "nobody-has-it", "budget_ms": 200, "ttl_ms": 1},
                            bytes(100) if kind == PUSH else b"", request_id=n)
                    for n, kind in enumerate(itertools.islice(itertools.cycle(kinds), 16), 2)
                ))  # fmt: skip
                time.sleep(0.5)
                assert 0 < fleet.victim("stats")["served_hits"] - before < 10, "the node did not wait"
                if reads:
                    found = list(heads(c, 16))
                    assert [n for _, n, _ in found] == list(range(2, 18))
                    whole = size + (TAG[AEAD] if fleet.mode == AEAD else 0)
                    assert {(kind, length) for kind, _, length in found} == {
                        (VALUE, whole) if kind == ASK else (DONE, 0) for kind in kinds
                    }
    assert fleet.victim("forget", key)


@pytest.mark.parametrize("size", [100, 2_500_000], ids=["small", "large"])
@pytest.mark.parametrize("bad", ["head", "value"])
def test_frames_before_a_forged_one_are_answered_and_later_ones_are_not(fleet, bad, size):
    """The connection is closed. This also holds if the earlier frames had to wait."""
    key = fleet.key()
    fleet.victim("sized", key, size)
    name = fleet.victim("raw_key", key)
    counter = {"head": "refused_tag", "value": "refused_value"}[bad]
    for count in (1, 2, 7, 16, 17):
        with fleet.unharmed(mib=48, **{counter: 1, "frames_in": count}), fleet.client() as c:
            c.hello()
            frames_in = fleet.victim("stats")["frames_in"]
            good = [c.frame(ASK, {"key": name, "budget_ms": 200}, request_id=n) for n in range(count)]
            forged = (c.frame(ASK, {"key": name}, request_id=98) if bad == "head" else
                      c.frame(PUSH, {"key": "pushed", "ttl_ms": 1000}, b"value", request_id=98))  # fmt: skip
            behind = [c.frame(ASK, {"key": name}, request_id=99) for _ in range(8)]
            c.sock.sendall(b"".join(good) + forged[:-1] + bytes([forged[-1] ^ 1]) + b"".join(behind))
            answered = []
            with pytest.raises(EOFError):
                for kind, n, _ in heads(c, count + 8):
                    answered.append(n)
                    assert kind == VALUE
            assert answered == list(range(len(answered))) and len(answered) <= count
            others = 2              # frames that the honest node may have sent meanwhile
            assert count <= fleet.victim("stats")["frames_in"] - frames_in <= count + others
    assert fleet.victim("forget", key)


# -- replayed joins --------------------------------------------------------------------------------


def test_no_answer_to_a_datagram_is_larger_than_the_datagram(fleet):
    """The datagram may be a recorded one with a forged source address. A larger answer would help an attacker
    to flood that address."""
    port = fleet.free_port()
    with Rogue(fleet.identity(), port) as rogue:
        until(lambda: rogue.join(fleet.port) or fleet.live(fleet.victim) == 3)
        sizes = []
        with Datagrams(fleet, rogue.me) as d:
            for pad in (0, 100, 200, 400, 800, 1300):
                payload = gossip(JOIN, rogue.host, port, bytes(12), rogue.record())
                data = rogue.me.datagram(0, payload, pad_to=pad)
                d.send(data)
                answers = d.answers(0.2, least=pad == 1300)
                assert all(len(a) <= len(data) for a in answers), (len(data), answers)
                sizes += [len(a) for a in answers]
        assert sizes, "the join was not answered"
        rogue.leave(fleet.port, fleet.node_id)
    until(lambda: fleet.live(fleet.victim) == 2 and fleet.live(fleet.honest) == 2)


def test_only_joins_may_leave_their_receiver_open(fleet):
    with fleet.unharmed(gossip_refused=1), Datagrams(fleet) as d:
        assert d.ignored(d.ping(receiver=0))


def test_a_replayed_join_admits_nobody(fleet):
    """The node only sends one challenge to the address in the join."""
    with fleet.unharmed(refused_replay=1), Datagrams(fleet) as d:
        record = update(d.host, d.port, d.me.id, int(time.time() * 1000))
        data = d.me.datagram(0, gossip(JOIN, d.host, d.port, struct.pack(">IQ", 1, 0), record),
                             pad_to=1300)  # fmt: skip
        for port in fleet.port, fleet.port_of(fleet.honest):
            d.send(data, port)
            assert len(d.answers(least=1)) == 1
            d.send(data, port)
            assert d.answers() == []
        time.sleep(2.5)
        assert fleet.live(fleet.victim) == fleet.live(fleet.honest) == 2


# -- wrong answers ---------------------------------------------------------------------------------


@pytest.fixture
def rogue_owner(fleet):
    """A member that owns some channels and answers as it likes."""
    with Rogue(fleet.identity(), fleet.free_port()) as rogue:
        until(lambda: rogue.join(fleet.port) or (
            fleet.live(fleet.victim) == 3 and fleet.live(fleet.honest) == 3))  # fmt: skip
        yield rogue
        rogue.leave(fleet.port, fleet.node_id)
    until(lambda: fleet.live(fleet.victim) == 2 and fleet.live(fleet.honest) == 2)


def keys_of(fleet, rogue, what, count):
    prefix = f"{what[:8].replace(' ', '-')}-{rogue.port}"
    address = f"127.0.0.1:{rogue.port}"

    def is_trusted():
        """The rogue refutes no suspicion by itself, so one late ping would be its end."""
        if any(m["address"] == address and not m["suspect"] for m in fleet.honest("members")):
            return True
        rogue.version += 1
        for worker in fleet.workers:
            rogue.join(fleet.port_of(worker))
        time.sleep(0.5)     # its answers to pings and challenges must not queue behind those to more joins

    until(is_trusted, what="the rogue is no member")
    return fleet.honest("owned", address, prefix, count)


def test_swapped_answers_never_reach_the_wrong_question(fleet, rogue_owner):
    """The attacker changes the order of two answers on one connection, and nothing else."""
    held = {}

    def swap(link, frame):
        frames = held.setdefault(link, [])
        frames.append(frame)
        if len(frames) == 2:
            made = [link.frame(VALUE, {"ttl_ms": 60000}, b"for " + f.message["key"],
                               request_id=f.request_id) for f in frames]  # fmt: skip
            link.send(made[1])
            link.send(made[0])

    rogue_owner.answer = swap
    before = fleet.honest("stats")["refused_replay"]
    for attempt in range(10):       # until two questions use the same connection at the same time
        keys = keys_of(fleet, rogue_owner, f"swap{attempt}", 2)
        got = [a.result(20)["value"] for a in [
            fleet.honest.ask("alookup", "avalue", key) for key in keys]]  # fmt: skip
        for key, other, value in zip(keys, keys[::-1], got, strict=True):
            assert key in value and other not in value, "the question got the other answer"
        if fleet.honest("stats")["refused_replay"] > before:
            return
        time.sleep(3.5)             # a silent owner is left alone for 3 s
    raise AssertionError("no two answers were swapped")


def trickle(link, frame, id_offset=0):
    """Answer so slowly that it takes a hundred seconds, but never pause for long."""
    data = link.frame(VALUE, {"ttl_ms": 60000}, bytes(100_000), request_id=frame.request_id + id_offset)
    for at in range(0, len(data), 100):
        link.send(data[at : at + 100])
        time.sleep(0.1)


def chatter(link, frame):
    for _ in range(1000):
        link.send(MISS, request_id=frame.request_id + 1000)
        time.sleep(0.1)


@pytest.mark.parametrize("how,name,answer", [
    ("lookup", "value", chatter), ("alookup", "avalue", lambda link, frame: trickle(link, frame, 1000)),
], ids=["chatter", "trickle"])  # fmt: skip
def test_answers_that_nobody_waits_for_keep_no_caller_waiting(fleet, rogue_owner, how, name, answer):
    rogue_owner.answer = answer
    (key,) = keys_of(fleet, rogue_owner, how, 1)
    assert fleet.honest(how, name, key)["value"].startswith(f"{key} by ")


WRONG_ANSWERS = {
    "a value that trickles in": trickle,
    "another request's id": lambda link, f: link.send(
        VALUE, {"ttl_ms": 60000}, b"forged", request_id=f.request_id + 1000),
    "a tag that is not the value's": lambda link, f: link.send(
        [*flipped(link.frame(VALUE, {"ttl_ms": 60000}, b"forged", request_id=f.request_id))][-1]),
    "nothing but a closed connection": lambda link, f: link.sock.shutdown(2),
    "no frame": lambda link, f: link.send(b"HTTP/1.1 200 OK\r\n\r\n" + bytes(200)),
    "a kind that answers nothing": lambda link, f: link.send(HELLO, request_id=f.request_id),
    "a longer value than there may be": lambda link, f: link.send(
        link.frame(VALUE, {"ttl_ms": 60000}, request_id=f.request_id, value_bytes=2**32 - 1)),
    "silence": lambda link, f: None,
    "fields that do not parse": lambda link, f: link.send(
        VALUE, fields=b"\xff" * 40, request_id=f.request_id),
    "lost, again and again": lambda link, f: link.send(LOST, request_id=f.request_id),
    "busy": lambda link, f: link.send(BUSY, request_id=f.request_id),
    "bytes that are no value": lambda link, f: link.send(
        VALUE, {"ttl_ms": 60000, "value_type": 2}, b"{", request_id=f.request_id),
    "a pickle that was not asked for": lambda link, f: link.send(
        VALUE, {"ttl_ms": 60000, "value_type": 3}, b"cos\nsystem\n(S'false'\ntR.",
        request_id=f.request_id),
    "an error that is no error": lambda link, f: link.send(
        FAILED, {"value_type": 4}, b"[1, 2", request_id=f.request_id),
}  # fmt: skip
# The answer names a type that the value does not have. The caller gets an error, and never reads a pickle.
ERRORS = "bytes that are no value", "a pickle that was not asked for", "an error that is no error"


def test_callers_get_their_value_when_the_owner_answers_wrongly(fleet, rogue_owner):
    """They ask the backup, or load for themselves. Later questions do not suffer from earlier wrong
    answers."""
    for what, answer in WRONG_ANSWERS.items():
        rogue_owner.answer = answer
        for how, name, key in zip(("lookup", "alookup"), ("value", "avalue"),
                                  keys_of(fleet, rogue_owner, what, 2), strict=True):  # fmt: skip
            try:
                got = fleet.honest(how, name, key)
                assert got["value"].startswith(f"{key} by "), (what, got)
            except Failed as failed:
                assert what in ERRORS, (what, failed.said)
    fleet.serves()

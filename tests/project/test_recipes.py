"""The leader of docs/coordinate/owned-names.md and the recipes of docs/examples/coordination.py work in two workers."""

import contextlib
import socket
import sys

import pytest
from rig import DEADLINE_S, settled, until
from rig.manual import ROOT, examples

[LEADER] = examples(ROOT / "docs/coordinate/owned-names.md", "def lead")
RECIPES = LEADER + (ROOT / "docs/examples/coordination.py").read_text()
PROGRAM = f"""
import peer_worker, peerage
peer_worker.peers = peerage.get_peers()
{RECIPES}
tasks = []
epochs = []

async def work(epoch):
    epochs.append(epoch)
    await asyncio.Future()

async def begin(call):
    tasks.append(asyncio.create_task(eval(call)))

async def ask_all(texts):
    tasks.append(asyncio.gather(*map(ask, texts)))
    return await tasks[-1]

peer_worker.main(dict(begin=begin, ask_all=ask_all, eval=lambda code: eval(code)))
"""


@pytest.fixture
def workers(fleet):
    return fleet(2, command=[sys.executable, "-c", PROGRAM], PEER_ARBITER="host")


def test_one_worker_leads_and_the_other_follows_after_its_crash(workers):
    first, second = workers
    first("begin", "lead(work)")
    [epoch] = until(lambda: first("eval", "epochs"))
    second("begin", "lead(work)")
    settled(workers)
    assert second("eval", "epochs") == []
    first.process.kill()
    [next_epoch] = until(lambda: second("eval", "epochs"))
    assert next_epoch > epoch


def test_each_request_gets_its_own_reply_from_the_other_worker(workers):
    client, server = workers
    with pytest.raises(Exception, match="UnreachableError"):
        client("ask_all", ["too early"])
    server("begin", "serve()")
    until(lambda: client("eval", "services.keys('text')"))
    assert client("ask_all", list("abcdef")) == list("ABCDEF")


def talk(port, lines):
    """Return the first line that the door answers, or None if it does not listen yet."""
    with (
        contextlib.suppress(ConnectionRefusedError),
        socket.create_connection(("127.0.0.1", port), DEADLINE_S) as connection,
        connection.makefile("rb") as answers,
    ):
        connection.sendall(lines)
        return answers.readline()


def test_each_worker_s_door_leads_to_each_room_and_to_nothing_else(workers, ports):
    for port, worker in enumerate(workers, ports.base + 29):
        worker("begin", f"listen({port})")
        for room in b"red", b"green":
            assert until(lambda: talk(port, room + b"\nhello\n")) == room + b": hello\n"
    for line in b"blue\n", b"\n", b"\xff\n", b"x" * 300 + b"\n":
        assert talk(port, line) == b""
    assert "Traceback" not in worker.log.read_text()

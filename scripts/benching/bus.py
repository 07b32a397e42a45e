"""Rows about the bus and presence."""

from __future__ import annotations

import contextlib
import signal
import statistics
import time
from collections.abc import Callable, Iterator
from typing import Any

from rig.hosts import Hosts, why_not

from . import rivals
from .measure import Row, Size, private_dirty, row_of
from .nodes import Process, close_all, join, settings, start_fleet


@contextlib.contextmanager
def fleet(count: int, **environment: str) -> Iterator[list[Process]]:
    nodes = start_fleet(count, {**settings(), **environment}, "bus_node")
    try:
        yield nodes
    finally:
        close_all(nodes)


def all_at_once(nodes: list[Process], do: str, *arguments: Any) -> list[Any]:
    for node in nodes:
        node.begin(do, *arguments)
    return [node.answer() for node in nodes]


# -- messages ------------------------------------------------------------------------------------------


def one_way(size: Size, name: str, unix_sockets: str, goal: float, goal_p99: float | None) -> Iterator[Row]:
    """1 KB from one process to another."""
    with contextlib.ExitStack() as stack:
        server = rivals.Redis()
        stack.callback(server.close)
        url = f"redis://127.0.0.1:{server.port}"
        sender, hearer = stack.enter_context(fleet(2, PEER_UNIX_SOCKETS=unix_sockets))
        hearer("listen", url)
        sender("send", url, size.calls(200, 10), 1024)
        hearer("took")                      # the first ones open connections
        sender("send", url, size.calls(3000, 20), 1024)
        time.sleep(0.5)
        took = hearer("took")
    row = row_of(name, "us", took, "redis.asyncio", goal)
    yield row
    if goal_p99 is not None:
        ours, theirs = row.p99["ours"], row.p99["redis.asyncio"]
        yield Row(f"{name}_p99", "us", ours, {"redis.asyncio": theirs}, "redis.asyncio", goal_p99)


def bus_remote(size: Size) -> Iterator[Row]:
    return one_way(size, "bus_remote", "false", 0.5, 0.6)


def bus_host(size: Size) -> Iterator[Row]:
    return one_way(size, "bus_host", "true", 0.4, None)


def await_deliveries(nodes: list[Process], expected: int, seconds: float = 120) -> float:
    """Returns when the last one came."""
    until = time.monotonic() + seconds
    while True:
        counted = all_at_once(nodes, "counted")
        if sum(delivered for delivered, _, _ in counted) >= expected:
            return max(last_at for _, last_at, _ in counted)
        if time.monotonic() > until:
            raise RuntimeError(f"{counted} instead of {expected} deliveries")
        time.sleep(0.1)


def bus_deliveries(size: Size) -> Iterator[Row]:
    """Four workers with 1,000 subscribers each. One worker publishes."""
    import channels_redis  # noqa: F401     if it is missing, this row is left out

    consumers, messages, rounds = size.calls(1000, 10), size.calls(10, 2), size.calls(5, 2)
    subscribed = {
        "ours": lambda node, url: node("consume", "ours", url, consumers),
        "channels_redis": lambda node, url: node("consume", "channels_redis", url, consumers),
        "bus": lambda node, url: node("subscribe", ["all"] * consumers),
    }
    took: dict[str, list[float]] = {}
    with contextlib.ExitStack() as stack:
        server = rivals.Redis()
        stack.callback(server.close)
        fleets = {}
        for who, subscribe in subscribed.items():
            fleets[who] = stack.enter_context(fleet(4))
            for node in fleets[who]:
                subscribe(node, f"redis://127.0.0.1:{server.port}")
        each = 4 * consumers * messages
        for number in range(1, rounds + 2):
            for who, nodes in fleets.items():
                began = nodes[0]("publish", who, ["all"], messages)
                spent = await_deliveries(nodes, number * each) - began
                if number > 1:
                    took.setdefault(who, []).append(spent * 1e6 / each)
    yield row_of("bus_deliveries", "us", {"ours": took["bus"], "channels_redis": took["channels_redis"]},
                 "channels_redis", 0.5)  # fmt: skip
    yield row_of("bus_deliveries_channels", "us", {"ours": took["ours"], "channels_redis": took["channels_redis"]},
                 "channels_redis", 1)  # fmt: skip


def bus_group_sends(size: Size) -> Iterator[Row]:
    """One of three workers sends 1,000 messages to a group of Channels, one after the other. Each worker has a consumer.
    Then one of them stalls."""
    import channels_redis  # noqa: F401     if it is missing, this row is left out

    sends, rounds = size.calls(1000, 10), size.calls(5, 2)
    took: dict[str, list[float]] = {"ours": [], "channels_redis": [], "channels_redis core": []}
    with contextlib.ExitStack() as stack:
        server = rivals.Redis()
        stack.callback(server.close)
        nodes, sent = stack.enter_context(fleet(3)), 0
        for who in took:
            all_at_once(nodes, "consume", who, f"redis://127.0.0.1:{server.port}", 1)
        for _ in range(rounds):
            for who, spent in took.items():
                spent.append(1000 * nodes[0]("send_to_group", who, sends))
                sent += sends
                await_deliveries(nodes, 3 * sent)
        nodes[2].process.send_signal(signal.SIGSTOP)
        stack.callback(nodes[2].process.send_signal, signal.SIGCONT)
        stalled = [nodes[0]("send_to_group", "ours", 1) for _ in range(sends)]
    faster = min(took.keys() - {"ours"}, key=lambda who: statistics.median(took[who]))
    yield row_of("bus_group_sends", "ms", took, faster, 1)
    waits = [seconds for seconds in stalled if seconds > 0.05]
    yield Row("bus_group_sends_stalled", "s", sum(waits), {"allowed": 0.1}, "allowed", 1.1, note=f"waits: {len(waits)}")


def bus_rooms(size: Size) -> Iterator[Row]:
    """10,000 rooms, each with a subscriber at one of four workers. Does a worker receive messages of other rooms?"""
    rooms = size.calls(2500, 25)
    topics = [[f"room-{node}-{number}" for number in range(rooms)] for node in range(4)]
    with fleet(4) as nodes:
        for node, own in zip(nodes, topics, strict=True):
            node("subscribe", own)
        nodes[0]("publish", "bus", [topic for own in topics for topic in own], 1)
        await_deliveries(nodes, 4 * rooms)
        received = sum(node("stats")["messages_received"] for node in nodes[1:])
    yield Row("bus_rooms", "messages received for each of its own rooms", received / (3 * rooms), {"allowed": 1.0},
              "allowed", 1)  # fmt: skip


def bus_load(size: Size) -> Iterator[Row]:
    """Four workers publish 20,000 messages a second together, for a minute, and each of them gets all. Does their memory
    grow, and how fast do they answer from the cache meanwhile? A fleet without messages is measured by turns with
    them, because a processor is slower if its neighbour works."""
    each_second, seconds = size.calls(5000, 50), size.calls(60, 2)
    turns = size.calls(500, 5)
    with fleet(4) as nodes, fleet(4) as calm:
        def memory() -> float:
            return sum(private_dirty(node.pid) for node in nodes) / 1e6

        all_at_once(nodes, "subscribe", ["all"])
        askers = {"ours": nodes, "without messages": calm}
        keys = {who: owner("fill", size.calls(1000, 10)) for who, (_, owner, *_) in askers.items()}
        all_at_once(nodes, "flow", "all", each_second, seconds)
        time.sleep(seconds / 6)
        at_first = memory()
        took: dict[str, dict[str, list[float]]] = {where: {who: [] for who in askers} for where in ("local", "owner")}
        for turn in range(turns):
            for who, (asker, *_) in askers.items():
                for where, us in asker("hits", keys[who][turn::turns]).items():
                    took[where][who].append(us)
        time.sleep(seconds * 2 / 3)
        at_last = memory()
        await_deliveries(nodes, 4 * 4 * each_second * seconds)
        if lost := sum(node("counted")[2] for node in nodes):
            raise RuntimeError(f"subscribers lost messages {lost} times")
    yield Row("bus_load_memory", "MB", at_last, {"after 10 s": at_first}, "after 10 s", 1.1)
    # An answer of another worker waits for the messages that its event loop has begun to deliver.
    for where, name, goal in ("local", "bus_load_hit", 1.1), ("owner", "bus_load_owner_hit", 1.5):
        # Means of medians: a processor has two speeds here, and the median of all would be one or the other.
        means = {who: statistics.fmean(us) for who, us in took[where].items()}
        yield Row(name, "us", means.pop("ours"), means, "without messages", goal)


def bus_restart(size: Size) -> Iterator[Row]:
    """The share of subscriptions that are told of a loss when one node leaves in order and another one starts, while
    all nodes publish."""
    topics = [f"room-{number}" for number in range(size.calls(1000, 20))]
    environment = settings()
    nodes = start_fleet(4, environment, "bus_node")
    try:
        all_at_once(nodes, "subscribe", topics)
        for _ in range(5):
            all_at_once(nodes, "publish", "bus", topics[:100], 1)
        nodes.pop().close()
        nodes.append(Process(environment, "bus_node"))
        nodes[-1]("start")
        for _ in range(5):
            all_at_once(nodes, "publish", "bus", topics[:100], 1)
        time.sleep(3)
        lost = sum(node("counted")[2] for node in nodes[:3])
    finally:
        close_all(nodes)
    share = 100 * lost / (3 * len(topics))
    yield Row("bus_restart", "% of subscriptions", share, {"allowed": 1.0}, "allowed", 1)


# -- presence ------------------------------------------------------------------------------------------


def presence(size: Size) -> Iterator[Row]:
    """How long it takes until all other nodes know that somebody has come or gone."""
    count, times = size.calls(16, 3), size.calls(20, 2)
    took: dict[str, list[float]] = {"join": [], "goodbye": []}
    with fleet(count) as nodes:
        for number in range(times):
            mover = nodes.pop(number % count)
            for what, do in {"join": ("enter", ["room"], ["Anna"]), "goodbye": ("leave",)}.items():
                for node in nodes:
                    node.begin("see", ["room"], int(what == "join"), 10)
                time.sleep(0.1)
                began = mover(*do)
                took[what] += [node.answer() - began for node in nodes]
            nodes.insert(number % count, mover)
        for what, spent in took.items():
            yield limited(f"presence_{what}", spent, 0.1)
        yield limited("presence_killed", time_end(nodes, lambda victim: victim.process.kill()), 0.5)


def presence_vanished(size: Size) -> Iterator[Row]:
    """The same for a node whose host vanishes: nothing answers there, and nothing refuses."""
    if reason := why_not():
        raise rivals.Missing(reason)
    with contextlib.ExitStack() as stack:
        hosts = Hosts(2)
        stack.callback(hosts.close)
        environment = settings() | {"PEERS": f"{hosts.address(0)},{hosts.address(1)}"}
        del environment["PEER_LISTEN"], environment["PEER_ADVERTISE_ADDR"]
        nodes = join([Process(environment, "bus_node", hosts.command(number))
                      for number in [*[0] * size.calls(15, 2), 1]])  # fmt: skip
        stack.callback(close_all, nodes)
        yield limited("presence_vanished", time_end(nodes, lambda victim: hosts.cut(1)), 13)


def time_end(nodes: list[Process], end: Callable[[Process], Any]) -> list[float]:
    """How long it takes until all others know that nobody is at the last node any more."""
    victim = nodes.pop()
    try:
        victim("enter", ["room"], ["Anna"])
        all_at_once(nodes, "see", ["room"], 1, 10)
        for node in nodes:
            node.begin("see", ["room"], 0, 30)
        time.sleep(0.1)
        began = time.monotonic()
        end(victim)
        return [node.answer() - began for node in nodes]
    finally:
        victim.process.kill()
        victim.close()


def limited(name: str, spent: list[float], allowed: float) -> Row:
    """Nearly all must be as fast as this."""
    p99 = sorted(spent)[len(spent) * 99 // 100]
    return Row(name, "s", p99, {"allowed": allowed}, "allowed", 1, note=f"median {statistics.median(spent):.3f} s")


def presence_records(size: Size) -> Iterator[Row]:
    """How long a new node takes to know all who are there: 100 in each of 1,000 rooms, with 100 bytes about each."""
    rooms = [f"room-{number}" for number in range(size.calls(1000, 10))]
    environment = settings()
    nodes = start_fleet(4, environment, "bus_node")
    try:
        for number, node in enumerate(nodes):
            node("enter", rooms, [f"{number}-{person}" for person in range(25)], "x" * 80)
        nodes.append(Process(environment, "bus_node"))
        nodes[-1]("start")
        began = time.monotonic()
        spent = nodes[-1]("see", rooms, 100, 60) - began
    finally:
        close_all(nodes)
    yield limited("presence_records", [spent], 2)

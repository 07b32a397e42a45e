"""A closed circuit breaker sends no message, and still opens at the fleet's tenth failure."""

import contextlib

import pytest
from rig import hosts, joined, started, until
from rig.releases import LAST, PRESENT, python
from rig.throttle_fleet import decider_first

pytest.importorskip("httpx")

CODE = "import guarded_worker; guarded_worker.main()"


def whole(workers):
    """Wait until all workers own keys, and one of them decides for the throttle. Return them with that one first."""
    for one in joined(workers):
        assert one("post", 200) == [200]
    return decider_first(workers)


def messages_of_a_round(workers):
    def total():
        return sum(one("stats")["throttles_calls"] for one in workers)

    before = total()
    for one in workers:
        assert one("post", 200, 10) == [200] * 10
    return total() - before


def fail(workers, times):
    for turn in range(times):
        assert workers[turn % len(workers)]("post", 500) == [500]


def assert_open(workers):
    until(lambda: all(one("stats")["throttles_breakers_open"] == 1 for one in workers))
    assert [one("post", 200) for one in workers] == [[503]] * len(workers)


@pytest.fixture(params=["one host", "two hosts"])
def workers(request, worker, stack):
    command = python(PRESENT, CODE)
    if request.param == "one host":
        return whole(started([worker(command) for _ in range(3)]))
    if reason := hosts.why_not():
        pytest.skip(reason)
    net = stack.enter_context(contextlib.closing(hosts.Hosts(2)))

    def start(host):
        address = net.address(host)
        return worker(net.command(host, *command), PEERS=net.peers, PEER_LISTEN=address, PEER_ADVERTISE_ADDR=address)

    return whole(started([start(host) for host in (0, 1, 1)]))


def test_a_healthy_upstream_costs_no_message_and_the_tenth_failure_opens_the_breaker(workers):
    for succeeding in workers:
        until(lambda: messages_of_a_round(workers) == 0)
        fail(workers, 9)
        assert succeeding("post", 200) == [200]
    fail(workers, 10)
    assert_open(workers)


@pytest.mark.slow
@pytest.mark.timeout(600)  # the first run builds the release
def test_each_request_asks_beside_the_last_release(worker):
    workers = whole(started([worker(python(release, CODE)) for release in (LAST, PRESENT, PRESENT)]))
    for reporter in workers[1:]:
        assert messages_of_a_round([reporter]) >= 20
        fail(workers, 9)
        assert reporter("post", 200) == [200]
    fail(workers, 10)
    assert_open(workers)

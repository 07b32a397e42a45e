"""A database that is away for a while ends no web worker. PEERAGE_TEST_AWAY sets the seconds."""

import os
import time

from web_workers import Site
from workers import until

AWAY_S = float(os.environ.get("PEERAGE_TEST_AWAY", "5"))


def test_a_database_that_fails_over_ends_no_web_worker(spawn, ports, peer_env, make_server):
    server = make_server("postgresql")
    site = Site(spawn, ports, peer_env(PEER_ARBITER=server.url, PEER_LEASE_TTL="3"), "leader_app:wsgi")

    def workers():
        """By process: does it lead, and how often has it run the schedule?"""
        answers = [site.get("/") for _ in range(30)]
        assert {status for status, _ in answers} == {200}
        return {pid: (leads == "True", int(runs)) for pid, leads, runs in (body.split() for _, body in answers)}

    def leaders():
        return [pid for pid, (leads, _) in workers().items() if leads]

    def runs():
        return sum(runs for _, runs in workers().values())

    until(lambda: len(workers()) == 4 and len(leaders()) == 1 and runs() > 0, what="nobody leads")
    before = until(lambda: len(found := workers()) == 4 and found, what="a worker does not answer")
    server.control("stop", "-m", "immediate")
    until(lambda: not leaders(), what="work went on without the database")
    back_at = time.monotonic() + AWAY_S
    while time.monotonic() < back_at:
        assert workers().keys() <= before.keys()
        time.sleep(0.3)
    had_run = runs()
    server.start()
    until(lambda: len(leaders()) == 1 and runs() > had_run + 1, what="nobody leads after the database is back")
    until(lambda: workers().keys() == before.keys(), what="the workers are not the same")

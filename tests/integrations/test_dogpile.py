"""The backend for dogpile.cache. scripts/suites.sh runs the tests that dogpile has for every backend."""

import subprocess
import sys

import pytest
from dogpile.cache import make_region

from peerage import testing

# A worker that waits for the two others, and then asks for a value that takes half a second.
WORKER = """
import os, sys, time
import peerage
from dogpile.cache import make_region

def make():
    time.sleep(0.5)
    return os.getpid()

region = make_region().configure("peerage", expiration_time=60)
peers = peerage.get_peers()
peers.start()
while sum(member.owns for member in peers.members()) < 3:
    time.sleep(0.01)
print(region.get_or_create("key", make), flush=True)
sys.stdin.read()
"""


def test_one_of_three_workers_makes_a_value(peer_env, spawn):
    workers = [spawn([sys.executable, "-c", WORKER], env=peer_env(PEER_TIMEOUT=5), stdin=subprocess.PIPE,
                     stdout=subprocess.PIPE, stderr=None) for _ in range(3)]
    made_by = {int(worker.stdout.readline()) for worker in workers}
    assert len(made_by) == 1
    assert made_by < {worker.pid for worker in workers}


@pytest.mark.moves_clock
def test_an_old_value_is_there_until_its_ttl():
    testing.clean()
    region = make_region().configure("peerage", expiration_time=60, arguments={"name": "pages", "ttl": "1h"})
    region.set("home", "hello")
    assert make_region().configure("peerage", arguments={"name": "others"}).get("home", None) != "hello"
    testing.advance("59m")
    assert region.get("home", ignore_expiration=True) == "hello"
    testing.advance("2m")
    assert not region.get("home", ignore_expiration=True)


@pytest.mark.moves_clock
def test_a_worker_that_died_while_it_made_a_value_holds_up_nobody_for_long():
    testing.clean()
    region = make_region().configure("peerage", arguments={"lock_timeout": "5s"})
    assert region.backend.get_mutex("key").acquire()
    assert not region.backend.get_mutex("key").acquire(False)
    testing.advance("6s")
    assert region.get_or_create("key", lambda: "made") == "made"


def test_a_value_that_is_too_big_fails_nobody():
    testing.clean()
    region = make_region().configure("peerage")
    region.set("page", "old")
    assert len(region.get_or_create("large", lambda: "x" * (33 << 20))) == 33 << 20
    region.set_multi({"page": "x" * (33 << 20), "other": "new"})
    assert region.get_multi(["page", "other"], ignore_expiration=True)[1] == "new"
    assert not region.get("page")

"""Each application of docs/examples starts by its one command, and its two workers share their results."""

import contextlib
import os
import signal
import sqlite3
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from rig import fetch, try_fetch, until
from rig.manual import ROOT


@pytest.fixture
def port(ports):
    return ports.base + 30


@pytest.fixture
def start(spawn, peer_env, port, tmp_path):
    """start(example, **changes to the environment) -> the Process of its start.sh, once both workers have met."""

    def run(example, **changes):
        env = peer_env(PORT=port, UPSTREAM_PORT=port - 1, WORKERS=2, ENABLE_PEERS=None, **changes)
        env["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        process = spawn([ROOT / "docs/examples" / example / "start.sh"], env=env, cwd=tmp_path)

        def is_up():
            assert process.poll() is None, process.log.read_text()
            return try_fetch(port)

        def have_met():
            status = spawn([sys.executable, "-m", "peerage", "status"], env=peer_env())
            status.wait()
            return "2 members, all see the same members" in status.log.read_text()

        until(is_up)
        until(have_met)
        return process

    return run


def answers_of_both(port, path, headers=None):
    """Request a page until both workers have answered, and return the different texts."""
    answers = []

    def have_both_answered():
        with ThreadPoolExecutor(8) as threads:
            answers.extend(threads.map(lambda _: fetch(port, path, headers), range(8)))
        assert {answer.status for answer in answers} == {200}
        return len({answer.headers["Worker"] for answer in answers}) == 2

    until(have_both_answered)
    return {answer.text for answer in answers}


def write_unseen(database, statement):
    """Write where peerage can't see it, so that a second run of a function would give another result."""
    with contextlib.closing(sqlite3.connect(database, isolation_level=None)) as connection:
        assert connection.execute(statement).rowcount == 1


def test_the_reader_fetches_each_feed_once_and_ends_with_its_upstream(start, port):
    reader = start("reader", TTL=3600)
    for number, feed in enumerate(["news", "sport"], 1):
        [text] = answers_of_both(port, f"/feeds/{feed}")
        assert f"This is fetch {number}<" in text
    assert reader.log.read_text().count("GET /?feed=") == 2
    os.kill(reader.pid, signal.SIGTERM)
    reader.wait()
    assert try_fetch(port) is None
    assert try_fetch(port - 1) is None


def test_the_reader_refreshes_a_visited_feed_without_further_visits(start, port):
    reader = start("reader", TTL=3)

    def count_fetches():
        return reader.log.read_text().count("GET /?feed=news")

    left_s = 3600 - time.time() % 3600
    if left_s < 30:  # the counter would forget the visit at the full hour
        time.sleep(left_s)
    before = fetch(port, "/feeds/news").text
    fetched = count_fetches()
    until(lambda: count_fetches() >= fetched + 2)
    assert before not in answers_of_both(port, "/feeds/news")
    assert "could not refresh" not in reader.log.read_text()


def test_the_readers_upstream_has_the_feeds_that_the_guide_names(start, port):
    reader = start("reader", TTL=2)
    until(lambda: fetch(port, "/feeds/archive") and reader.logged('feed=archive HTTP/1.1" 304'))
    statuses = {"missing": 404, "broken": 502, "busy": 503, "news": 503, "archive": 200}
    assert {feed: fetch(port, f"/feeds/{feed}").status for feed in statuses} == statuses


def test_the_django_site_shares_its_ratings_until_a_review(start, port, tmp_path):
    start("django_site")
    assert fetch(port, "/article/7").text.startswith("Article 7, made by")
    fetch(port, "/review/bread/5", body=b"")
    assert fetch(port, "/ratings").text == '{"bread": 5.0}'
    write_unseen(tmp_path / "shop.sqlite3", "UPDATE shop_review SET stars = 1")
    assert answers_of_both(port, "/ratings") == {'{"bread": 5.0}'}
    fetch(port, "/review/bread/3", body=b"")
    assert answers_of_both(port, "/ratings") == {'{"bread": 2.0}'}


def test_the_notes_are_shared_until_a_new_one(start, port, tmp_path):
    start("fastapi_notes")
    login = {"Cookie": fetch(port, "/signup?name=Ann", body=b"").headers["Set-Cookie"].partition(";")[0]}
    fetch(port, "/notes?text=bread", login, b"")
    assert fetch(port, "/notes", login).text == '[{"id":1,"text":"bread"}]'
    write_unseen(tmp_path / "notes.sqlite3", "UPDATE note SET text = 'toast'")
    assert answers_of_both(port, "/notes", login) == {'[{"id":1,"text":"bread"}]'}
    fetch(port, "/notes?text=milk", login, b"")
    assert answers_of_both(port, "/notes", login) == {'[{"id":1,"text":"toast"},{"id":2,"text":"milk"}]'}

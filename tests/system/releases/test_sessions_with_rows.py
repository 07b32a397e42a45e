"""A fleet has a rolling upgrade from the last release, and a rollback, while its sessions hold cached rows."""

import contextlib
import sqlite3

import pytest
from rig import joined, started
from rig.releases import LAST, PRESENT, python

pytestmark = pytest.mark.timeout(600)  # the first run builds the release

TABLES = """
create table book (id integer primary key, price integer); insert into book values (1, 0);
create table pen (id integer primary key, price integer); insert into pen values (1, 0);
"""


def test_a_roll_forth_and_back_loses_no_session_and_serves_no_outdated_row(worker, tmp_path):
    with contextlib.closing(sqlite3.connect(tmp_path / "db")) as database:
        database.executescript(TABLES)

    def start(*releases):
        program = "import sessions_shop; sessions_shop.main()"
        return started([worker(python(release, program), DATABASE=tmp_path / "db") for release in releases])

    def check(fleet):
        """Each worker starts a session, and its neighbour writes the session's rows. Then all visit all sessions."""
        nonlocal price
        for first, second in fleet, fleet[::-1]:
            assert [one("prices") for one in fleet] == [[price] * 3] * 2
            key, ended = first("log_in"), first("log_in")
            expected.update({key: [price] * 3, ended: []})
            assert second("visit", ended) == [price] * 3
            second("log_out", ended)
            second("raise_prices", key)
            price += 1
        for one in fleet:
            assert one("prices") == [price] * 3
            assert {key: one("visit", key) for key in expected} == expected

    price, expected = 0, {}
    fleet = joined(start(LAST, LAST))
    check(fleet)
    for release in PRESENT, PRESENT, LAST, LAST:
        leaving, *fleet = joined(fleet + start(release))
        leaving("close")
        check(joined(fleet))

"""What was said and who is there, in a file of SQLite that all workers of this machine share."""
from __future__ import annotations

import os
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

FILE = os.environ.get("CHAT_HISTORY", "chat.sqlite")
LAST = 100      # a visitor who comes back gets so many messages


@contextmanager
def _database() -> Iterator[sqlite3.Connection]:
    with closing(sqlite3.connect(FILE, timeout=10)) as database, database:
        database.row_factory = sqlite3.Row
        database.execute(
            "create table if not exists said "
            "(id integer primary key, token text unique, room text, name text, text text, at real)")
        database.execute("create table if not exists people (room text, name text, primary key (room, name))")
        yield database


def save(token: str, room: str, name: str, text: str) -> dict[str, Any]:
    """The page made the token. It sends a message again if it does not know whether the first one arrived."""
    with _database() as database:
        database.execute("insert or ignore into said (token, room, name, text, at) values (?, ?, ?, ?, ?)",
                         [token, room, name, text, time.time()])
        return dict(database.execute(
            "select id, token, name, text, at from said where token = ?", [token]).fetchone())


def last(room: str) -> list[dict[str, Any]]:
    """The newest messages, in their order."""
    with _database() as database:
        found = database.execute(
            "select id, token, name, text, at from said where room = ? order by id desc limit ?", [room, LAST]).fetchall()
        return [dict(message) for message in reversed(found)]


def note(room: str, name: str, is_here: bool) -> None:
    with _database() as database:
        database.execute("insert or ignore into people values (?, ?)" if is_here else
                         "delete from people where room = ? and name = ?", [room, name])


def people(room: str) -> list[str]:
    """Those whose departure has not been announced."""
    with _database() as database:
        return [name for name, in database.execute("select name from people where room = ?", [room])]


def rooms_with_people() -> list[str]:
    with _database() as database:
        return [room for room, in database.execute("select distinct room from people")]

"""Has the tables and the requests of the shop, which shop_django.py and shop_sqlalchemy.py both implement."""

from __future__ import annotations

import contextlib
import json
import random
import sys
import zlib
from collections.abc import Callable, Mapping
from typing import Any

CATEGORIES, PRODUCTS, LABELS, SHARE_OF_WRITES = 20, 400, 30, 0.05
# The name of each request's function, with its weight.
READS = {"user": 35, "cart": 25, "orders": 10, "wishes": 5, "catalogue": 25}
WRITES = {"log_in": 25, "add_to_cart": 35, "change_counts": 15, "check_out": 15, "wish": 5, "change_price": 5}

_TABLES = {
    "country": "name text",
    "category": "name text, slug text UNIQUE",
    "label": "name text",
    "customer": "country_id int REFERENCES country, logins int, slug text UNIQUE",
    "product": "category_id int REFERENCES category, price int",
    "product_labels": "product_id int REFERENCES product, label_id int REFERENCES label",
    "customer_wishes": "customer_id int REFERENCES customer, product_id int REFERENCES product",
    "line": "customer_id int REFERENCES customer, product_id int REFERENCES product, amount int",
    "purchase": "customer_id int REFERENCES customer",
    "item": "purchase_id int REFERENCES purchase, price int",
}


def schema(users: int) -> str:
    """Return the SQL that replaces all tables by those of the shop, with an index on each foreign key."""
    rows = {
        "country": (10, "n"),
        "category": (CATEGORIES, "n, 'slug-' || n"),
        "label": (LABELS, "n"),
        "customer": (users, "n % 10 + 1, 0, 'slug-' || n"),
        "product": (PRODUCTS, f"n % {CATEGORIES} + 1, n"),
        "product_labels": (2 * PRODUCTS, f"n % {PRODUCTS} + 1, n % {LABELS} + 1"),
        "customer_wishes": (3 * users, f"n % {users} + 1, n % {PRODUCTS - 1} + 1"),
        "line": (2 * users, f"n % {users} + 1, n % {PRODUCTS} + 1, 1"),
        "purchase": (5 * users, f"n % {users} + 1"),
        "item": (15 * users, f"n % {5 * users} + 1, n"),
    }
    statements = ["DROP SCHEMA public CASCADE", "CREATE SCHEMA public"]
    for table, columns in _TABLES.items():
        names, (count, values) = [column.split()[0] for column in columns.split(",")], rows[table]
        statements += [
            f"CREATE TABLE {table} (id serial PRIMARY KEY, {columns})",
            f"INSERT INTO {table} ({', '.join(names)}) SELECT {values} FROM generate_series(1, {count}) n",
            *(f"CREATE INDEX ON {table} ({name})" for name in names if name.endswith("_id")),
            f"ANALYZE {table}",
        ]
    return "; ".join(statements)


def draw_request(draw: random.Random) -> str:
    kinds = WRITES if draw.random() < SHARE_OF_WRITES else READS
    return draw.choices(list(kinds), list(kinds.values()))[0]


def argument_of(name: str, user: int) -> object:
    """Return what a user's request passes to a function that reads. Public pages are found by their slugs."""
    if name == "catalogue":
        return f"slug-{user % CATEGORIES + 1}"
    if name == "wishes":
        return f"slug-{user}"
    return user


class Shop:
    """Sends requests to the functions of a module. The module appends each of its statements to `statements`.

    `request` takes a user, and returns the context manager around a read."""

    def __init__(self, module: Mapping[str, Any], request: Callable[[int], Any] = contextlib.nullcontext) -> None:
        self._module, self._statements = module, module["statements"]
        self._request = request

    def _read(self, name: str, user: int) -> object:
        with self._request(user):
            self._statements.clear()
            return self._module[name](argument_of(name, user))

    def fill(self, users: int) -> None:
        for user in range(1, users + 1):
            for name in READS:
                self._read(name, user)

    def serve(self, requests: int, users: int) -> dict[str, object]:
        """Serve random requests. A function that sends no statement counts as a hit."""
        draw, answers, hits = random.Random(0), [], 0
        for _ in range(requests):
            user = draw.randint(1, users)
            name = draw_request(draw)
            if name in WRITES:
                self._module[name](user, draw.randint(1, PRODUCTS))
            else:
                answers.append(zlib.crc32(repr(self._read(name, user)).encode()))
                hits += not self._statements
        return {"hits": hits, "answers": answers}


def answer_commands(*functions: Callable[..., object]) -> None:
    """Call these functions as the lines of standard input ask, and print what they return."""
    commands = {each.__name__: each for each in functions}
    for line in sys.stdin:
        do, *arguments = json.loads(line)
        print(json.dumps(commands[do](*arguments)), flush=True)

"""Runs random writes of rows twice, with and without a cache, and compares the answers and tables after each request.

    python tests/keys/rows/random_writes.py KIND URL FIRST_SEED SEEDS

KIND is one of KINDS, and URL is SQLAlchemy's, without a driver. It works with SQLAlchemy 1.4 too.

A request takes a row from a cached function, edits it, and tries once more after a conflict. Between the requests,
another writer changes the rows, and invalidates nothing. These rules must hold:

1. No write is lost, and no retry fails.
2. A row whose tables are all tracked has no conflict, and shows what the database has.
3. A write that builds on nothing has no conflict either, unless it writes other columns or relations back.

With SQLAlchemy, further requests edit the row of a hit between calls of add, flush, commit and close, in any order:

4. The tables end as without a cache, or the edit itself raises. It may do so only if the call has no session.
"""

import sys

if sys.argv[1:2] and sys.argv[1].endswith("gevent"):
    import gevent.monkey

    gevent.monkey.patch_all()

import asyncio
import collections
import contextlib
import inspect
import random

import peerage
import peerage.testing

KINDS = "plain", "async", "gevent", "sqlmodel", "django", "django-async", "django-gevent"
KEYS, REQUESTS = (1, 2), 25
SOURCES = "function", "outer", "list", "loader"
STEPS = "name", "name", "append", "add", "flush", "commit", "commit", "close"


def add_key(row, number):
    row.extras = {**row.extras, f"k{number % 3}": row.extras.get(f"k{number % 3}", 0) + 1}


# These edits are the same in both libraries. Each gets a row and a number.
BUILDING = {
    "count": lambda row, number: setattr(row, "stock", row.stock + number),
    "price": lambda row, number: setattr(row, "price", row.price + number),
    "toggle": lambda row, _: setattr(row, "is_new", not row.is_new),
    "json": add_key,
    "set stock": lambda row, number: setattr(row, "stock", number % 2),
}
BLIND = {"name": lambda row, number: setattr(row, "name", "ab"[number % 2])}


async def awaited(result):
    return await result if inspect.isawaitable(result) else result


class Finder:
    """Gets rows from `load(pk, db)` through each kind of cached function, or without a cache."""

    def __init__(self, cache, load, is_async, *, joins, tracks):
        self.cache, self.load, self.joins, self.tracks = cache, load, joins, tracks
        self.is_async, self.calls, self.runs = is_async, 0, 0
        if cache is None:
            return
        options = {"ignore": ["db"], "tables": tracks} | ({"session": "db"} if joins else {})

        def function(pk, db):
            return self.run(pk, db)

        def outer(pk, db):
            return [self.function(pk, db)]

        def many(pks, db):
            return {pk: self.run(pk, db) for pk in pks}

        async def afunction(pk, db):
            return await self.run(pk, db)

        async def aouter(pk, db):
            return [await self.function(pk, db)]

        async def amany(pks, db):
            return {pk: await self.run(pk, db) for pk in pks}

        self.function = cache.cached(name=f"function {joins}", **options)(afunction if is_async else function)
        self.many = cache.cached_many(name=f"list {joins}", **options)(amany if is_async else many)
        options |= {} if tracks else {"dependent": False}  # so only the row can name this result
        self.outer = cache.cached(name=f"outer {joins}", **options)(aouter if is_async else outer)

    def run(self, pk, db):
        self.runs += 1
        return self.load(pk, db)

    async def find(self, source, pk, db):
        self.calls += 1
        if self.cache is None:
            return await awaited(self.run(pk, db))
        if source == "function":
            return await awaited(self.function(pk, db))
        if source == "outer":
            return (await awaited(self.outer(pk, db)))[0]
        if source == "list":
            return (await awaited(self.many([pk], db)))[pk]
        get = self.cache.aget_or_load if self.is_async else self.cache.get_or_load
        options = {"tables": self.tracks} | ({"session": db} if self.joins else {})
        return await awaited(get(f"{pk} {self.joins}", lambda: self.run(pk, db), **options))


async def run_program(shop, seed, peers, counts):
    """Return the answer to each request of a seed, and the tables after that request."""
    draw = random.Random(seed)
    tracks = draw.random() < 0.3 and shop.can_track
    cache = peers and peers.cache(f"writes-{seed}", ttl="1h", pickle=True)
    finders = [Finder(cache, shop.load, shop.is_async, joins=joins, tracks=tracks) for joins in shop.joins]
    sources = draw.sample(SOURCES, 2)
    await shop.fill()
    story = []
    for number in range(1, REQUESTS + 1):
        pk, source, finder = draw.choice(KEYS), draw.choice(sources), draw.choice(finders)
        shown = await shop.show(finder, source, pk)
        for choice in draw.sample(range(5), draw.choice((0, 1, 4))):
            await shop.write_elsewhere(pk, number, choice)
        edits = draw.sample(sorted(shop.edits), draw.choice((1, 1, 2)))
        request = shop.draw_request(draw, finder.joins)
        try:
            await shop.write(finder, source, pk, edits, number, request)
        except shop.conflict as error:
            assert not tracks, f"seed {seed}: {edits} of a tracked row has raised {error}"
            assert not shop.is_blind(edits, request), f"seed {seed}: {edits} by {request} has raised {error}"
            counts["conflicts"] += 1
            await shop.write(finder, source, pk, edits, number, request)
        story.append((source, pk, edits, request, tracks and shown, await shop.content()))
    if cache:
        counts["calls"] += sum(finder.calls for finder in finders)
        counts["hits"] += sum(finder.calls - finder.runs for finder in finders)
    return story


async def run_edits(shop, seed, nodes, counts):
    """Return the tables after each request of a seed. A hit comes from the caller's node, or from another one."""
    draw = random.Random(seed)
    story = []
    for number in range(1, REQUESTS + 1):
        caches = [node and node.cache(f"edits-{seed}-{number}", ttl="1h", pickle=True) for node in nodes]
        finders = [Finder(cache, shop.load, shop.is_async, joins=False, tracks=False) for cache in caches]
        source, is_scoped, finder = draw.choice(SOURCES), draw.random() < 0.5, draw.choice(finders)
        steps = draw.choices(STEPS, k=draw.randint(2, 7))
        await shop.fill()
        await shop.take_steps(finders[0], source, [], is_scoped=is_scoped)
        has_home = is_scoped or source != "loader"
        taken = await shop.take_steps(finder, source, steps, is_scoped=is_scoped)
        first_edit = next((at for at, step in enumerate(steps) if step in shop.edits), len(steps))
        must_raise = not has_home and "add" not in steps[:first_edit]
        if finder.cache:
            assert sum(each.runs for each in finders) == 1, f"seed {seed}: {source} had no hit"
            assert taken == (first_edit if must_raise else len(steps)), f"seed {seed}: {source} took {taken} of {steps}"
            counts["edits"] += first_edit < len(steps)
        story.append((source, is_scoped, steps, must_raise or await shop.content()))
    return story


async def compare_edits(shop, seeds, counts):
    with peerage.testing.fleet(2, timeout=10) as nodes:
        for seed in seeds:
            expected = await run_edits(shop, seed, [None, None], counts)
            for one, other in zip(expected, await run_edits(shop, seed, nodes, counts), strict=True):
                assert one == other, f"seed {seed}: {one} became {other}"


async def compare(kind, url, seeds):
    counts = collections.Counter()
    with contextlib.closing(peerage.get_peers()) as peers:
        if kind.startswith("django"):
            from written_django import Shop
        else:
            from written_sqlalchemy import Shop
        shop = Shop(kind, url, BUILDING, BLIND)
        try:
            for seed in seeds:
                expected = await run_program(shop, seed, None, counts)
                for one, other in zip(expected, await run_program(shop, seed, peers, counts), strict=True):
                    assert one == other, f"seed {seed}: {one} became {other}"
            if not kind.startswith("django"):
                await compare_edits(shop, seeds, counts)
        finally:
            await shop.close()
    return counts


def main():
    kind, url, first, count = sys.argv[1:]
    work = compare(kind, url, range(int(first), int(first) + int(count)))
    if kind.endswith("async"):
        counts = asyncio.run(work)
    else:  # without an event loop, as in a thread or greenlet of a server
        try:
            work.send(None)
        except StopIteration as end:
            counts = end.value
    print(
        counts["calls"], "calls,", counts["hits"], "hits,", counts["conflicts"], "conflicts,", counts["edits"], "edits"
    )


if __name__ == "__main__":
    main()

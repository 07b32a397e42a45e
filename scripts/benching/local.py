"""Rows about hits in the own process, without a network."""

from __future__ import annotations

import statistics
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from .measure import Row, Size, best_of, row_of, tight, time_tight
from .nodes import KB56, value_of


def _alone(**settings):
    import peerage

    return peerage.Peers(enable_peers=False, **settings)


def local_hit(size: Size) -> Iterator[Row]:
    import cachebox
    import cachetools

    keys = [f"durov/{n}" for n in range(64)]
    values = {key: value_of(key, KB56) for key in keys}
    cache = _alone().cache("pages", ttl=3600)
    box = cachebox.TTLCache(1000, 3600)
    tools = cachetools.TTLCache(1000, 3600)
    plain = dict(values)
    for key, value in values.items():
        cache.set(key, value)
        box[key] = tools[key] = value
    assert all(cache.get(key) is values[key] for key in keys)      # no copy
    statement = "for key in keys: get(key)"
    timed = time_tight({
        "ours": tight(statement, keys=keys, get=cache.get),
        "cachebox": tight(statement, keys=keys, get=box.get),
        "cachetools": tight(statement, keys=keys, get=tools.get),
        "dict": tight(statement, keys=keys, get=plain.get),
    }, size.calls(50, 5), size)  # fmt: skip
    for who in timed:
        timed[who] = [ns / len(keys) for ns in timed[who]]
    row = row_of("local_hit", "ns", timed, "cachebox", 1.0)
    yield row
    yield Row("local_hit_dict", "ns", row.ours, {"dict": row.others["dict"]}, "dict", 3.5,
              note="the same run")  # fmt: skip


def local_hit_decorated(size: Size) -> Iterator[Row]:
    """Functions with one str and one int argument, cached by each library's own decorator."""
    import cachebox
    import cachetools

    value = value_of("durov", KB56)

    def page(channel, before):
        return value

    functions = {
        "ours": _alone().cache("pages", ttl=3600).cached("{channel}/{before}")(page),
        "cachebox": cachebox.cached(cachebox.TTLCache(1000, 3600))(page),
        "cachetools": cachetools.cached(cachetools.TTLCache(1000, 3600))(page),
    }
    assert functions["ours"]("durov", 3) == value
    timed = time_tight({who: tight("f('durov', 3)", f=f) for who, f in functions.items()}, size.calls(4000, 20), size)
    row = row_of("local_hit_decorated", "ns", timed, "cachebox", 1.0)
    row.against = best_of(row.others)
    yield row


def thread_hits(size: Size) -> Iterator[Row]:
    """Threads that do nothing but hit one decorated function."""
    import cachebox

    def square(number):
        return number * number

    loops = {"ours": tight("f(7)", f=_alone().cache(ttl=3600).cached(square)),
             "cachebox": tight("f(7)", f=cachebox.cached(cachebox.TTLCache(1000, 3600))(square))}
    for count in 1, 2:
        with ThreadPoolExecutor(count) as threads:
            timed = time_tight({who: lambda hits, loop=loop, count=count: list(threads.map(loop, [hits // count] * count))
                                for who, loop in loops.items()}, size.calls(100_000, 20), size, 1)
        ours, theirs = (1e9 / statistics.median(timed[who]) for who in loops)
        yield Row(f"thread_hits_{count}", "hits/s", ours, {"cachebox": theirs}, "cachebox", ratio_is=theirs / ours)


def ordinary_hit(size: Size) -> Iterator[Row]:
    from . import ordinary_hits     # it needs Pydantic and cachebox

    return ordinary_hits.rows(size)


def long_key(size: Size) -> Iterator[Row]:
    from . import ordinary_hits

    return ordinary_hits.long_key_rows(size)


def result_hit(size: Size) -> Iterator[Row]:
    from . import result_hits

    return result_hits.rows(size)


def table_route(size: Size) -> Iterator[Row]:
    from . import result_hits

    return result_hits.table_route(size)

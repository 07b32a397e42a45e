"""The rows about the journal: what it adds to a call, how fast it is recovered, and what compactions cost readers."""

from __future__ import annotations

import contextlib
import random
import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import peerage

from .journal_node import READ_KEYS, VALUE_BYTES, sessions
from .measure import Row, Size
from .nodes import Process, defaults
from .verbs import fleet, floor_command, state_dir
from .write_floor import WRITES, write_floor

LIMITS = {"set": 1.15, "set_many": 1.15, "get": 1.0}
READ_MS_MAX = 50.0


def journal_set(size: Size) -> Iterator[Row]:
    """Two fleets of four take turns, in random order. The floor is the time without the journal, and what the bare
    appends add to bench_hops."""
    import django  # noqa: F401 (if it is missing, nothing starts)

    with (
        fleet(size, ["verbs_node"], 4) as on,
        fleet(size, ["verbs_node"], 4, PEER_JOURNAL="false") as off,
        write_floor(floor_command(4)) as bare_us,
    ):
        callers, rounds = {"ours": on[0], "no journal": off[0]}, size.calls(3, 1)
        for verb, limit in LIMITS.items():
            timed: dict[str, list[float]] = {who: [] for who in callers}
            appends_us, calls = [], 4 if "_many" in verb else 100
            for _ in range(size.calls(61, 1)):
                if verb in WRITES:
                    appends_us.append(bare_us(*WRITES[verb], calls) - bare_us(*WRITES[verb], calls, appends=False))
                for who in random.sample(list(callers), len(callers)):
                    timed[who].append(statistics.median(callers[who]("time_verb", verb, False, rounds)["ours"]))
            ours, plain = map(statistics.median, timed.values())
            floor = {"floor": plain + max(statistics.median(appends_us), 0)} if appends_us else {}
            yield Row(f"journal_{verb}", "us", ours, {"no journal": plain, **floor}, "no journal", limit)


def _recover(mebibytes: int) -> tuple[float, float]:
    """The seconds until a read is answered: from the end of the search for peers, and from the start."""
    entries = (mebibytes << 20) // VALUE_BYTES
    with state_dir() as folder:
        environment = defaults(4) | {
            "PEER_STATE_DIR": folder,
            "PEER_CACHE_BYTES": f"{2 * mebibytes}MiB",
            "PEER_LOAD_TIMEOUT": "120",
        }
        with contextlib.closing(Process(environment, "journal_node")) as old:
            old("start")
            old("fill", entries)
            old.process.kill()
        new = peerage.Peers.from_env(environment)
        with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
            stack.callback(new.close, 0)
            began = time.perf_counter()
            read = pool.submit(lambda: sessions(new.start()).get(str(entries - 1)))
            while new.state in ("new", "discovering") and not read.done():
                time.sleep(0.001)
            discovered = time.perf_counter()
            read.result()
            answered, recovered = time.perf_counter(), new.stats()["entries"]
    if recovered != entries:
        raise RuntimeError(f"{recovered} of {entries} entries were recovered")
    return answered - discovered, answered - began


def journal_recovery(size: Size) -> Iterator[Row]:
    mebibytes = size.calls(64, 1)
    (once, once_whole), (tenfold, tenfold_whole) = (
        sorted(_recover(times * mebibytes) for _ in range(size.calls(3, 1)))[size.calls(1, 0)] for times in (1, 10)
    )
    yield Row(
        "journal_recovery", "s", once, {"1 s": 1.0, "with discovery": once_whole}, "1 s", 1.0, note=f"{mebibytes} MiB"
    )
    yield Row(
        "journal_recovery_tenfold",
        "s",
        tenfold,
        {"ten small ones": 10 * once, "with discovery": tenfold_whole},
        "ten small ones",
        1.2,
    )


def journal_read_pause(size: Size) -> Iterator[Row]:
    """Three workers write new keys at full speed. The fourth reads, and fails if the journal does not stay whole."""
    import django  # noqa: F401 (if it is missing, nothing starts)

    seconds = size.calls(size.soak_s, 1)
    with fleet(size, ["journal_node", *["verbs_node"] * 3], 4) as workers:
        reader, *writers = workers
        reader("fill", READ_KEYS)
        for writer in writers:
            writer.begin("write_new_keys", seconds)
        seen = reader("read", seconds)
        rate = sum(writer.answer() for writer in writers)
        compactions = sum(worker("stats")["journal_compactions"] for worker in workers)
    if not compactions and not size.quick:
        raise RuntimeError(f"the journal was not compacted in {seconds} s")
    yield Row(
        "journal_read_pause",
        "ms",
        seen["longest_ms"],
        {"allowed": READ_MS_MAX},
        "allowed",
        1.0,
        note=f"{seconds} s, {rate:.0f} writes/s, {compactions} compactions, {seen['reads']} reads, "
        f"{seen['misses']} misses",
    )
    yield Row("journal_size", "MiB", seen["bytes"] / 2**20, {"the cap": seen["cap_bytes"] / 2**20}, "the cap", 1.0)

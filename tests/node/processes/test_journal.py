"""One host's set values survive crashes.

The simulator tries far more crash points, but these tests use real files and processes.
"""

import functools
import itertools
import os
import secrets
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from attacker import keys
from restarting.web_servers import KINDS, serving
from rig import until
from rig.workers import stop

STATE = "peers.stats()['journal_state']"
WHOLE, OTHER_HOSTS, NOT_SHARED, FAILING, FULL = 1, 3, 4, 5, 6
CODES = "peerage.once('reset', ttl='1h')"
KEYS = "map(str, range(200))"
FILLED = {str(n): n for n in range(200) if n != 7}


@pytest.fixture
def state(tmp_path):
    return tmp_path / "state"


@pytest.fixture
def command(shell, state):
    return functools.partial(shell, PEER_STATE_DIR=state)


@pytest.fixture
def start(command):
    """start(count) -> workers that have divided the keys among themselves, and whose journal is complete."""

    def start(count=1, journal_state=WHOLE, **changes):
        workers = [command(PEER_ROLE="worker", **changes) for _ in range(count)]
        settled = f"me(); sum(member.owns for member in peers.members()), peers.stats()['rebalancing'], {STATE}"
        until(lambda: {worker(settled) for worker in workers} == {(count, 0, journal_state)})
        return workers

    return start


@pytest.fixture
def cli(peer_env, state):
    def run(*words, **changes):
        env = peer_env(**{"PEER_STATE_DIR": state, **changes})
        return subprocess.run(
            [sys.executable, "-m", "peerage", *words], env=env, capture_output=True, text=True, timeout=60, check=False
        ).stdout

    return run


def fill(worker):
    worker(f"sessions.set_many({{key: int(key) for key in {KEYS}}}); sessions.delete('7'); 0")


def kill(*workers):
    for worker in workers:
        worker.process.kill()
    for worker in workers:
        worker.kill()


def logs(state):
    return sorted(state.glob("*.journals/live/*/*/*.log"))


def test_every_kind_of_write_outlives_a_kill_of_all_workers(start, state, cli):
    first, second = start(2)
    fill(first)
    first("cache.set('secret', 'in the clear'); cache.set('tagged', 1, tags=['t']); cache.invalidate_tag('t'); 0")
    second("cache.add('count', 1); cache.incr('count'); cache.set('brief', 1); cache.set('brief', 2, ttl=0.01); 0")
    second("other = peerage.cache('other', ttl='1h'); other.set('a', 1); other.clear(); 0")
    spent, unspent = first(f"{CODES}.put('ada'), {CODES}.put('bob')")
    assert second(f"{CODES}.take({spent!r}), {CODES}.first('mail')") == ("ada", True)
    assert "A crash of all workers would lose no set value\n" in cli("status")
    kill(first, second)
    assert {path.stat().st_mode & 0o777 for path in logs(state)} == {0o600}
    assert not any(b"in the clear" in path.read_bytes() for path in logs(state))
    new, _ = start(2)
    assert new(f"sessions.get_many({KEYS})") == FILLED
    assert new("cache.get_many(['secret', 'tagged', 'count', 'brief'])") == {"secret": "in the clear", "count": 2}
    assert new("peerage.cache('other', ttl='1h').get('a')") is None
    assert new(f"{CODES}.take({spent!r}), {CODES}.take({unspent!r}), {CODES}.first('mail')") == (None, "bob", False)
    assert new.exit() == []


def test_a_survivor_misses_nothing_when_both_replicas_die(start):
    survivor, *others = start(3)
    fill(survivor)
    kill(*others)
    assert survivor(f"{{key: value for key in {KEYS} if (value := sessions.get(key)) is not None}}") == FILLED
    assert survivor("peers.stats()['replica_pairs_lost']") == 0
    assert survivor.exit() == []


@pytest.mark.both_ways
def test_a_survivor_misses_nothing_when_workers_die_with_all_who_watched_them(start):
    survivor, *others = start(8)
    fill(survivor)
    for worker in others:
        worker.process.send_signal(signal.SIGSTOP)  # so that no worker reports another's death
    kill(*others)
    assert survivor(f"sessions.get_many({KEYS})") == FILLED
    assert survivor("len(peers.members()), peers.stats()['reads_unanswered']") == (1, 0)


@pytest.mark.alone
def test_a_read_that_gives_up_is_counted_and_logged(start):
    """The read's time limit passes long before the stopped replicas count as dead."""
    reader, *others = start(3, PEER_TIMEOUT=0.1, PEER_LOAD_TIMEOUT=0.5)
    fill(reader)
    for worker in others:
        stop(worker.process)
    reader(f"next(key for key in {KEYS} if key != '7' and sessions.get(key) is None)")
    assert reader("[peers.stats()[name] for name in ('reads_unanswered', 'reads_waiting')]") == [1, 1]
    until(lambda: "No worker could tell whether a value exists: 1 reads" in reader.log.read_text())
    kill(*others)


def test_reads_of_keys_with_copies_miss_nothing_while_both_replicas_die(start):
    """Nobody keeps a copy of a number that was just incremented, so each read goes to a replica."""
    survivor, *others = start(3)
    survivor(f"[cache.incr(key, initial=0) for key in {KEYS}]; import concurrent.futures, itertools; 0")
    reads = f"(cache.get(key) for key in itertools.takewhile(lambda _: goes_on, itertools.cycle({KEYS})))"
    survivor("goes_on, pool = True, concurrent.futures.ThreadPoolExecutor(4); 0")
    survivor(f"jobs = [pool.submit(set, {reads}) for _ in range(4)]; 0")
    kill(*others)
    until(lambda: survivor("len(peers.members())") == 1)
    assert survivor("goes_on = False; set().union(*(job.result() for job in jobs))") == {1}


def test_a_batch_of_any_size_counts_between_stop_and_start(start, command):
    (worker,) = start(PEER_CACHE_BYTES="256MiB")
    fill(worker)
    worker.exit()
    guest = command(PEER_CACHE_BYTES="256MiB")
    guest("cache.set_many({str(n): bytes(1 << 20) for n in range(40)}); 0")
    kill(guest)
    (worker,) = start(PEER_CACHE_BYTES="256MiB")
    assert worker(f"len(cache.get_many({KEYS})), sessions.get_many({KEYS})") == (40, FILLED)


@pytest.mark.slow
def test_batches_among_many_workers_reach_both_replicas_and_the_files(start):
    """With this many workers, some owners get their keys a round later."""
    workers = start(20, PEER_PORT_RANGE=20)
    for first in range(0, 200, 40):
        workers[0](f"sessions.set_many({{str(n): n for n in range({first}, {first + 40})}}); 0")
    workers[1]("sessions.delete_many(['7', *map(str, range(200, 240))]); 0")
    assert sum(worker("peers.stats()['entries']") for worker in workers) == 2 * len(FILLED)
    kill(*workers)
    assert start()[0](f"sessions.get_many({KEYS})") == FILLED


def test_a_write_that_was_cut_short_costs_only_itself(start, command, state):
    (worker,) = start()
    fill(worker)
    kill(worker)
    (log,) = logs(state)
    with log.open("ab") as file:
        file.write((1000).to_bytes(4, "big") + (2**32 - 1001).to_bytes(4, "big") + bytes(500))
    guest = command()
    assert guest("sessions.delete('8').existed")
    assert guest.exit() == []
    assert start()[0](f"sessions.get_many({KEYS})") == {key: value for key, value in FILLED.items() if key != "8"}


def flip(path, at=-20):
    content = bytearray(path.read_bytes())
    content[at] ^= 1
    path.write_bytes(content)


@pytest.mark.parametrize(
    "spoil, problem",
    [
        (flip, "is damaged"),
        (lambda path: os.truncate(path, path.stat().st_size - 20), "is damaged"),
        (Path.unlink, "lacks a file"),
    ],
    ids=["flipped", "cut", "removed"],
)
def test_a_delete_that_is_lost_from_the_files_voids_them(start, command, state, spoil, problem):
    (worker,) = start()
    fill(worker)
    worker.exit()
    before, guest = logs(state), command()
    guest("sessions.delete('8'); 0")
    guest.exit()
    spoil(*set(logs(state)) - set(before))
    (worker,) = start()
    assert worker(f"sessions.get_many({KEYS})") == {}
    (line,) = worker.exit()
    assert problem in line
    assert list(state.glob("*.journals/rejected/*/*/*.log"))


@pytest.mark.parametrize("at", [4, -20], ids=["the id of the secret", "a page"])
def test_a_damaged_file_of_results_costs_no_set_value(start, state, at):
    (worker,) = start()
    fill(worker)
    worker("cache.get_or_load('result', lambda: 1)")
    worker.exit()
    flip(*state.rglob("*.results"), at)
    (worker,) = start()
    assert worker(f"sessions.get_many({KEYS}), cache.get('result')") == (FILLED, None)
    (line,) = worker.exit()
    assert "damaged file of results" in line


def is_synced(log):
    """Return whether the whole log is synced. The log's header records its size at the last fsync."""
    return int.from_bytes(log.read_bytes()[29:37], "big") == log.stat().st_size


def limit_descriptors(worker, count):
    worker(f"import resource; resource.setrlimit(resource.RLIMIT_NOFILE, ({count}, 1000)); 0")


def test_a_worker_without_descriptors_keeps_the_files_and_syncs_its_log(start, state):
    (worker,) = start()
    fill(worker)
    limit_descriptors(worker, 3)
    until(lambda: "Too many open files" in worker.log.read_text())
    worker("sessions.set('7', 7); 0")
    (log,) = logs(state)
    until(lambda: is_synced(log))
    kill(worker)
    assert start()[0](f"sessions.get_many({KEYS})") == FILLED | {"7": 7}


def test_a_write_that_needs_a_new_log_waits_for_descriptors(start):
    (worker,) = start()
    fill(worker)
    worker.exit()
    (worker,) = start(PEER_LOAD_TIMEOUT=3600)
    worker("import threading; sessions.add('8', 0)")
    limit_descriptors(worker, 3)
    later = "threading.Timer(0.2, resource.setrlimit, [resource.RLIMIT_NOFILE, (1000, 1000)]).start()"
    worker(f"{later}; sessions.set('7', 7); 0")
    kill(worker)
    assert start()[0](f"sessions.get_many({KEYS})") == FILLED | {"7": 7}


def test_a_member_without_a_marker_voids_nothing_while_it_may_be_dead(start, command, state):
    """This is how a worker that has left looks to another worker that has missed its departure."""
    (worker,) = start()
    fill(worker)
    markers, lineage = set(state.rglob("*.member")), list(state.rglob("*.lineage"))
    silent = command(PEER_ROLE="worker")
    until(lambda: silent("me().owns") and worker("len(peers.members())") == 2)
    stop(silent)
    (set(state.rglob("*.member")) - markers).pop().unlink()
    until(lambda: worker("len(peers.members())") == 1)
    assert list(state.rglob("*.lineage")) == lineage


def test_a_compaction_that_fails_leaves_its_sources(start, command, secret, state):
    """A rotation of the secret triggers a compaction."""
    rotating = f"{secrets.token_hex(32)},{secret}"
    (worker,) = start()
    fill(worker)
    kill(worker)
    worker = command(PEER_ROLE="worker", PEER_SECRET=rotating)
    worker("import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (4000, 4000)); me(); 0")
    until(lambda: list(state.glob("*.journals/live/older/*")))
    time.sleep(0.5)  # the failure leaves no sign to wait for
    kill(worker)
    assert start(PEER_SECRET=rotating)[0](f"sessions.get_many({KEYS})") == FILLED


def test_a_lone_job_syncs_its_write_before_the_call_returns(start, command, state):
    (worker,) = start()
    fill(worker)
    worker.exit()
    before, job = logs(state), command()
    for key in "123":
        job(f"sessions.delete({key!r}); 0")
        assert is_synced(*set(logs(state)) - set(before))


@pytest.mark.parametrize("has_same_id", [False, True])
def test_the_journal_follows_a_rotation_of_the_secret(start, secret, has_same_id):
    """Files are named by one byte of their secret's hash, which one new secret in 256 shares with the old one."""
    candidates = (f"{n:064x}" for n in itertools.count(int(secret, 16) // 2))
    new_secret = next(new for new in candidates if (keys(new)["id"] == keys(secret)["id"]) == has_same_id)
    (worker,) = start()
    fill(worker)
    kill(worker)
    (worker,) = start(PEER_SECRET=f"{new_secret},{secret}")
    until(lambda: worker("peers.stats()['journal_compactions']"))
    kill(worker)
    assert start(PEER_SECRET=new_secret)[0](f"sessions.get_many({KEYS})") == FILLED


def test_evicted_values_leave_the_files_and_an_idle_fleet_writes_nothing(start, state):
    (worker,) = start(PEER_CACHE_BYTES="2MiB")
    assert worker(f"{{(sessions.set(str(n), bytes(20_000)), {STATE})[1] for n in range(5000)}}") == {WHOLE}
    until(lambda: worker("peers.stats()['journal_bytes']") < 20 << 20)

    def look():
        time.sleep(1.2)
        return {path: path.stat().st_mtime_ns for path in state.rglob("*")}

    until(lambda: look() == look())
    kill(worker)
    assert start(PEER_CACHE_BYTES="2MiB")[0]("len(sessions.get('4999'))") == 20_000


@pytest.mark.parametrize(
    "changes, reason",
    [
        ({"PEER_ADVERTISE_ADDR": "127.0.0.2", "PEER_LISTEN": "127.0.0.2", "PEERS": "127.0.0.1"}, OTHER_HOSTS),
        ({"PEER_JOURNAL": "false"}, NOT_SHARED),
    ],
    ids=["another host", "no journal"],
)
def test_the_journal_rests_beside_a_worker_that_does_not_share_it(start, shell, state, changes, reason):
    (worker,) = start()
    fill(worker)
    other = shell(PEER_ROLE="worker", **changes)
    until(lambda: other("me().owns") and worker(STATE) == reason)
    assert not logs(state)
    assert worker("peers.stats()['sets_at_risk']") > 0
    other("sessions.delete('8'); 0")
    other.exit()
    until(lambda: worker(f"{STATE}, peers.stats()['sets_at_risk']") == (WHOLE, 0))
    kill(worker)
    assert start()[0](f"sessions.get_many({KEYS})") == {key: value for key, value in FILLED.items() if key != "8"}


def test_a_failing_disk_costs_no_request_and_is_named_everywhere(start, cli):
    (worker,) = start()
    fill(worker)
    worker("import resource; resource.setrlimit(resource.RLIMIT_FSIZE, (4000, 4000)); 0")
    assert worker("sessions.delete('8').existed, sessions.incr('9')") == (True, 10)
    health = worker("from peerage.health import health; health(peers)")
    assert (health["journal"], health["ready"]) == ("failing", True)
    assert "would lose the set values (about 198): the journal can't be written" in cli("status")
    assert "the journal can't be written" in cli("doctor")
    kill(worker)
    (line,) = worker.log.read_text().splitlines()
    assert "File too large" in line
    assert start()[0]("sessions.get('8')") is None


def test_an_unwritable_directory_is_named_at_the_start_and_by_the_doctor(start, cli, tmp_path):
    (tmp_path / "file").touch()
    folder = tmp_path / "file" / "state"
    (worker,) = start(journal_state=FAILING, PEER_STATE_DIR=folder)
    until(lambda: str(folder) in worker.log.read_text())
    assert worker("cache.set('a', 1); cache.get('a')") == 1
    said = " ".join(cli("doctor", PEER_STATE_DIR=folder).split())
    assert f"PEER_STATE_DIR {folder} can't be written (Not a directory)" in said


OBEY_PERMISSIONS = (  # works even for root
    "import ctypes; getattr(ctypes.CDLL(None), 'capset', max)((ctypes.c_uint32 * 2)(0x20080522), bytes(24)); 0"
)


@pytest.mark.parametrize(
    ("journal", "writer"), [("true", "running"), ("true", "worker"), ("true", "guest"), ("false", "worker")]
)
def test_a_delete_while_the_files_are_read_only_is_not_undone(command, state, journal, writer):
    def process(role):
        made = command(PEER_ROLE=role, PEER_JOURNAL=journal)
        made(OBEY_PERMISSIONS)
        return made

    def chmod(change):
        subprocess.run(["chmod", "-R", change, state], check=True)

    worker = process("worker")
    until(lambda: worker(f"me(); {STATE}") == (WHOLE if journal == "true" else 0))
    fill(worker)
    if writer != "running":
        worker("peers.close()")
        worker = process(writer)
    chmod("a-w")
    if writer != "running":
        state.chmod(0o700)  # otherwise the start is refused
    worker("sessions.delete('8'); 0")
    assert worker("sessions.get('8'), sessions.incr('new', initial=0)") == (None, 1)
    kill(worker)
    chmod("u+w")
    assert process("worker")("sessions.get('8')") is None


@pytest.mark.parametrize(("role", "obstacle"), [("worker", "mode"), ("guest", "mode"), ("worker", "file")])
def test_no_miss_waits_for_a_directory_that_was_never_open_to_the_process(command, state, role, obstacle):
    if obstacle == "file":
        state.touch()
    else:
        state.mkdir(mode=0)
    path = state / "below" if obstacle == "file" else state
    process = command(PEER_ROLE=role, PEER_LOAD_TIMEOUT=2, PEER_STATE_DIR=path)
    process(OBEY_PERMISSIONS)
    found = process("sessions.get('8'), sessions.delete('8').existed, peers.stats()['reads_unanswered']")
    state.chmod(0o700)
    assert found == (None, False, 0)


def test_a_guest_that_may_not_read_the_journal_waits_for_its_workers(start, command, state):
    (worker,) = start()
    fill(worker)
    (folder,) = state.glob("*.journals")
    folder.chmod(0)
    guest = command(PEER_LOAD_TIMEOUT=1)
    guest(OBEY_PERMISSIONS)
    until(lambda: guest("sessions.get('8')") == 8)
    before = guest("peers.stats()['reads_unanswered']")
    kill(worker)
    until(lambda: guest("len(peers.members())") == 1)
    found = guest("sessions.get('8'), peers.stats()['reads_unanswered']")
    folder.chmod(0o700)
    assert found == (None, before + 1)


def test_a_reload_does_without_a_broken_directory(tmp_path):
    (tmp_path / "file").touch()
    with serving(KINDS["gunicorn"].command, PEER_STATE_DIR=str(tmp_path / "file" / "state")) as server:
        server.fill(200)
        server.reload()
        assert server.check(200) == (0, 0)


@pytest.mark.parametrize("lacks", ["room", "write access"])
def test_a_command_that_only_reads_leaves_the_journal_on_a_bad_disk(start, command, bad_disk, state, lacks):
    (worker,) = start()
    fill(worker)
    worker.exit()
    guest = command(SMALL_DISK=0, **bad_disk) if lacks == "room" else command()
    guest(OBEY_PERMISSIONS)
    subprocess.run(["chmod", "u+w" if lacks == "room" else "a-w", *logs(state)], check=True)
    assert guest("sessions.get('8')") == 8
    until(lambda: lacks != "room" or list(state.glob("*.journals/live/older/*")))  # the guest tries a compaction
    guest.exit()
    assert start()[0](f"sessions.get_many({KEYS})") == FILLED


def block_a_write(guest, gate):
    gate.touch()
    guest("import concurrent.futures; job = concurrent.futures.ThreadPoolExecutor().submit(sessions.incr, '9'); 0")
    until(gate.with_suffix(".blocks").exists)


def test_a_slow_disk_delays_a_write_and_no_read(start, command, bad_disk):
    (worker,), guest = start(PEER_LOAD_TIMEOUT=3600, **bad_disk), command(PEER_LOAD_TIMEOUT=3600, PEER_TIMEOUT=0.25)
    fill(worker)
    block_a_write(guest, bad_disk["SLOW_DISK"])
    assert guest("sessions.get('8'), sessions.get('7')") == (8, None)
    time.sleep(2)  # the write's first request times out
    assert guest("sessions.get('8'), job.done()") == (8, False)
    bad_disk["SLOW_DISK"].unlink()
    assert guest("job.result()") == 10
    kill(worker, guest)
    assert start()[0]("sessions.get('9')") == 10


def test_a_disk_that_hangs_costs_no_request(start, command, bad_disk):
    (worker,), guest = start(PEER_LOAD_TIMEOUT=2, **bad_disk), command()
    fill(worker)
    block_a_write(guest, bad_disk["SLOW_DISK"])
    assert guest("job.result(), sessions.delete('8').existed") == (10, True)
    until(lambda: "the disk does not answer" in worker.log.read_text())
    assert worker(STATE) == FAILING


def test_a_disk_that_hangs_costs_no_write_under_a_latch(start, bad_disk):
    caller, *_ = start(3, PEER_LOAD_TIMEOUT=2, **bad_disk)
    # A set goes to its owner if that has yet to apply the key's previous write, so the test needs two keys.
    first, key, *_ = caller(f"[key for key in {KEYS} if not peers.owner(sessions.key(key)).self]")
    latched = "peers.stats()['writes_latched']"
    until(lambda: caller(f"sessions.set({first!r}, 1); {latched}"))
    before = caller(latched)
    bad_disk["SLOW_DISK"].touch()
    assert caller(f"import asyncio; len(asyncio.run(sessions.aset({key!r}, 2)).acknowledged)") == 2
    assert caller(f"sessions.get({key!r}), {latched}") == (2, before + 1)
    until(lambda: "the disk does not answer" in caller.log.read_text())


@pytest.mark.parametrize("value_bytes", [20_000, 100_000], ids=["latched", "delegated"])
@pytest.mark.parametrize("caller_dies", [False, True])
def test_a_write_that_others_have_read_lasts_although_the_disk_blocks_its_caller(
    start, bad_disk, state, caller_dies, value_bytes
):
    caller, *others = start(3, PEER_LOAD_TIMEOUT=3600, **bad_disk)
    gate = bad_disk["SLOW_DISK"]
    for worker in others:
        worker("del os.environ['SLOW_DISK']; 0")
    key = caller(f"next(key for key in {KEYS} if not peers.owner(sessions.key(key)).self)")
    gate.touch()
    caller("import concurrent.futures; pool = concurrent.futures.ThreadPoolExecutor(); 0")
    caller(f"job = pool.submit(sessions.set, {key!r}, bytes({value_bytes})); 0")
    until(gate.with_suffix(".blocks").exists)
    length = f"len(sessions.get({key!r}, b''))"
    until(lambda: {worker(length) for worker in others} == {value_bytes})
    assert not caller("job.done()")
    if caller_dies:
        kill(caller)
        until(lambda: sum(log.stat().st_size for log in logs(state)) > value_bytes)
    else:
        gate.unlink()
        assert caller("len(job.result().acknowledged)") == 2
        kill(caller)
    kill(*others)
    assert start()[0](length) == value_bytes


def test_a_small_disk_takes_any_number_of_writes_but_not_too_many_values(start, bad_disk, state):
    (worker,) = start(SMALL_DISK=4 << 20, PEER_LOAD_TIMEOUT=3600, **bad_disk)
    assert worker(f"{{(cache.set('a', bytes(50_000)), {STATE})[1] for n in range(400)}}") == {WHOLE}
    worker("cache.set_many({str(n): bytes(50_000) for n in range(200)}); 0")
    assert worker(f"{STATE}, len(cache.get_many({KEYS}))") == (FULL, 200)
    assert not logs(state)
    (line,) = worker.exit()
    assert "has no room" in line

"""If a node fails, no request fails and no key is loaded twice. Real processes are killed, stopped,
cut off from the network, or kept busy.

docs/dev/ARCHITECTURE.md has a table of failures. Each has a test here, or one in native/tests/cache if it
needs exact timing.
"""

import os
import signal
import time

import pytest
from rig import Failed, a_key_of, joined, started, until
from rig.hosts import Hosts, why_not
from rig.workers import COMMAND, gil_held, loads_held, stop, until_waiting

TIMEOUT = 1.0       # long enough for a busy machine, and several of them pass before a stopped node is declared dead
PATIENT = 10        # for tests in which no node may look silent
WITHOUT_POSTS = {"PEER_UNIX_SOCKETS": "false"}  # as between hosts, a write reaches only the nodes that answer
LOAD = 0.2


@pytest.fixture
def peer_env(peer_env):
    return lambda **changes: peer_env(**{"PEER_TIMEOUT": TIMEOUT} | changes)


def total(workers, key):
    return sum(w("loaded").get(key, 0) for w in workers)


def by_rank(workers, key):
    """The owner of the key, its backup, and a list of the others."""
    at = {w.address: w for w in workers}
    owner, backup = (at[one["address"]] for one in workers[0]("explain", "value", key)["workers"] if one["role"])
    return owner, backup, [w for w in workers if w not in (owner, backup)]


def go_on(worker):
    os.kill(worker.pid, signal.SIGCONT)


def wait_for_copies(workers):
    """Wait until the backups have received all copies that the owners sent."""
    def arrived():
        stats = [w("stats") for w in workers]
        return sum(s["pushes_taken"] for s in stats) == sum(s["pushes"] for s in stats)

    until(arrived, what="a backup did not receive its copies")


def is_dead_for(workers, address):
    return all(address not in [m["address"] for m in w("members")] for w in workers)


def test_a_large_result_for_a_silent_owner_does_not_block_other_threads(fleet):
    """Its own caller goes on trying to send it."""
    workers = fleet(2, PEER_TIMEOUT=30)
    owner, holder = by_rank(workers, "large")[:2]
    with loads_held(holder):
        asked = holder.ask("lookup", "plain", "large", 6 << 20)
        until(lambda: total([holder], "large"))
        stop(owner)
    for _ in range(10):
        time.sleep(0.05)
        holder("loaded")
    assert not asked.done()
    go_on(owner)
    assert asked.result(60)["tier"] == "load"


# -- the owner does not answer ---------------------------------------------------------------------


@pytest.mark.both_ways
def test_the_backup_loads_once_for_all_when_the_owner_is_silent(fleet):
    """The owner accepts connections and does not answer. After PEER_TIMEOUT the callers ask the backup.
    For 3 s nobody asks the owner again."""
    workers = fleet(5)
    owner, backup, others = by_rank(workers, "silent")
    other = a_key_of(owner)
    stop(owner)
    asked = [w.ask("many", "value", ["silent"] * 4, 0, LOAD) for w in others]
    for answer in asked:
        for got in answer.result(20):
            assert got["value"] == f"silent by {backup.pid}"
    assert total([backup, *others], "silent") == 1
    silent = others[0]("stats")["asks_silent"]
    assert others[0]("lookup", "value", other)["value"].startswith(other)
    assert others[0]("stats")["asks_silent"] == silent > 0, "the silent owner was asked again"
    go_on(owner)


@pytest.fixture
def on_hosts(stack, peer_env, launch):
    """on_hosts(count) -> the Hosts, and a worker on each."""

    def make(count, **changes):
        hosts = Hosts(count)
        stack.callback(hosts.close)
        env = peer_env(PEERS=f"{hosts.address(0)},{hosts.address(1)}", **changes)
        return hosts, joined(started([
            launch(env | {"PEER_LISTEN": hosts.address(i), "PEER_ADVERTISE_ADDR": hosts.address(i)},
                   hosts.command(i, *COMMAND)) for i in range(count)]))

    return make


@pytest.mark.skipif(bool(why_not()), reason=why_not() or "-")
@pytest.mark.parametrize("function", ["value", "plain"])
def test_callers_get_their_value_when_packets_to_the_owner_are_dropped(function, on_hosts):
    """Of eight hosts, the owner's drops all packets and refuses none. Every caller gets its value, and at most two
    nodes load."""
    hosts, workers = on_hosts(8)
    owner, _, _ = by_rank(workers, "hole")
    asking = [w for w in workers if w is not owner]
    for w in asking:        # opens the connections
        w("lookup", "value", a_key_of(owner, f"first{w.pid}"))
    hosts.cut(workers.index(owner))
    asked = [w.ask("many", function, ["hole"] * 3, 0, LOAD) for w in asking]
    for answer in asked:
        for got in answer.result(20):
            assert got.get("value", got)[:4] == "hole"
    assert 1 <= total(asking, "hole") <= 2
    gone = owner.address
    until(lambda: is_dead_for(asking, gone), what="it was not declared dead")
    hosts.mend(workers.index(owner))
    until(lambda: not is_dead_for(asking[:1], gone), what="it did not come back")


@pytest.mark.skipif(bool(why_not()), reason=why_not() or "-")
def test_a_large_value_behind_a_slow_link_costs_no_more_than_an_answer_may_take(on_hosts):
    """4 MB at 100 KB/s would take 40 s. An answer may take four times PEER_TIMEOUT; then the function runs here."""
    hosts, (owner, caller) = on_hosts(2, PEER_BACKUP="false")
    key = a_key_of(owner, "large")
    owner("lookup", "value", key, 4_000_000)
    assert caller("lookup", "value", a_key_of(owner, "small"))["value"].endswith(str(owner.pid))
    hosts.move_away(1, 0, bytes_per_second=100_000)
    assert caller("lookup", "value", key, 4_000_000)["value"].startswith(f"{key} by {caller.pid}")


@pytest.mark.both_ways
def test_a_deleted_value_does_not_come_back_with_an_owner_that_was_stopped(fleet, unix_sockets):
    """A node that was declared dead empties its cache before it answers again. After the delete a key may
    be loaded twice, because for a moment the nodes disagree about the members."""
    workers = fleet(4, PEER_LOAD_TIMEOUT="6")
    owner, backup, others = by_rank(workers, "held")
    living = [backup, *others]
    old = a_key_of(owner, "old")
    takes = {old: 0.0, "held": 1.0}
    deleted, seen = {}, {key: set() for key in takes}

    def loads(nodes, key):
        return {f"{key}#{n + 1} by {w.pid}" for w in nodes for n in range(w("loaded").get(key, 0))}

    def delete(node, key):
        deleted[key] |= loads(living, key)
        report = node("invalidate", "numbered", key, takes[key])
        assert set(report["acknowledged"]) - {owner.address} == {w.address for w in living}
        return report["unreached"]

    def read(node, key):
        value = node("lookup", "numbered", key, takes[key])["value"]
        assert value.startswith(f"{key}#") and value not in deleted[key]
        seen[key].add(value)

    assert others[0]("lookup", "numbered", old, takes[old])["value"] == f"{old}#1 by {owner.pid}"
    before = owner("stats")["served_loads"]
    owner("shut_gate")
    asked = [w.ask("lookup", "numbered", "held", takes["held"]) for w in others]
    until(lambda: owner("stats")["served_loads"] == before + 2, what="it was not asked by both")
    until(lambda: owner("loaded").get("held"), what="it did not load")
    deleted.update({key: loads([owner], key) for key in takes})
    stop(owner)
    gone = owner.address
    assert delete(others[0], old) == [gone] or unix_sockets == "true"  # a post reaches a stopped node too
    delete(others[1], "held")
    for answer in asked:
        assert answer.result(30)["value"].startswith("held#")
    until(lambda: is_dead_for(living, gone), what="it was not declared dead")
    for key in takes:
        read(others[0], key)
    go_on(owner)
    owner("open_gate")
    until(lambda: not is_dead_for(others, gone), what="it did not come back")
    for _ in range(10):
        for w in workers:
            for key in takes:
                read(w, key)
        time.sleep(0.1)
    for key in takes:
        anew = loads(workers, key) - deleted[key]
        assert seen[key] <= anew, (anew, seen[key], deleted[key])
        assert len(anew) <= 2, anew


def test_a_node_that_was_declared_dead_comes_back_by_itself(fleet):
    """It was stopped for longer than the others wait for it. Nobody gets an error meanwhile."""
    workers = fleet(3)
    owner, backup, (other,) = by_rank(workers, "pause")
    gone = owner.address
    stop(owner)
    until(lambda: other("lookup", "value", f"p{time.monotonic()}")
          and is_dead_for([backup, other], gone))
    go_on(owner)
    joined(workers)
    assert owner("lookup", "value", "back")["value"].startswith("back")
    assert owner("state") == "ready"


def test_one_caller_loads_for_all_when_the_owners_python_is_busy(fleet):
    """The owner still answers from its store, and lets one caller load."""
    workers = fleet(4)
    owner, backup, others = by_rank(workers, "stuck")
    there = a_key_of(owner, "there")
    owner("lookup", "value", there)
    caller = next(w for w in others if w is not by_rank(workers, there)[1])  # has no copy
    with gil_held(owner):
        asked = [w.ask("many", "value", ["stuck"] * 3, 0, LOAD) for w in others]
        assert len({got["value"] for answer in asked for got in answer.result(60)}) == 1
        assert caller("lookup", "value", there)["tier"] == "owner"
    assert total([backup, *others], "stuck") == 1


# -- the owner is killed ---------------------------------------------------------------------------


@pytest.mark.both_ways
def test_the_next_caller_loads_when_the_loading_process_is_killed(fleet):
    workers = fleet(4, PEER_TIMEOUT=PATIENT)
    owner, backup, others = by_rank(workers, "killed")
    owner("shut_gate")
    asked = [w.ask("many", "value", ["killed"] * 5, 0, 1.0) for w in [backup, *others]]
    until(lambda: owner("loaded").get("killed"))
    owner.end()
    values = {got["value"] for answer in asked for got in answer.result(20)}
    assert len(values) == 1 and total([backup, *others], "killed") == 1


def test_the_next_caller_loads_when_the_caller_with_the_permit_is_killed(fleet):
    """A closure runs at its caller, which needs a permit from the owner."""
    workers = fleet(3, PEER_LOAD_TIMEOUT=3600, PEER_TIMEOUT=PATIENT)
    owner, backup, (other,) = by_rank(workers, "permit")
    key = next(k for i in range(500) if workers[0]("owner", k := f"tests-{i}") == owner.address)
    first = other.ask("get_or_load", key, 300)
    until(lambda: other("loaded").get(key))
    second = backup.ask("get_or_load", key, 0.1)
    until_waiting(workers, 1)
    other.end()
    assert isinstance(first.exception(10), EOFError)
    assert second.result(60) == f"{key} by {backup.pid}"


def test_callers_get_their_value_before_their_timeout_when_a_process_stops(fleet):
    """When the process stops, it owns some keys and is loading others, each at another stage. Every way
    to ask is tried, with the default PEER_TIMEOUT."""
    workers = fleet(4, PEER_LOAD_TIMEOUT="3600", PEER_TIMEOUT="0.25")
    victim, *others = workers
    asked = []

    def ask(w, i):
        for do, *rest in ("get_or_load", 20), ("aget_or_load", 20), ("aget_or_load", None):
            asked.append(w.ask(do, f"still {do} {rest} {i}", 0.4, *rest))
        asked.append(w.ask("lookup", "hurried", f"still{i}", 0.4))

    for i in range(20):
        for w in workers:
            ask(w, i)
        time.sleep(0.04)
    before = len(asked)
    stop(victim)
    for i in range(16, 24):
        for w in others:
            ask(w, i)
    for number, answer in enumerate(asked):
        if number < before and number // 4 % 4 == 0:
            continue        # asked by the stopped process itself
        got = answer.result(60)
        assert (got["value"] if isinstance(got, dict) else got).startswith("still")
    go_on(victim)


@pytest.mark.both_ways
def test_a_new_node_on_a_killed_nodes_port_loads_nothing_again(fleet, worker):
    """Callers notice that another node answers there, and ask the backup at once."""
    workers = fleet(3)
    owner, backup, (other,) = by_rank(workers, "place")
    keys = owner("owned", 5, "place")
    for key in keys:
        owner("lookup", "value", key)
    wait_for_copies(workers)
    owner.end()
    port = owner.address.rpartition(":")[2]
    fresh = worker(PEER_PORT=port, PEER_PORT_RANGE="1", PEERS=backup.address)
    starting = fresh.ask("astart")
    for key in keys:
        assert other("lookup", "value", key)["value"] == f"{key} by {owner.pid}"
    starting.result(20)
    joined([fresh, backup, other])
    assert fresh("stats")["loads"] == 0
    for key in keys:
        assert fresh("lookup", "value", key)["value"] == f"{key} by {owner.pid}"


def test_no_entry_is_lost_when_two_nodes_are_killed_one_after_the_other(fleet):
    """After the first crash the remaining nodes make new copies."""
    workers = fleet(4, PEER_TIMEOUT=PATIENT)
    keys = [f"twice{i}" for i in range(40)]
    for got in workers[0]("many", "value", keys):
        assert got["value"]
    wait_for_copies(workers)
    for victim in (workers[2], workers[3]):
        gone = victim.address
        victim.end()
        rest = [w for w in workers if w.process.poll() is None]
        until(lambda gone=gone, rest=rest: is_dead_for(rest, gone))
        until(lambda rest=rest: all(sum(w("has", "value", key) for w in rest) >= 2 for key in keys))
    for w in workers[:2]:
        for got in w("many", "value", keys):
            assert got["tier"] != "load"


# -- another fleet ---------------------------------------------------------------------------------


@pytest.mark.parametrize("change", [
    {"PEER_SECRET": "ab" * 32}, {"PEER_LABEL": "another"}, {"PEER_ENCRYPTION": "true"},
])  # fmt: skip
def test_a_node_of_another_fleet_never_joins(fleet, worker, change):
    """Its packets are dropped and counted, and both fleets go on working."""
    workers = fleet(2, PEER_TIMEOUT=PATIENT, PEER_ENCRYPTION="false")
    other = worker(**change, PEERS=workers[0].address)
    other("astart")
    until(lambda: sum(w("stats")["datagrams_refused"] for w in workers) > 0)
    until(lambda: other("state") == "ready")
    assert len(other("members")) <= 1
    assert len(workers[0]("members")) == 2
    assert other("lookup", "value", "alone")["value"] == f"alone by {other.pid}"
    assert workers[0]("lookup", "value", "alone")["value"] != f"alone by {other.pid}"


# -- many callers of one load ----------------------------------------------------------------------


def test_a_caller_that_times_out_does_not_disturb_the_others(fleet):
    """One caller waits 10 ms, fifty others wait a minute for the same load."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    key = "patience"
    with loads_held(*workers):
        asked = [w.ask("callers", key, [60] * 17, 0) for w in workers[1:]]
        until(lambda: total(workers, key))      # a caller that runs the function itself waits for nobody
        mixed = workers[0].ask("callers", key, [0.01] + [60] * 16, 0)
        assert workers[0]("callers", key, [0.1], 0)[0][0] == "LoadTimeout"
    first = mixed.result(60)
    assert first[0][0] == "LoadTimeout"
    patient = [got for got, _ in first[1:]] + [g for a in asked for g, _ in a.result(20)]
    assert len(patient) == 50 and len(set(patient)) == 1 and patient[0].startswith(key)
    assert total(workers, key) == 1


def test_the_others_get_the_value_when_the_first_caller_is_cancelled(fleet):
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, backup, (other,) = by_rank(workers, "first")
    with loads_held(owner):
        first = other.ask("give_up", "avalue", ["first"], 1.5)
        until(lambda: owner("loaded").get("first"))
        asked = [w.ask("many", "avalue", ["first"] * 3) for w in workers]
        assert first.result(60) == 1
    for answer in asked:
        for got in answer.result(10):
            assert got["value"] == f"first by {owner.pid}"
    assert total(workers, "first") == 1


def test_cancelled_callers_do_not_make_a_peer_look_silent(fleet):
    workers = fleet(2)
    owner, other = workers
    keys = owner("owned", 101, "hangup")
    before = other("stats")
    with loads_held(owner):
        assert other("give_up", "avalue", keys[:100], 0.05) == 100
    got = other("alookup", "avalue", keys[100], 0, 0.0)
    assert got["value"] == f"{keys[100]} by {owner.pid}"
    after = other("stats")
    assert after["asks_silent"] == before["asks_silent"]
    assert after["asks_busy"] == before["asks_busy"]
    until(lambda: owner("stats")["flights"] == 0 and other("stats")["flights"] == 0)


def test_a_long_load_runs_once(fleet):
    """It takes much longer than PEER_TIMEOUT, and less than PEER_LOAD_TIMEOUT."""
    workers = fleet(4, PEER_LOAD_TIMEOUT="60")
    asked = [w.ask("many", name, [f"report-{name}"] * 2, 0, 4.0)
             for w in workers for name in ("value", "avalue", "plain")]
    for answer in asked:
        for got in answer.result(30):
            assert got.get("value", "").startswith("report-"), got
    for name in ("value", "avalue", "plain"):
        assert total(workers, f"report-{name}") == 1


def test_an_owner_queues_more_loads_than_it_has_threads(fleet):
    """The callers wait, and do not turn to another node."""
    workers = fleet(3)
    owner = workers[0]
    keys = owner("owned", 40, "forty")
    half = [w.ask("many", "value", part, 0, 0.3)
            for w, part in zip(workers[1:], (keys[:20], keys[20:]), strict=True)]
    for answer in half:
        for got in answer.result(20):
            assert got["value"].endswith(f"by {owner.pid}")
    assert sum(w("stats")["asks_busy"] for w in workers) == 0


def test_an_error_is_kept_only_with_a_negative_ttl(fleet):
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, _, _ = by_rank(workers, "bad")
    for w in workers:
        with pytest.raises(Failed, match="no bad"):
            w("lookup", "boom", "bad", 0.0)
    assert total(workers, "bad") == 3, "each call loads again"
    owner, backup, others = by_rank(workers, "kept")
    began = time.monotonic()
    for w in [*others, backup, owner] * 2:      # the first to ask is not the owner, which has to keep the error
        with pytest.raises(Failed, match="no kept"):
            w("lookup", "refused", "kept")
    loads = total(workers, "kept")
    assert 1 <= loads <= 1 + (time.monotonic() - began) // 3, "the error is kept for 3 s"
    time.sleep(3.2)
    with pytest.raises(Failed, match="no kept"):
        workers[1]("lookup", "refused", "kept")
    assert total(workers, "kept") == loads + 1


def test_a_value_that_is_too_large_to_share_still_reaches_its_caller(fleet):
    """It is counted, and the next caller loads for itself."""
    workers = fleet(2, PEER_TIMEOUT=PATIENT)
    key = a_key_of(workers[0], "huge")
    size = 33 << 20     # more than half of the memory
    assert workers[1]("lookup", "value", key, size)["value"].startswith(key)
    assert workers[0]("lookup", "value", key, size)["value"].startswith(key)
    assert sum(w("stats")["too_big"] for w in workers) > 0
    assert workers[1]("lookup", "value", a_key_of(workers[0], "small"))["tier"] in ("load", "owner")
    assert workers[1]("stats")["asks_silent"] == 0


def test_a_stale_value_is_returned_while_its_refresh_fails(fleet):
    """Nobody waits for the refresh. Once it succeeds, everybody gets the new value."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, backup, (other,) = by_rank(workers, "old")
    assert other("lookup", "aging", "old")["value"] == f"old#1 by {owner.pid}"
    for w in workers:
        w("switch", "fail", True)
    time.sleep(1.1)
    for _ in range(3):
        for w in workers:
            got = w("lookup", "aging", "old")
            assert got["value"] == f"old#1 by {owner.pid}" and got["stale"]
        time.sleep(0.3)
    until(lambda: owner("loaded")["old"] > 1)
    assert total([backup, other], "old") == 0
    with loads_held(owner):
        assert all(w("lookup", "aging", "old")["stale"] for w in workers)
    for w in workers:
        w("switch", "fail", False)
    until(lambda: not other("lookup", "aging", "old")["stale"])
    assert other("lookup", "aging", "old")["value"] != f"old#1 by {owner.pid}"


def test_a_popular_value_is_loaded_again_before_it_expires(fleet):
    """The function has `early=`. Nobody waits for these loads, and they end when nobody reads the key."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, _, _ = by_rank(workers, "hot")
    for w in workers:
        w("lookup", "hot", "hot")

    def is_refreshed_twice():
        assert all(w("lookup", "hot", "hot")["tier"] != "load" for w in workers), "a caller waited for a load"
        return owner("stats")["refreshes_early"] >= 2

    until(is_refreshed_twice)
    until(lambda: owner("stats")["entries"] == 0, what="it is refreshed although nobody reads it")
    assert total(workers, "hot") == owner("loaded")["hot"] == 1 + owner("stats")["refreshes_early"]


def test_callers_that_waited_together_have_asked_for_it(fleet):
    """Each has a copy then, and the owner hears no more of them. Still it loads the value again before the end."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, backup, (other,) = by_rank(workers, "hot")
    with loads_held(owner):
        calls = [worker.ask("lookup", "hot", "hot") for worker in (backup, other)]
        until_waiting([owner], 1)
    for call in calls:
        call.result(60)
    until(lambda: owner("stats")["refreshes_early"] >= 1)


def test_jitter_only_shortens_a_ttl(fleet):
    """So values that were loaded together do not all expire together."""
    workers = fleet(2, PEER_TIMEOUT=PATIENT)
    keys = [f"jitter{i}" for i in range(60)]
    for worker in workers:
        ttls = worker("ttls_ms", "uneven", keys)
        assert 400_000 < min(ttls) < 1_500_000 and 2_000_000 < max(ttls) <= 3_000_100, "from 500 to 3,000 s"
    assert all(total(workers, key) == 1 for key in keys)


# -- descriptors -----------------------------------------------------------------------------------


def test_joins_and_leaves_leak_no_descriptor(fleet, worker):
    """There are two hundred of them, and then five hundred questions at once."""
    workers = fleet(2)
    watched, other = workers
    rotating = [worker() for _ in range(3)]
    watched("lookup", "value", a_key_of(other, "first"))
    watched("many", "avalue", other("owned", 500, "many"))
    before = watched("descriptors")
    for answer in [w.ask("come_and_go", 35) for w in rotating]:
        answer.result(250)
    watched("many", "avalue", other("owned", 500, "again"))
    until(lambda: watched("descriptors") <= before + 8, what="descriptors leak")
    assert watched("lookup", "value", a_key_of(other, "after"))["value"]


# -- deletes and sets ------------------------------------------------------------------------------


def test_a_delete_reports_a_stopped_node(fleet):
    """Such a node is declared dead after 4 s, and then no report names it any more. So all deletes
    begin at once, and none of them first waits for the stopped node as the owner of its key."""
    workers = fleet(4, **WITHOUT_POSTS)
    owner, backup, (third, fourth) = by_rank(workers, "report")
    keys = [key for i in range(100) if third("owner_of", key := f"key{i}") != fourth.address][:3]
    for w in workers:
        w("lookup", "value", "report")
    stop(fourth)
    asked = third.ask("invalidate", "value", "report"), third.ask("delete_many", keys)
    for report in [answer.result(20) for answer in asked]:
        assert report["unreached"] == [fourth.address]
        assert sorted(report["acknowledged"]) == sorted(w.address for w in (owner, backup, third))
    for w in (owner, backup, third):
        assert not w("has", "value", "report")
    go_on(fourth)


def test_the_backup_runs_a_delete_when_the_owner_is_silent(fleet):
    """All other nodes drop the entry, and the report names the owner as not reached."""
    workers = fleet(4, **WITHOUT_POSTS)
    owner, backup, others = by_rank(workers, "run")
    for w in workers:
        w("lookup", "value", "run")
    stop(owner)
    report = others[0]("invalidate", "value", "run")
    assert report["unreached"] == [owner.address]
    assert sorted(report["acknowledged"]) == sorted(w.address for w in [backup, *others])
    go_on(owner)


def test_a_load_that_began_before_a_delete_is_stored_on_no_node(fleet):
    """Neither at the owner, nor at the backup, nor at a node that waited for it."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, backup, (other,) = by_rank(workers, "race")
    before = owner("stats")["served_loads"]
    owner("shut_gate")
    asked = [owner.ask("lookup", "value", "race")]
    until(lambda: owner("loaded").get("race"))
    asked += [w.ask("lookup", "value", "race") for w in (backup, other)]
    until(lambda: owner("stats")["served_loads"] == before + 2, what="not all of them wait for the load")
    assert other("invalidate", "value", "race")["unreached"] == []
    owner("open_gate")
    for answer in asked:
        assert answer.result(10)["value"] == f"race by {owner.pid}"
    assert total(workers, "race") == 1
    for w in workers:
        assert not w("has", "value", "race")
    other("lookup", "value", "race")
    assert total(workers, "race") == 2


def test_related_entries_are_deleted_with_their_page(fleet):
    """Any node may delete the page, also after its owner has changed. Deleting a channel does the same."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    for w in workers:
        w("alookup", "page", "site")
        w("alookup", "body", "site")
    assert workers[0]("invalidate_channel", "site")["unreached"] == []
    for w in workers:
        assert not w("has", "page", "site")
        assert not w("has", "body", "site")
    assert workers[1]("alookup", "body", "site")["value"] == "<p>site</p>"
    assert total(workers, "page site") == 2
    for name in ("site", "other", "third"):
        for w in workers:
            w("alookup", "page", name)
            w("alookup", "body", name)
    assert workers[2]("invalidate", "page", "site")["unreached"] == []
    next(w for w in workers if w.address == workers[0]("owner", "other"))("aclose")
    left = [w for w in workers if w("state") == "ready"]
    until(lambda: all(len(w("members")) == 2 for w in left))
    time.sleep(0.5)
    left[0]("invalidate", "page", "other")
    for name in ("site", "other"):
        for w in left:
            assert not w("has", "page", name)
            assert not w("has", "body", name)
    assert left[0]("has", "body", "third")
    assert left[1]("alookup", "body", "other")["value"] == "<p>other</p>"


def test_every_node_reads_a_value_that_was_set(fleet):
    """Owner and backup store the value, and all others drop their old one."""
    workers = fleet(4, PEER_TIMEOUT=PATIENT)
    for i, setter in enumerate(workers):
        for w in workers:
            w("get_or_load", f"set{i}")
        report = setter("put", f"set{i}", i)
        assert report["unreached"] == [] and len(report["acknowledged"]) == 4
        assert setter("get", f"set{i}")["value"] == i
        assert [w("get", f"set{i}")["value"] for w in workers] == [i] * 4


@pytest.mark.both_ways
def test_an_owner_ignores_a_set_that_it_reads_too_late(fleet):
    """The owner is stopped, so the backup sets the value, and later a newer one. When the owner goes on,
    it still finds the old set in its socket."""
    workers = fleet(4, PEER_TIMEOUT="0.4")      # short, so that the owner is not yet declared dead
    setter, owner = workers[0], workers[1]
    keys = [key for i in range(100) if setter("owner_of", key := f"late{i}") == owner.address][:8]
    for key in keys:        # also opens the connections
        until(lambda key=key: setter("put", key, "first")["unreached"] == [])
    stop(owner)
    for said in ("second", "third"):
        for told in [setter.ask("put", key, said) for key in keys]:
            assert owner.address in told.result(20)["unreached"]
    go_on(owner)
    until(lambda: owner("stats")["changes_late"], what="the owner read no late set")
    for _ in range(10):
        for w in workers:
            for key in keys:
                found = w("get", key)
                assert found is None or found["value"] == "third", (w is owner, found)
        time.sleep(0.1)
    assert setter("put", keys[0], "fourth")["unreached"] == []
    assert [w("get", keys[0])["value"] for w in workers] == ["fourth"] * 4


def test_sets_at_the_same_moment_leave_one_value_on_all_nodes(fleet):
    workers = fleet(4, PEER_TIMEOUT=PATIENT)
    for i in range(40):
        key = f"moment{i}"
        changes = [w.ask("put", key, n) for n, w in enumerate(workers[:3])]
        changes.append(workers[3].ask("delete", key) if i % 4 == 3 else workers[3].ask("put", key, 3))
        for told in changes:
            assert told.result(10)["unreached"] == []
        found = [w("get", key) for w in workers]
        values = {f and f["value"] for f in found}
        assert len(values) == 1, found


def test_a_node_does_not_accept_a_value_that_it_knows_to_be_deleted(fleet):
    """The owner is stopped during the delete. When it goes on, it answers with the old value until it has
    heard of the delete."""
    workers = fleet(4, **WITHOUT_POSTS)
    owner, others = workers[0], workers[1:]
    keys = [key for i in range(200) if others[0]("owner_of", key := f"before{i}") == owner.address][:12]
    for key in keys:
        until(lambda key=key: others[0]("put", key, "old")["unreached"] == [])
    stop(owner)
    for told in [others[0].ask("delete", key) for key in keys]:
        assert owner.address in told.result(20)["unreached"]
    time.sleep(3)           # so long the others do not ask a silent node
    asked = [w.ask("get", key) for key in keys for w in others]
    time.sleep(0.1)
    go_on(owner)
    for told in asked:
        assert told.result(20) is None


def test_a_backup_ignores_a_copy_that_it_reads_too_late(fleet):
    """The copy was sent to the stopped backup. Then the backup was declared dead and the key deleted. When
    the backup goes on, it empties its cache and only then finds the copy in its socket."""
    workers = fleet(3)
    keys = {}
    for i in range(60):
        owner, backup, (other,) = by_rank(workers, f"copy{i}")
        keys.setdefault((owner.address, backup.address), []).append(f"copy{i}")
    owner, backup, (other,) = by_rank(workers, max(keys.values(), key=len)[0])
    first, *late = keys[owner.address, backup.address][:7]
    owner("lookup", "value", first)     # opens the connection
    until(lambda: backup("lookup", "value", first)["tier"] == "local")
    stop(backup)
    for key in late:
        owner("lookup", "value", key)
    until(lambda: is_dead_for([owner, other], backup.address), what="it was not declared dead")
    for key in late:
        assert other("invalidate", "value", key)["unreached"] == []
    go_on(backup)
    joined(workers)
    for key in late:
        assert backup("lookup", "value", key)["value"]
        assert total(workers, key) == 2, "loaded once before the delete, and once after it"


# -- leaving ---------------------------------------------------------------------------------------


def test_a_node_that_closes_hands_off_its_entries(fleet):
    """So nothing is loaded again, even if there were no copies at backups."""
    for backup in ("true", "false"):
        workers = fleet(3, PEER_BACKUP=backup, PEER_TIMEOUT=PATIENT)
        keys = workers[0]("owned", 30, f"leave-{backup}")
        for got in workers[0]("many", "value", keys, 2000):
            assert got["value"]
        gone = workers[0].address
        workers[0]("aclose")
        until(lambda gone=gone, rest=workers[1:]: is_dead_for(rest, gone), what="the others still see it")
        for got in workers[1]("many", "value", keys, 2000):
            assert got["value"].endswith("." * 50) and got["tier"] != "load"
        for w in workers:
            w("aclose")


def test_an_owner_that_closes_finishes_its_loads(fleet):
    """Everybody who waits gets the value, and nobody loads it again."""
    workers = fleet(3, PEER_TIMEOUT=PATIENT)
    owner, backup, (other,) = by_rank(workers, "last")
    owner("shut_gate")
    asked = [w.ask("many", "value", ["last"] * 3) for w in (backup, other)]
    until(lambda: owner("loaded").get("last"))
    until_waiting(workers, 5)
    closing = owner.ask("aclose", 60)
    until(lambda: owner("state") == "draining")
    joined_before = other("stats")["loads_joined"]
    asked.append(other.ask("many", "value", ["last"]))
    until_waiting([other], joined_before + 1)
    owner("open_gate")
    for answer in asked:
        for got in answer.result(20):
            assert got["value"] == f"last by {owner.pid}", got
    closing.result(10)
    assert total(workers, "last") == 1

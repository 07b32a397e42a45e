"""The rules of peerage._coordination.leases.rules on simulated time, with everything that can go wrong: lost and late messages,
processes that stand still, machines that sleep, clocks that run unevenly, and an arbiter that stops, restarts, is
emptied, or returns in an older state.

No two nodes may ever hold the same lease. Each rule is also taken out, and then the simulation must find two.
When the faults end, each lease must get a holder again, however briefly the nodes wait or live.
PEERAGE_TEST_SEEDS sets the number of runs.
"""

import copy
import heapq
import itertools
import random

import pytest
from rig.seeds import seeds
from peerage._coordination.leases.rules import Pace, Session
from simple_arbiter import SimpleArbiter, State

pytestmark = pytest.mark.quick
SEEDS = seeds(200)
TTL = 15.0
PACE = Pace.of(TTL)._replace(poll=2.0)
NAMES = ("leader", "migrate")
LENGTH = 240.0
HABITS = ["waits", "gives up", "exits"]     # what a node does when it is refused
AGAIN_S = 4.0                               # until it asks again, or the next process does
STOPS_WITHIN = 0.25 * TTL       # how long work goes on after its lease has ended: less than a third of the ttl


class Node:
    def __init__(self, world):
        self.world, self.random = world, world.random
        self.machine, self.rate, self.booted = self.random.choice(world.machines)
        self.session = world.session(PACE, self.machine)
        self.habit = world.habit or self.random.choice(["waits", *HABITS])
        self.wall_ahead = self.random.uniform(-1, 1)
        self.frozen_until, self.slept = 0.0, 0.0
        self.waiting = None         # the round that has no answer yet
        self.working = {}           # name -> [epoch, until], by the world's time
        for name in NAMES:
            self.session.want(name)

    def clock(self):
        return (self.world.now - (self.slept if self.world.clock_sleeps else 0)) * self.rate + self.booted

    def act(self):
        """All that a process does when it gets processor time."""
        now = self.clock()
        self.lose(self.session.expire(now))
        for name, (epoch, _) in list(self.working.items()):
            if self.session.holds(name, epoch, now):
                self.working[name][1] = self.world.now + STOPS_WITHIN
                if self.random.random() < 0.03:
                    self.session.release(name, epoch)
                    del self.working[name]
                    self.session.want(name)
        if self.waiting is None and self.session.due_at() <= now:
            self.send(self.session.round(now, int((self.world.now + self.wall_ahead + 10) * 1000)))

    def send(self, round):
        self.waiting = round
        self.world.send(lambda: self.world.arrive(self, round))
        self.world.at(self.world.now + PACE.renew, lambda: self.give_up(round), self)

    def give_up(self, round):
        if self.waiting is round:
            self.waiting = None
            self.session.failed(self.clock())

    def answered(self, round, reply):
        if self.waiting is not round:       # the connection was closed
            return
        self.waiting = None
        news = self.session.answered(round, reply, self.clock())
        self.lose(news.lost)
        for name, epoch in news.granted.items():
            self.working[name] = [epoch, self.world.now + STOPS_WITHIN]
            self.world.granted(name, epoch)
        if round.wanted and not self.session.follows_up and self.habit != "waits":
            for name in NAMES:
                self.session.unwant(name)
            self.world.at(self.world.now + AGAIN_S, self.ask_again, self)

    def ask_again(self):
        if self.habit == "exits" and not self.session.claims and not self.session.has_changes():
            self.restart()
        for name in NAMES:
            if name not in self.session.claims:
                self.session.want(name)

    def restart(self):
        """A new process, which knows nothing."""
        self.session, self.waiting, self.working = self.world.session(PACE, self.machine), None, {}

    def lose(self, names):
        for name in names:                  # the work ends a little later, in World.check
            self.session.want(name)

    def works_on(self, name):
        if name not in self.working or self.world.now < self.frozen_until:
            return False
        epoch, until = self.working[name]
        return self.session.holds(name, epoch, self.clock()) or self.world.now < until


class World:
    """One run. It ends with an AssertionError if two nodes work on the same name."""

    def __init__(self, seed, session=Session, arbiter=SimpleArbiter, clock_sleeps=False, habit=None):
        self.random, self.session, self.clock_sleeps = random.Random(seed), session, clock_sleeps
        self.now, self.events, self.order = 0.0, [], itertools.count()
        self.arbiter, self.is_up, self.saved = arbiter(), True, State()
        self.epochs, self.grants = {}, 0
        self.habit, self.is_calm = habit, False
        self.machines = [(name, self.random.uniform(0.99, 1.01), self.random.uniform(0, 100)) for name in "xyz"]
        self.nodes = [Node(self) for _ in range(4)]

    def at(self, time, call, node=None):
        heapq.heappush(self.events, (time, next(self.order), call, node))

    def send(self, call, node=None):
        """Most messages are quick, some late, some lost."""
        kind = 0 if self.is_calm else self.random.random()
        if kind < 0.95:
            self.at(self.now + (self.random.uniform(0, 0.1) if kind < 0.8 else self.random.uniform(0, TTL)), call, node)

    def arrive(self, node, round):
        if self.is_up:
            reply = self.arbiter.ask(round)
            if reply is not None:
                self.send(lambda: node.answered(round, reply), node)

    def granted(self, name, epoch):
        self.grants += 1
        assert epoch > self.epochs.get(name, 0), f"{self.now:.1f}: an old epoch of {name}"
        self.epochs[name] = epoch

    def run(self):
        for i in range(int(LENGTH * 2)):
            self.at(i / 2, self.check)
        for time in range(10, int(LENGTH), 10):
            self.at(float(time), self.fault)
        return self.play()

    def recover(self, within):
        """The faults end, and all processes are killed and replaced. Returns the names that are then granted in time."""
        self.is_up = self.is_calm = True
        for node in self.nodes:
            node.restart()
            node.ask_again()
        before = dict(self.epochs)
        for i in range(int(within * 2)):
            self.at(self.now + i / 2, self.check)
        self.play()
        return {name for name in NAMES if self.epochs.get(name) != before.get(name)}

    def play(self):
        while self.events:
            time, _, call, node = heapq.heappop(self.events)
            if node is not None and time < node.frozen_until:
                self.at(node.frozen_until, call, node)      # in the old order
                continue
            self.now = time
            call()
        return self.grants

    def check(self):
        for node in self.nodes:
            if self.now >= node.frozen_until:
                node.act()
        for name in NAMES:
            workers = [i for i, node in enumerate(self.nodes) if node.works_on(name)]
            assert len(workers) < 2, f"{self.now:.1f}: {workers} work on {name}"

    def fault(self):
        kind = self.random.randrange(7)
        node = self.random.choice(self.nodes)
        if kind <= 1:
            length = self.random.uniform(1, 2 * TTL)
            node.frozen_until = self.now + length
            node.slept += length if kind else 0
        elif kind == 2:
            self.is_up = False
        elif kind == 3:
            self.saved = copy.deepcopy(self.arbiter.state)
        elif kind == 4:
            self.arbiter.restart(self.saved)
        elif kind == 5:
            self.arbiter.state = State()
        if kind > 2:
            self.is_up = True


def test_no_two_nodes_hold_a_lease():
    grants = [World(seed).run() for seed in SEEDS]
    assert sum(grants) > 8 * len(SEEDS)


def recovers(seed, **change):
    world = World(seed, **change)
    world.run()
    world.now = max(world.now, *(node.frozen_until for node in world.nodes))
    return world.recover(TTL + AGAIN_S + 4) == set(NAMES)


@pytest.mark.slow
@pytest.mark.parametrize("habit", HABITS)
def test_each_lease_is_granted_again_when_the_faults_end(habit):
    assert [seed for seed in SEEDS[:max(1, len(SEEDS) // 5)] if not recovers(seed, habit=habit)] == []


def turn(session, arbiter, now, wall_ms=0):
    """One round. Returns it with its reply."""
    round = session.round(now, wall_ms)
    reply = arbiter.ask(round)
    session.answered(round, reply, now)
    return round, reply


def opened(session):
    """An arbiter that has granted the lease to this session, at the time TTL."""
    arbiter = SimpleArbiter()
    session.want("leader")
    turn(session, arbiter, 0.0, 10**6)
    assert "leader" in turn(session, arbiter, TTL, 10**6)[1].granted
    return arbiter


def test_epochs_grow_although_clocks_step_back_and_the_arbiter_is_emptied():
    holder, taker = Session(PACE), Session(PACE)
    arbiter = opened(holder)
    epoch = holder.claims["leader"]
    arbiter.state = State()
    taker.want("leader")
    turn(taker, arbiter, TTL, 1000)
    turn(holder, arbiter, TTL + PACE.renew, 1000)       # it has lost the lease, and tells what it knows
    assert turn(taker, arbiter, 2 * TTL, 1000)[1].granted["leader"] > epoch


def test_a_late_request_does_not_turn_a_beat_back():
    """Somebody who saw the old beat long ago would take the lease of a live session."""
    holder, taker = Session(PACE), Session(PACE)
    arbiter = opened(holder)
    late, _ = turn(holder, arbiter, TTL + PACE.renew)
    taker.want("leader")
    turn(taker, arbiter, TTL + PACE.renew)
    turn(holder, arbiter, 2 * TTL)
    assert arbiter.ask(late) is None
    round, reply = turn(taker, arbiter, 2 * TTL + PACE.renew)
    assert round.wanted["leader"] == late.beat and not reply.granted


def test_a_session_that_needs_nothing_gives_up_an_arbiter_that_is_away():
    session = Session(PACE)
    opened(session)
    session.release("leader", session.claims["leader"])
    for now in range(int(TTL), int(3 * TTL), 2):
        if session.due_at() <= now:
            session.round(now, 0)
            session.failed(now)
    assert session.due_at() == float("inf")


def test_a_release_after_a_standstill_outlives_a_connection():
    session = Session(PACE)
    arbiter = opened(session)
    epoch = session.claims["leader"]
    assert session.expire(3 * TTL) == {"leader"}
    session.release("leader", epoch)
    session.round(3 * TTL, 0)
    session.failed(3 * TTL)
    turn(session, arbiter, 3 * TTL + PACE.poll)
    assert not arbiter.state.claims


def test_a_late_answer_keeps_no_lease():
    session = Session(PACE)
    arbiter = opened(session)
    session.want("migrate")
    late = session.round(TTL, 0)
    reply = arbiter.ask(late)
    assert reply.granted and session.expire(2 * TTL)
    session.answered(late, reply, 2 * TTL)
    turn(session, arbiter, 2 * TTL)
    assert set(arbiter.state.claims) == {"leader"}


def test_all_leases_of_a_dead_session_end_together():
    holder, taker = Session(PACE), Session(PACE)
    arbiter = opened(holder)
    holder.want("migrate")
    turn(holder, arbiter, TTL)
    taker.want("leader")
    turn(taker, arbiter, TTL)
    assert set(turn(taker, arbiter, 2 * TTL)[1].granted) == set(arbiter.state.claims) == {"leader"}


# -- each rule, taken out --------------------------------------------------------------------------


class CountsFromAnswer(Session):
    def answered(self, round, reply, now):
        return super().answered(round._replace(sent_at=now), reply, now)


class WorksForWholeTtl(Session):
    def __init__(self, pace, clock):
        super().__init__(pace._replace(work=pace.silent), clock)


class BelievesLateAnswers(Session):
    def answered(self, round, reply, now):
        round = round._replace(beat=round.beat._replace(session=self.id))
        return super().answered(round._replace(sent_at=max(round.sent_at, now - self.pace.work + 1)), reply, now)


class IgnoresTheList(Session):
    def _confirm(self, round, reply):
        self._confirmed_at = round.sent_at
        return set()


class TakesEarly(Session):
    def __init__(self, pace, clock):
        super().__init__(pace._replace(silent=pace.silent / 2), clock)


class TrustsAnyClock(Session):
    def __init__(self, pace, clock):
        super().__init__(pace, "the same")


class CountsEpochsFromOne(Session):
    def round(self, now, wall_ms):
        return super().round(now, 0)._replace(known_epoch=0)


class TakesWithoutComparing(SimpleArbiter):
    def ask(self, round):
        beats = self.state.beats
        wanted = {name: dead and dead._replace(number=beats.get(dead.session, 0))
                  for name, dead in round.wanted.items()}
        return super().ask(round._replace(wanted=wanted))


class GrantsAtOnceAfterItsStart(SimpleArbiter):
    def ask(self, round):
        self.state.run = self.run
        self.state.opening = ""
        return super().ask(round._replace(known_epoch=0))


@pytest.mark.slow
@pytest.mark.parametrize("change", [
    {"session": CountsFromAnswer}, {"session": WorksForWholeTtl}, {"session": BelievesLateAnswers},
    {"session": IgnoresTheList}, {"session": TakesEarly}, {"session": CountsEpochsFromOne},
    {"arbiter": TakesWithoutComparing}, {"arbiter": GrantsAtOnceAfterItsStart},
    {"session": TrustsAnyClock}, {"clock_sleeps": True},
], ids=lambda change: getattr(next(iter(change.values())), "__name__", "ClockSleeps"))  # fmt: skip
def test_without_one_rule_two_nodes_hold_a_lease(change):
    with pytest.raises(AssertionError, match="work on|old epoch"):
        for seed in range(20_000):
            World(seed, **change).run()


class SharesNothing(Session):
    def __init__(self, pace, clock):
        super().__init__(pace)


class ForgetsWhenItGivesUp(SharesNothing):
    def unwant(self, name):
        super().unwant(name)
        self._sightings = type(self._sightings)("")


@pytest.mark.parametrize("session, habit", [(ForgetsWhenItGivesUp, "gives up"), (SharesNothing, "exits")])
def test_without_sightings_a_lease_stays_vacant(session, habit):
    assert not all(recovers(seed, session=session, habit=habit) for seed in range(20))

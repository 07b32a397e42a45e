"""PostgreSQL as the arbiter. A round is one short transaction. It needs nothing that PgBouncer can't share between
clients, and the server's clock plays no part.

A renewal writes one row, that of the session. Everything else takes turns by locking the row of `peerage_arbiter`.
`Held.guard` locks the row of a lease in the application's own transaction. Such a lease can't be taken before that
transaction has ended, so a round passes over locked rows and never waits for them.

The application's role may be unable to create tables. So what the arbiter notes for itself is in `peerage_note` too, where
`fleet` is the label, a tab, and a topic: `server`, or `seen` and the subject of sightings.
"""

from __future__ import annotations

import contextlib
from typing import Any

from ._guard import LOCK
from ._postgres_names import StoredNames
from ._postgres_server import PostgresServer, cut, make_tables, socket_of, transaction
from ._sightings import OPENING
from .arbiter import AwayError
from .rules import Beat, Pace, Reply, Round

# A server that was restarted, or that took over from another one, may have lost its last transactions. Its start time
# tells. `run` begins with it, as earlier releases stored it: in the time zone and date style of a session.
# The note has it in UTC.
STATE = """
select run, opening, epoch, pg_postmaster_start_time()::text || ' ',
    (select text from peerage_note where fleet = %s and name = 'started'),
    to_char(pg_postmaster_start_time() at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US')
from peerage_arbiter where fleet = %s"""
RECORD = "insert into peerage_note values (%s, %s, %s) on conflict (fleet, name) do update set text = excluded.text"
CHANGE = """
update peerage_arbiter set run = %s, opening = %s, epoch = greatest(epoch, %s)
where fleet = %s and run = %s and opening = %s"""
HOLDERS = """
select l.name, l.session, coalesce(s.beat, 0) from peerage_lease l
left join peerage_session s on s.fleet = l.fleet and s.id = l.session
where l.fleet = %s and l.name = any(%s)"""
NOTE = """
insert into peerage_note select fleet, name, %s from peerage_lease
where fleet = %s and name = %s and epoch = %s
on conflict (fleet, name) do update set text = excluded.text"""
UNLOCKED = "select name from peerage_lease where fleet = %s and name = any(%s) for update skip locked"
RELEASE = """
delete from peerage_lease l using unnest(%s::text[], %s::bigint[]) as r (name, epoch)
where l.fleet = %s and l.name = r.name and l.epoch = r.epoch returning l.session"""
GRANT = """
insert into peerage_lease select %s, name, %s, epoch from unnest(%s::text[], %s::bigint[]) as g (name, epoch)
on conflict (fleet, name) do update set session = excluded.session, epoch = excluded.epoch"""
BEGIN = """
insert into peerage_session values (%s, %s, %s) on conflict (fleet, id) do update set beat = excluded.beat"""
UNLOCKED_OF = "select name from peerage_lease where fleet = %s and session = any(%s) for update skip locked"
END = """
delete from peerage_session s where s.fleet = %s and s.id = any(%s)
and not exists (select from peerage_lease l where l.fleet = s.fleet and l.session = s.id) returning s.id"""


class PostgresArbiter:
    """Its connection belongs to the thread that asks."""

    def __init__(self, url: str, label: str, ttl: float) -> None:
        self.pace = Pace.of(ttl)
        self._server, self._names = PostgresServer(url), StoredNames(label)
        self._connection: Any = None

    def ask(self, round: Round) -> Reply:
        try:
            if self._connection is None:
                self._connection = self._server.connect(self.pace.renew)
                make_tables(self._connection)       # `interrupt` can end it already
            stored = self._names.to_stored(self._connection, round)
            with transaction(self._connection, self.pace.renew):
                reply = _Transaction(self._connection, self._names.fleet, stored).answer()
            return self._names.from_stored(round, reply)
        except Exception as error:
            self.close()
            raise AwayError(self._server.url.explain(error)) from None

    def guard(self, name: str, session: str, epoch: int) -> tuple[str, tuple[Any, ...]]:
        """A query that finds the lease if this session still has it, and locks it."""
        return LOCK, (self._names.fleet, self._names.stored(name), session, epoch)

    def interrupt(self) -> None:
        """End the connection under a server that does not answer. libpq has no timeout for that."""
        with contextlib.suppress(Exception), socket_of(self._connection) as copy:
            cut(copy)

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None


class _Transaction:
    """One round. The names of its parts are those of rules.py."""

    def __init__(self, connection: Any, fleet: str, round: Round) -> None:
        self._run, self._fleet, self._round = connection.execute, fleet, round
        self._me = round.beat.session

    def answer(self) -> Reply:
        round = self._round
        has_turn = bool(round.notes or round.records or round.sightings or round.released or self._can_take())
        if has_turn:
            self._run("select from peerage_arbiter where fleet = %s for update", [self._fleet])
        opening, epoch = self._state()
        self._raise_beat()
        for name, (of, text) in round.notes.items():
            self._run(NOTE, [text, self._fleet, name, of])
        for name, text in round.records.items():
            self._run(RECORD, [self._fleet, name, text])
        kept = self._release() if round.released else {}
        granted = self._grant(epoch) if has_turn and not opening else {}
        notes = round.about()
        holders = {name: beat for name, beat in self._holders().items() if name not in granted and beat.session != self._me}
        subjects = {beat.session for beat in holders.values()} | ({OPENING} if opening else set())
        return Reply(
            granted, kept | self._claims() if round.whole else kept, holders,
            dict(self._run("select name, text from peerage_note where fleet = %s and name = any(%s)",
                           [self._fleet, notes])) if notes else {},
            max([epoch, *granted.values()]), opening, self._exchange_sightings(subjects))  # fmt: skip

    def _seen(self, subject: str) -> str:
        return f"{self._fleet}\tseen {subject}"

    def _exchange_sightings(self, subjects: set[str]) -> dict[str, str]:
        round, topics = self._round, {self._seen(subject): subject for subject in subjects}
        for subject in subjects & round.sightings.keys():
            self._run(RECORD, [self._seen(subject), round.clock, round.sightings[subject]])
        found = self._run("select fleet, text from peerage_note where fleet = any(%s) and name = %s",
                          [list(topics), round.clock]) if topics else ()  # fmt: skip
        return {topics[topic]: text for topic, text in found}

    def _forget_sightings(self, subjects: list[str]) -> None:
        if subjects:
            self._run("delete from peerage_note where fleet = any(%s)", [[self._seen(subject) for subject in subjects]])

    def _end_sessions(self, sessions: list[str]) -> None:
        """Those of them that have no lease left."""
        self._forget_sightings([session for session, in self._run(END, [self._fleet, sessions])])

    def _state(self) -> tuple[str, int]:
        """Is it opening, and the greatest epoch."""
        round, server = self._round, f"{self._fleet}\tserver"
        found = self._run(STATE, [server, self._fleet]).fetchone()
        if found is None:
            self._run("insert into peerage_arbiter values (%s, '', '', 0) on conflict do nothing", [self._fleet])
            found = self._run(STATE, [server, self._fleet]).fetchone()
        run, was_opening, epoch, started_local, noted, started = found
        is_known = bool(run) and (noted == started or run.startswith(started_local))
        opening = was_opening
        if not is_known or (round.known_epoch > epoch and not opening):
            opening = f"{self._me}-{round.beat.number}"
        elif opening == round.opened:
            opening = ""
        if opening != was_opening or round.known_epoch > epoch or noted != started:
            run_now = run if is_known else started_local
            changed = self._run(CHANGE, [run_now, opening, round.known_epoch, self._fleet, run, was_opening])
            if not changed.rowcount:        # somebody else was faster
                return self._state()
            self._run(RECORD, [server, "started", started])
            self._forget_sightings([] if opening else [OPENING])
        return opening, max(epoch, round.known_epoch)

    def _raise_beat(self) -> None:
        found = self._run("select beat from peerage_session where fleet = %s and id = %s", [self._fleet, self._me])
        row = found.fetchone()
        if row is not None and row[0] >= self._round.beat.number:
            raise AwayError("this request is late")
        if row is not None and self._round.whole:
            self._run("update peerage_session set beat = %s where fleet = %s and id = %s",
                      [self._round.beat.number, self._fleet, self._me])  # fmt: skip

    def _claims(self) -> dict[str, int]:
        """A statement of its own, after the beat was raised: it then sees what a taker did before."""
        return dict(self._run("select name, epoch from peerage_lease where fleet = %s and session = %s",
                              [self._fleet, self._me]))  # fmt: skip

    def _holders(self) -> dict[str, Beat]:
        wanted = list(self._round.wanted)
        found = self._run(HOLDERS, [self._fleet, wanted]) if wanted else ()
        return {name: Beat(session, number) for name, session, number in found}

    def _can_take(self) -> bool:
        """Is a wanted name free, or does its holder seem to be this session or dead?"""
        wanted, holders = self._round.wanted, self._holders()
        return len(holders) < len(wanted) or any(b.session == self._me or b == wanted[n] for n, b in holders.items())

    def _release(self) -> dict[str, int]:
        """Returns those that a guarded transaction still holds."""
        asked = self._round.released
        unlocked = self._unlocked(list(asked))
        released = {name: epoch for name, epoch in asked.items() if name in unlocked}
        sessions = self._run(RELEASE, [list(released), list(released.values()), self._fleet]).fetchall()
        self._end_sessions([session for session, in sessions])
        left = self._run("select name, epoch from peerage_lease where fleet = %s and name = any(%s)",
                         [self._fleet, list(asked)])  # fmt: skip
        return {name: epoch for name, epoch in left if asked[name] == epoch}

    def _unlocked(self, names: list[str]) -> set[str]:
        """Those that no guarded transaction holds. They are locked for this one."""
        return {name for name, in self._run(UNLOCKED, [self._fleet, names])}

    def _end_dead_sessions(self) -> None:
        """Free all that they have, but for the leases that a guarded transaction holds."""
        dead = {beat for beat in self._round.wanted.values() if beat is not None}
        if not dead:
            return
        # This waits for a renewal that is under way, and then finds its beat.
        beats = dict(self._run("select id, beat from peerage_session where fleet = %s and id = any(%s) order by id "
                               "for update", [self._fleet, [beat.session for beat in dead]]))  # fmt: skip
        ended = [session for session, number in dead if beats.get(session, 0) == number]
        names = [name for name, in self._run(UNLOCKED_OF, [self._fleet, ended])]
        self._run("delete from peerage_lease where fleet = %s and name = any(%s)", [self._fleet, names])
        self._end_sessions(ended)

    def _grant(self, epoch: int) -> dict[str, int]:
        self._end_dead_sessions()
        holders = self._holders()
        own = [name for name, beat in holders.items() if beat.session == self._me]
        names = self._round.wanted.keys() - holders.keys() | (self._unlocked(own) if own else set())
        if not names:
            return {}
        first = max(epoch + 1, self._round.wall_ms)
        granted = {name: first + i for i, name in enumerate(n for n in self._round.wanted if n in names)}
        self._run(GRANT, [self._fleet, self._me, list(granted), list(granted.values())])
        self._run(BEGIN, [self._fleet, self._me, self._round.beat.number])
        self._run("update peerage_arbiter set epoch = %s where fleet = %s", [max(granted.values()), self._fleet])
        return granted

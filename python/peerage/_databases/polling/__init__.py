"""Notices the writes of other programs: one worker reads PostgreSQL's table counters each second, and invalidates the
tables whose counters have moved.

The server counts a commit only after it has become visible. So a poll's invalidation follows the commit, as a writer's
own does, and the ledger decides the races (tables/__init__.py). It may follow late: a session reports its counts only
when it rests between transactions.

Counters only grow until the server restarts or resets them, and a snapshot records that too. So comparing with an older
snapshot, or two workers polling at once, costs misses and never hides a write. That is why the turn needs no arbiter.

    choice.py       which tables are polled
    source.py       what a database library provides
    counters.py     the queries of one poll
    snapshot.py     what differs between two polls
    reader.py       the thread that has the connection
    shared.py       the turn and the last snapshot, which the fleet keeps
    status.py       who polls and when that last succeeded, for monitoring
    poller.py       the thread that takes the turn, and invalidates
"""

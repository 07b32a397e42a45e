"""Notices the writes of other programs: one worker reads PostgreSQL's table counters each second, and invalidates the
tables whose counters have moved.

The server counts a commit only after it has become visible. So a poll's invalidation follows the commit, as that of a
watched writer does, and races are decided in the same way (tables/__init__.py). The invalidation may come late, because
a database session reports its counts only when it is idle between transactions.

A *snapshot* is what one poll has seen, and the *turn* is the right to poll, which one worker has at a time. Counters
only grow until the server restarts or resets them, and a snapshot records such events too. So comparing with an older
snapshot, or two workers polling at once, costs misses but never hides a write. That is why the turn needs no strict
lock.

    choice.py       which tables are polled
    source.py       what a database library provides
    counters.py     the queries of one poll
    snapshot.py     what differs between two polls
    reader.py       the thread that has the connection
    shared.py       the turn and the last snapshot, which the fleet keeps
    status.py       who polls and when that last succeeded, for monitoring
    poller.py       the thread that takes the turn, and invalidates
"""

"""Keeps results with `tables=True` right under a database lock. This header has the whole argument.

A commit frees its locks before it invalidates (tables/). That allows this race:

    1. A locks a concert, adds a ticket, and commits.
    2. B gets the lock, and the cached number of tickets.
    3. A invalidates that number. B has sold the same seat again.

A *holder* is a transaction that has locked or written in a watched database, or is SERIALIZABLE (`holders.py`).
sql/locks.py says what takes a lock, and `connection.py` follows that for each connection. These are the rules:

1. Before a commit, a writer *announces* its tables, unless its process has done so within RENEW_S. It renews that until
   it has invalidated them. An announcement is the confirmed delete of a key on which nothing depends, so it needs no
   message of its own, and a node of any release records it in its ledger (`announcements.py`).
2. A holder uses no result of a table that was announced within VALID_S. It also waits for nobody else's dependent run,
   because that run may be older than the lock, or may wait for it (`_cache/loading/spared.py`).
3. A process without peers sends nothing. It doubts only the tables that its own threads are committing.
4. A SERIALIZABLE transaction uses no result with `tables=True`, because the database must see its reads. It stores none
   either: a session that is made on demand does not exist yet when a hit spares its first query. SQLite is exempt,
   because it tracks no reads.
5. A run that still holds a lock of its own when it ends is not stored, because a hit would skip that lock. A lock that
   may outlast its transaction counts as held.
6. A later write of its transaction drops a held result that has read something unfollowed (`Transaction.keep`).
7. A holder reuses what it has computed itself, until it next locks, updates or deletes, or a statement fails. Only then
   can it have waited for another transaction (`own_results.py`).
8. After each lock or write, a guest asks the announcements' owner whether it has heard all news of a result's tables,
   before it uses that result. No writer waits for a guest, so its ledger can be late. Without an answer, it runs the
   function (`witnesses.py`).
9. Under gevent, no other greenlet runs during an announcement or a holder's lookup, unless the driver is cooperative.
   That greenlet could wait for the holder's lock, and block the whole thread (`cooperation.py`).
   The same goes for any cache call after a lock or write that peerage has seen. Such a call waits only for a run of
   this process that has itself yielded under a lock (`_cache/loading/locked_runs.py`).
10. For a caller that has only locked rows, a function with `around` runs on a thread or task of its own, which is a
    holder too. For other holders it runs in place, and raises if it has discarded their locks or writes (`around.py`).
    If its wait for a lock blocks gevent's hub, a thread cancels that statement at the timeout (`watchdog.py`).
11. `ignore_locks=True` waives rules 2, 4 and 8, except inside a dependent function without it (`waivers.py`).

So B is safe. It gets the lock after A's commit, and thus after all workers have confirmed A's announcement. When B
asks, either that announcement is still valid, or A has stopped renewing it, and then B has heard the invalidation.
An invalidation must not end an announcement early, because another writer may rely on the same one.

A node that has just started or stalled may lack an announcement. It doubts all tables until it has fetched the ledgers
of the others. A writer whose announcement fails commits all the same, as it does if its invalidation fails.

Assumptions about time. A writer does not stall for VALID_S - RENEW_S between its announcement and its invalidation. If
it dies there, the others notice that within the same time. The nodes' clocks of versions agree within a round-trip
time, but all leap forward when a host with a faster clock joins. So each process measures VALID_S on its own
monotonic clock.

What a transaction gets before its first lock is not covered. docs/data/transactions-and-rows.md lists those cases.
"""

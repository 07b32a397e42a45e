/* Restarts of whole hosts: no set value is lost, and none is reported missing, in whatever order the hosts stop and
 * start.
 *
 * A leaving worker hands its entries to its *heirs*. The *horizon* is the time for which tombstones are kept.
 *
 * 1. A fleet that has just started waits for its hosts (awaited_hosts.c).
 *
 *    The host that stopped last may have saved everything. So a worker that begins to stop saves the list of the
 *    other hosts, and its successors await them. A worker that waits says so in its SYNCs. Meanwhile nobody who hears
 *    that says "missing" (ownership/knowledge.h). A host is no longer awaited when
 *
 *      - it owns keys in a settled view, so that its files have been read and handed off;
 *      - PEERS has named it, and no longer does;
 *      - PEERS has never named it, and the fleet has its former number of hosts, since addresses may change;
 *      - a worker turns up that ran before the list was saved, and does not wait, so that the fleet has never stopped;
 *      - the fleet's oldest worker has run for START_WAIT_MS.
 *
 * 2. While the fleet is *short* of a host, set values are evicted last (shortage.c, store/crowding.h).
 *
 *    It is short while it has fewer hosts than it had within the horizon. Hosts are only counted, so a new one makes up
 *    for one that is away. The workers of a host stop and start one by one, so fewer workers count too, for a minute.
 *
 * 3. A worker that leaves saves the set values for which its heirs may have no room (spares.c).
 *
 *      a. An heir is *crowded* if the fleet is short, and set values take over half of the heir's cache. It says so in
 *         its answer to a HANDOFF. It will evict these values first, because no file has its own.
 *      b. The leaving worker then saves its set values, as *spares*. With a journal, it also does so if the fleet is
 *         short and an answer is missing. It saves no snapshot then, and the heir's evictions take values out of the
 *         journal.
 *      c. While spares exist, an evicted set value leaves a floor: a tombstone with its version (store/versions.h).
 *      d. The next worker of that host reads the spares, but not into its store. It offers each to its replicas.
 *      e. A replica takes a spare only if the last that it knows of the key is a floor of exactly that version.
 *
 *    So a spare needs proof that it is current, and the mere absence of a delete proves nothing. Any later write
 *    replaces the floor. If floors are lost in a crash, or have no room, values are lost, but no deleted value comes
 *    back.
 *
 * docs/dev/REPLICATION.md has the formats. Call these functions under the node's lock.
 */
#ifndef PEERAGE_REPLICATION_RESTARTS_H
#define PEERAGE_REPLICATION_RESTARTS_H

#include "core/replication/replication.h"

#define START_WAIT_MS 20000u

struct swim;

/* Return whether awaited_hosts_export has anything to save for the workers that start after this one: other hosts to
 * wait for, or a shortage of hosts. */
bool awaited_hosts_exist(struct replication *, uint64_t now_ms);
/* Encode the known hosts and any shortage for the workers that start after this one. Returns NULL if memory is
 * short. Call this before the node begins to drain. */
struct blob *awaited_hosts_export(struct replication *, uint64_t now_ms);
/* Await the hosts of a page that was exported `elapsed_ms` ago. Call it before the node joins, and before it imports
 * entries. Returns false if the page is malformed. */
bool awaited_hosts_import(struct replication *, struct span page, uint64_t elapsed_ms, uint64_t now_ms);
/* Compare the known hosts with PEERS. Call it for each new member list, and at each tick while the view awaits
 * hosts. */
void awaited_hosts_check_names(struct replication *, const struct swim *);

/* Return whether this node has spares to save after its handoff. */
bool spares_exist(const struct replication *);
/* Export the next page of spares. Returns NULL if the cursor is `done`, or memory is short. Imported spares are
 * freed as they are exported, so export only once, after the node has left. */
struct blob *spares_export(struct replication *, struct export_cursor *, uint64_t now_ms);
/* Let a drained node that stays a member drop the values that it has kept for spares_export. No write updates them, so
 * they must be gone if it owns keys again. */
void spares_release(struct replication *);
/* Keep a page that was exported `elapsed_ms` ago until its values have been offered. Returns false if it is malformed,
 * or memory is short. */
bool spares_import(struct replication *, struct span page, uint64_t elapsed_ms, uint64_t now_ms);
/* Prevent the spares whose keys have this prefix from being restored. A delete by pattern needs this: it lists only
 * the keys in the store, so an evicted value could otherwise come back as a spare. */
void spares_revoke(struct replication *, struct span prefix, uint64_t now_ms);

#endif

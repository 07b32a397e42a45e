/* Seeding: a new lineage has only the writes since it began. So each owner records the entries that it
 * has, a page at a time, as soon as its view has settled. When all have done so for the same placement,
 * the lineage is whole.
 *
 * Recent entries are seeded again when a member has vanished. As a caller it may have told a replica of a
 * write, and died before its append. Readers have seen that write, so it must last.
 */
#include "core/journal/journal_state.h"

/* Record the entries since `since_ms` that this node owns, and sync them. Returns false if the members have changed,
 * there is no room yet, or recording is off. In a new lineage, the watch lane may not have turned recording on yet. */
static bool seed(struct journal *j, struct port *port, struct scan *s, uint64_t since_ms)
{
    struct export_cursor cursor = {0};
    uint64_t lineage = s->files.lineage, changes = s->wal.changes;

    for (bool goes_on = keeps_rule(j, JOURNAL_RULE_SEED); goes_on;) {
        lock(port);
        bool may_record = wal_status(j->replication)->changes == changes && !j->is_interrupted && !j->fault;
        may_record &= wal_is_recording(j->replication);
        goes_on = may_record && wal_seed(j->replication, &cursor, since_ms, port->now_ms);
        unlock(port);
        if (!may_record || !append_all(j, port))
            return false;
        maintenance_sync_if_due(j, port);
    }
    maintenance_sync(j, port);
    return scan_take(j, port, s) && s->files.lineage == lineage && s->wal.changes == changes;
}

static bool may_seed(const struct journal *j, const struct scan *s)
{
    return s->files.has_live && s->is_candidate && s->is_settled && !scan_has_dead(j, s) && !scan_outsiders(s) &&
           s->wal.trouble == WAL_FINE && scan_is_running(s) && !s->barrier.is_provisional;
}

bool seed_all(struct journal *j, struct port *port, struct scan *s) { return may_seed(j, s) && seed(j, port, s, 0); }

void seed_unfiled(struct journal *j, struct port *port, struct scan *s)
{
    if (s->wal.unfiled_ms == NEVER_MS || !keeps_rule(j, JOURNAL_RULE_UNFILED))
        return;
    if (s->files.has_live && !(may_seed(j, s) && seed(j, port, s, s->wal.unfiled_ms)))
        return;
    lock(port);
    if (wal_status(j->replication)->changes == s->wal.changes)
        wal_seeded(j->replication);
    unlock(port);
}

void seed_round(struct journal *j, struct port *port, struct scan *s)
{
    if (s->files.is_whole || !may_seed(j, s))
        return;
    uint64_t digest = lineage_round(s, 0);
    if (j->maintenance.seeded != digest && !seed(j, port, s, 0))
        return;
    j->maintenance.seeded = digest;
    if (!lineage_finish_round(j, port, s, FILE_SEEDED, digest))
        return;
    lineage_touch(port, &(struct file){FILE_WHOLE, s->files.lineage, .place = PLACE_LIVE});
    lock(port);
    j->lanes |= LANE_WATCH;
    unlock(port);
}

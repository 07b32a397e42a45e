/* Seeding: a new lineage has only the writes since it began. So each owner records the entries that it
 * has, a page at a time, as soon as its view has settled. When all have done so for the same placement,
 * the lineage is whole.
 */
#include "core/journal/journal_state.h"

/* False: the members have changed, or there is no room yet. */
static bool seed(struct journal *j, struct port *port, struct sight *s)
{
    struct export_cursor cursor = {0};
    uint64_t lineage = s->files.lineage, changes = s->wal.changes;

    for (bool goes_on = keeps_rule(j, JOURNAL_RULE_SEED); goes_on;) {
        lock(port);
        bool is_same = wal_status(j->replication)->changes == changes && !j->is_interrupted && !j->fault;
        goes_on = is_same && wal_seed(j->replication, &cursor, port->now_ms);
        unlock(port);
        if (!is_same || !append_all(j, port))
            return false;
        chores_sync_if_due(j, port);
    }
    chores_sync(j, port);
    return sight_take(j, port, s) && s->files.lineage == lineage && s->wal.changes == changes;
}

void seed_round(struct journal *j, struct port *port, struct sight *s)
{
    if (!s->files.has_live || s->files.is_whole || !s->is_candidate || !s->is_settled || sight_has_dead(j, s) ||
        sight_outsiders(s) || s->wal.trouble != WAL_FINE)
        return;
    uint64_t digest = lineage_round(s, 0);
    if (j->chores.seeded != digest && !seed(j, port, s))
        return;
    j->chores.seeded = digest;
    if (!lineage_finish_round(j, port, s, FILE_SEEDED, digest))
        return;
    lineage_touch(port, &(struct file){FILE_WHOLE, s->files.lineage, .place = PLACE_LIVE});
    lock(port);
    j->lanes |= LANE_WATCH;
    unlock(port);
}

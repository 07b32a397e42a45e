/* After a crash, the handoff omits the entries that its receiver reads from the files.
 *
 * A crash moves keys, so each node owes the others a handoff. But every candidate also reads its own share of the
 * files, which is much cheaper. So the handoff waits for the end of that round, and then leaves old set values out:
 *
 *     this node begins to read --> it has finished --> each candidate has its marker for the present members
 *          the handoff waits, as long as there is progress             the handoff begins
 *
 * If the round ends in any other way, or takes too long, the handoff sends everything.
 */
#include "core/journal/journal_state.h"

/* Return whether the files have all set values, and each candidate can compute its share from the listing. */
static bool is_shared(const struct scan *s)
{
    return s->is_candidate && !s->is_guest && s->files.is_whole && !s->has_zones && !scan_has_others(s);
}

void shares_hold_handoff(struct journal *j, struct port *port, const struct scan *s, uint64_t task)
{
    if (!is_shared(s) || !keeps_rule(j, JOURNAL_RULE_ORPHANS)) {
        shares_release_handoff(j, port, s);
        return;
    }
    lock(port);
    if (!j->watch.shared_task)
        j->watch.shared_since_ms = port->now_ms;
    j->watch.shared_task = task;
    shares_note_progress(j, port->now_ms);
    unlock(port);
}

/* Other nodes may be slower. So the handoff waits for as long again as this node has taken, plus PEER_LOAD_TIMEOUT. */
void shares_note_progress(struct journal *j, uint64_t now_ms)
{
    uint64_t spent_ms = now_ms - min_u64(j->watch.shared_since_ms, now_ms);

    if (j->watch.shared_task)
        wal_hold_handoff(j->replication, now_ms + spent_ms + j->view->patience.limit_ms, now_ms);
}

void shares_release_handoff(struct journal *j, struct port *port, const struct scan *s)
{
    if (!j->watch.shared_task)
        return;
    bool have_all = is_shared(s) && lineage_is_round_done(s, FILE_RECOVERED, lineage_round(s, j->watch.shared_task));
    j->watch.shared_task = 0;
    lock(port);
    if (have_all && s->alarms == j->alarms)
        wal_note_all_recovered(j->replication, j->watch.shared_since_ms);
    wal_hold_handoff(j->replication, 0, port->now_ms);
    unlock(port);
}

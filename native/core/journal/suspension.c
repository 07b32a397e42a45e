/* Suspension: a node without access to the directory (core/roster) neither reads nor removes a file. While other nodes
 * use the directory, it appends nothing. When it regains access, it recovers first, and then records its own writes. */
#include "core/journal/journal_state.h"

/* Create a holder marker that belongs to no node, so that the candidates recover from the files. */
static void leave_orphan(struct journal *j, struct port *port)
{
    lineage_touch(port, &(struct file){FILE_HOLDER, .id = journal_random(j, port)});
}

/* Append the last records, and stop recording. An orphan makes the other partition recover again, since it may have
 * recovered before this last append. */
static void part(struct journal *j, struct port *port, const struct scan *s)
{
    append_all(j, port);
    if (j->log.opened_ms && s->files.has_live)
        leave_orphan(j, port);
    lock(port);
    j->apart_ms = s->now_ms;
    j->stats.state = JOURNAL_OFF;
    wal_set_mode(j->replication, WAL_OFF);
    unlock(port);
}

static void resume(struct journal *j, struct port *port, const struct scan *s)
{
    if (s->files.has_live)
        leave_orphan(j, port);
    lock(port);
    if (!j->is_excluded)
        wal_resume(j->replication, j->apart_ms);
    j->watch.has_returned = true;
    j->apart_ms = NEVER_MS;
    unlock(port);
}

void suspension_record_writes(struct journal *j, struct port *port)
{
    struct export_cursor cursor = {0};

    for (bool goes_on = j->watch.has_returned; goes_on;) {
        lock(port);
        goes_on = wal_seed(j->replication, &cursor, wal_status(j->replication)->unfiled_ms, port->now_ms);
        unlock(port);
        goes_on = append_all(j, port) && goes_on;
    }
    j->watch.has_returned = false;
}

bool suspension_follow(struct journal *j, struct port *port, const struct scan *s)
{
    if (s->access == ACCESS_GRANTED && j->apart_ms == NEVER_MS)
        return false;
    /* Keep the member marker. Without it, the others would void the files as soon as this node joins them. */
    if (j->config.is_wanted && !j->is_excluded && !names_find(&s->files, FILE_MEMBER, j->config.node_id)) {
        struct file marker = member_marker(j);
        lineage_touch(port, &marker);
    }
    if (s->access == ACCESS_APART && j->apart_ms == NEVER_MS) {
        roll_describe(j, port, s, false);
        part(j, port, s);
    }
    if (s->access == ACCESS_GRANTED)
        resume(j, port, s);
    lock(port);
    if (s->access == ACCESS_GRANTED)
        j->lanes |= LANE_WATCH;
    if (s->access == ACCESS_APART && s->alarms == j->alarms)
        journal_set_waits(j, VIEW_NONE_WAIT, port->now_ms);
    unlock(port);
    return true;
}

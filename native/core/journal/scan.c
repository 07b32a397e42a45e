/* A scan matches the member list with the files. Membership says who lives, and the markers say who shares the files. */
#include "core/journal/journal_state.h"

#define TRIES_MAX 4u

bool ids_has(const struct ids *ids, uint64_t id)
{
    for (uint32_t i = 0; i < ids->count; i++) {
        if (ids->at[i] == id)
            return true;
    }
    return false;
}

/* Add an id to the set. If memory is short, the id is not added. */
void ids_add(struct ids *ids, uint64_t id)
{
    uint64_t *at = ids_has(ids, id) ? NULL : mem_room(ids->at, ids->count, &ids->room, sizeof id);

    if (at) {
        ids->at = at;
        at[ids->count++] = id;
    }
}

static bool copy_members(const struct journal *j, struct scan *s)
{
    const struct member_list *list = j->view->list;
    const struct listed_member *self = list && list->self >= 0 ? &list->members[list->self] : NULL;

    s->count = 0;
    s->alarms = j->alarms;
    s->access = j->view->directory.access;
    s->wal = *wal_status(j->replication);
    s->barrier = barrier_status(j->replication, s->now_ms);
    s->marked_ms = j->roll.marked_ms;
    s->is_listed = self;
    s->is_candidate = self && self->candidate;
    s->is_guest = self && self->guest;
    s->is_draining = self && self->draining;
    s->is_settled = j->view->settled && !j->view->doubts;
    s->has_zones = self && list->has_zones;
    s->has_candidates = self && list->candidates;
    for (unsigned i = 0; self && i < list->count; i++) {
        const struct listed_member *m = &list->members[i];
        struct peer *peers = mem_room(s->peers, s->count, &s->room, sizeof *peers);
        if (!peers)
            return false;
        s->peers = peers;
        struct peer *p = &peers[s->count];
        *p = (struct peer){m->node_id, m->hash, m->self, m->candidate, m->guest, addr_same_host(&m->addr, &self->addr), .addr = m->addr};
        p->report = barrier_report_of(j->replication, m->node_id, &p->is_met);
        s->count += !m->observer;
    }
    return true;
}

static bool has_marker(struct port *port, const struct scan *s, uint64_t node_id, uint64_t boot_id)
{
    if (s->files.error)
        return port->call->exists(port, names_path(&(struct file){FILE_MEMBER, node_id, .detail = boot_id}).text);
    const struct file *found = names_find(&s->files, FILE_MEMBER, node_id);
    return found && found->detail == boot_id;
}

/* A node makes its member marker before it joins, and its holder marker afterwards. So the scan is repeated if the
 * members change while the folder is read. */
bool scan_take(struct journal *j, struct port *port, struct scan *s)
{
    for (unsigned tries = 0;; tries++) {
        lock(port);
        bool is_current = tries && s->alarms == j->alarms;
        s->now_ms = port->now_ms;
        bool is_copied = is_current || tries == TRIES_MAX || copy_members(j, s);
        unlock(port);
        if (is_current || tries == TRIES_MAX)
            break;
        if (!is_copied)
            s->files = (struct listing){.files = s->files.files, .room = s->files.room, .error = PORT_SCARCE};
        if (!is_copied || !names_list(port, s->files.digest, &s->files))
            break;
    }
    FOREACH_PEER(s, p) {
        p->is_insider = p->is_self || has_marker(port, s, p->node_id, j->config.boot_id) ||
                        (p->is_near && has_marker(port, s, p->node_id, 0));
    }
    return !s->files.error;
}

void scan_deinit(struct scan *s)
{
    names_deinit(&s->files);
    mem_free(s->peers);
}

const struct peer *scan_peer(const struct scan *s, uint64_t node_id)
{
    FOREACH_PEER(s, p) {
        if (p->node_id == node_id)
            return p;
    }
    return NULL;
}

bool scan_is_orphan(const struct journal *j, const struct scan *s, const struct file *f)
{
    return f->kind == FILE_HOLDER && f->id != j->config.node_id && !scan_peer(s, f->id);
}

bool scan_has_dead(const struct journal *j, const struct scan *s)
{
    FOREACH_FILE(&s->files, f) {
        if (scan_is_orphan(j, s, f) && f->id != GUESTS_ORPHAN)
            return true;
    }
    return false;
}

bool scan_has_others(const struct scan *s)
{
    FOREACH_PEER(s, p) {
        if (!p->is_insider && !p->is_guest)
            return true;
    }
    return false;
}

/* A guest is no outsider, although it may own keys without the files while there is no worker. Its writes are
 * recorded by whoever gets them next (replication/wal.h). */
bool scan_is_in_the_way(const struct scan *s, const struct peer *p)
{
    const struct listing *l = &s->files;
    bool keeps = p->report.files.flags & ROLL_KEEPS, is_heard = p->report.step != ROLL_UNHEARD;

    if (p->is_self || p->is_guest)
        return false;
    if (p->is_insider)          /* a worker of release 0.14.0 can't share files that have a roll */
        return is_heard && !keeps && scan_has_others(s);
    if (p->is_near || (l->error && (l->error != PORT_SCARCE || scan_is_running(s))))
        return true;
    /* The member may be a container that has left, or a host that has these very files through a mount or a copy. */
    if (names_find(l, FILE_MEMBER, p->node_id) || names_find(l, FILE_HOLDER, p->node_id))
        return true;
    return is_heard ? !keeps || (l->lineage && p->report.files.lineage == l->lineage) : l->has_live && !l->has_roll;
}

enum journal_state scan_outsiders(const struct scan *s)
{
    enum journal_state found = JOURNAL_OFF;

    FOREACH_PEER(s, p) {
        if (scan_is_in_the_way(s, p) && found != JOURNAL_OTHER_HOSTS)
            found = p->is_near && !p->is_insider ? JOURNAL_OUTSIDER : JOURNAL_OTHER_HOSTS;
    }
    return found;
}

bool scan_leads(const struct scan *s)
{
    FOREACH_PEER(s, p) {
        if (p->is_candidate && p->is_insider)
            return p->is_self;
    }
    return false;
}

/* The journal on several hosts. Each host's files mirror the memory of its own workers, so no host has every delete.
 * The files therefore count only together, and only if no worker has outlived the crash.
 *
 *   1. Each host's *roll* names the lineages of the other hosts (roll_names.c). It includes every journal that may
 *      have the delete of a value in these files.
 *   2. Files with a roll are read only when all on it are back, with the same roll. Nothing is served from them until
 *      all hosts have read (replication/barrier.h). Meanwhile the workers serve and append as if they had no files.
 *   3. An *elder*, a running worker with the same roll, ends that wait, because its handoff brings the entries. The
 *      files go on if it shares them. Otherwise they have missed writes, and are void once that handoff is over.
 *   4. They are also void as soon as the roll can't be completed, and after WAIT_MS.
 *   5. Files keep each tombstone while another host's may have an older value (strays.c). Those that are older than
 *      another host's tombstones, as a restored backup may be, are void.
 *   6. A recovery drops all one-time codes, because any host may have lost the last record of one.
 *
 *                surveyed           this host has read        all have            the handoff is over
 *     UNREADY -------------> PARKED -------------------> READ ---------> SHARING ----------------------> RUNNING
 *      |  ^                    ^                          |                 |                             ^  ^
 *      |  |                    '------ a new attempt -----'-----------------'                             |  |
 *      |  '--- the elder is lost --- FOLLOWING ------------- the handoff is over -------------------------'  |
 *      '--------- an elder ------------^                                                  the files are void -'
 *
 * A worker that joins late goes to SHARING or FOLLOWING from any earlier step.
 */
#include "core/journal/journal_state.h"

#define WAIT_MS 300000u

static_assert(WAIT_MS < HORIZON_MS / 2, "the deletes during the wait still have their tombstones when the files are read");

static void enter(struct journal *j, struct port *port, const struct scan *s, enum roll_step step)
{
    lock(port);
    barrier_enter(j->replication, &s->barrier.own, step, port->now_ms);
    unlock(port);
}

bool roll_describe(struct journal *j, struct port *port, const struct scan *s, bool keeps)
{
    const struct listing *l = &s->files;
    struct roll_files files = s->barrier.own.files;
    bool has_ended = !l->error && files.lineage && files.lineage != l->lineage;

    if (!l->error) {
        files = (struct roll_files){l->lineage, has_ended ? files.lineage : files.former, roll_digest(l), l->stray_ms, l->forgot_ms,
                                    (l->has_roll ? ROLL_NAMES : 0u) | (l->is_whole ? ROLL_WHOLE : 0u)};
    }
    files.flags = (files.flags & (ROLL_NAMES | ROLL_WHOLE)) | (keeps ? ROLL_KEEPS : 0u) | (j->config.is_durable ? ROLL_DURABLE : 0u);
    /* A node in SHARING needs its files no more. The step comes first, so that no report has new files and an old step. */
    bool runs = !l->error && (has_ended || !l->has_roll) && s->barrier.own.step != ROLL_SHARING;
    lock(port);
    if (runs)
        barrier_enter(j->replication, &s->barrier.own, ROLL_RUNNING, port->now_ms);
    bool is_described = !runs || barrier_status(j->replication, port->now_ms).own.step == ROLL_RUNNING;
    bool has_changed = !is_described || barrier_describe(j->replication, &files, port->now_ms);
    unlock(port);
    return has_changed || (runs && !scan_is_running(s));
}

/* Which hosts have returned. */

static bool is_other_worker(const struct peer *p) { return !p->is_self && !p->is_guest; }

/* Return whether the member has the same roll as this node, and takes part in the same recovery attempt. */
static bool is_comrade(const struct scan *s, const struct peer *p)
{
    return is_other_worker(p) && p->report.files.digest == s->barrier.own.files.digest && p->report.attempt == s->barrier.own.attempt;
}

static bool has_comrade_at(const struct scan *s, enum roll_step step)
{
    FOREACH_PEER(s, p) {
        if (p->is_candidate && is_comrade(s, p) && p->report.step == step)
            return true;
    }
    return false;
}

/* Return whether an owner of the named host has reached this step. */
static bool has_reached(const struct scan *s, const struct file *name, enum roll_step step)
{
    FOREACH_PEER(s, p) {
        if (p->is_candidate && is_comrade(s, p) && p->report.files.lineage == name->id && p->report.step >= step &&
            p->report.step <= ROLL_SHARING)
            return true;
    }
    return false;
}

/* Return whether all hosts have reached the step, and note the addresses of those that have not. */
static bool have_all_reached(struct journal *j, struct port *port, const struct scan *s, enum roll_step step)
{
    struct journal_hosts awaited = {.count = 0};

    FOREACH_NAME(&s->files, name) {
        if (!has_reached(s, name, step) && awaited.count < ARRAY_COUNT(awaited.at))
            awaited.at[awaited.count++] = roll_address_of(port, name);
    }
    lock(port);
    j->roll.awaited = awaited;
    unlock(port);
    return !awaited.count;
}

static bool has_unheard_worker(const struct scan *s)
{
    FOREACH_PEER(s, p) {
        if (is_other_worker(p) && p->report.step == ROLL_UNHEARD)
            return true;
    }
    return false;
}

/* Return whether each host on the roll has a worker among the members. A worker that has not reported its lineage yet
 * may belong to any host. */
static bool may_all_be_back(const struct scan *s)
{
    bool are_all_back = true;

    FOREACH_NAME(&s->files, name) {
        bool is_back = false;
        FOREACH_PEER(s, p) {
            bool is_undescribed = p->report.step <= ROLL_UNREADY && !p->report.files.lineage;
            is_back |= is_other_worker(p) && (p->report.files.lineage == name->id || is_undescribed);
        }
        are_all_back &= is_back;
    }
    return are_all_back;
}

/* Files that can't be used. */

/* Return whether a worker may have crashed. If all have stopped gracefully, handoffs or snapshots have their entries. */
static bool may_have_crashed(const struct journal *j, const struct scan *s)
{
    FOREACH_FILE(&s->files, f) {
        bool is_marker = f->kind == FILE_MEMBER || (f->kind == FILE_HOLDER && f->detail);
        if (is_marker && f->id != j->config.node_id && !scan_peer(s, f->id))
            return true;
    }
    return false;
}

/* Return whether a member shows that the roll will never be complete, or that these files are too old (rules 4 and 5). */
static bool disproves_roll(const struct scan *s, const struct peer *p)
{
    const struct roll_files *own = &s->barrier.own.files, *theirs = &p->report.files;

    if (!is_other_worker(p) || p->report.step == ROLL_UNHEARD || p->is_insider)
        return false;
    if (theirs->digest == own->digest)
        return s->barrier.own.step != ROLL_UNREADY && theirs->forgot_ms && theirs->forgot_ms + STRAY_SLACK_MS > own->stray_ms;
    return roll_has(&s->files, theirs->lineage) || roll_has(&s->files, theirs->former) || p->report.step == ROLL_SHARING;
}

static bool is_left_behind(const struct scan *s)
{
    bool is_disproved = !roll_is_satisfiable(&s->files);

    FOREACH_PEER(s, p)
        is_disproved |= disproves_roll(s, p);
    return is_disproved || (s->is_candidate && s->barrier.waited_ms > WAIT_MS && !s->barrier.is_provisional && !has_unheard_worker(s));
}

/* Return whether another process that shares the files may run, or know an elder. */
static bool may_have_running_sibling(const struct scan *s)
{
    FOREACH_PEER(s, p) {
        if (is_other_worker(p) && p->is_insider && (p->report.step == ROLL_UNHEARD || p->report.step >= ROLL_SHARING))
            return true;
    }
    return false;
}

/* Void the files if they can't be used, and return whether that was tried. A node that has no member list yet can't tell
 * whether a sibling runs, unless it finds no marker at all. */
static bool void_if_useless(struct journal *j, struct port *port, const struct scan *s)
{
    bool has_crashed = may_have_crashed(j, s);

    if (may_have_running_sibling(s) || (has_crashed && !(s->has_candidates && is_left_behind(s))))
        return false;
    if (lineage_void(j, port, false) == 0 && has_crashed)
        port->call->tell(port, NEWS_LEFT_BEHIND);
    return true;
}

/* The steps. */

/* Read this node's share, and enter READ once all workers of the host have. */
static enum look read_share(struct journal *j, struct port *port, struct scan *s)
{
    const struct roll_report *own = &s->barrier.own;

    if (j->roll.attempts_read <= own->attempt) {
        lock(port);
        bool may_read = barrier_begin_reading(j->replication, own, port->now_ms);
        unlock(port);
        if (may_read && recover_share(j, port, s) == RECOVERY_DONE)
            j->roll.attempts_read = own->attempt + UINT64_C(1);
        return LOOK_AGAIN;
    }
    if (lineage_finish_round(j, port, s, FILE_RECOVERED, lineage_round(s, own->attempt)))
        enter(j, port, s, ROLL_READ);
    return LOOK_SOON;
}

/* The files may lack any delete after their last record, so from then on all their values are strays. */
static enum look get_ready(struct journal *j, struct port *port, struct scan *s)
{
    if (!j->roll.has_survey)
        recover_share(j, port, s);
    else if (s->is_guest || s->barrier.rests)
        return LOOK_DONE;
    else if (s->files.stray_ms <= j->roll.ran_ms)
        enter(j, port, s, ROLL_PARKED);
    else
        strays_mark(j, port, s, j->roll.ran_ms);
    return LOOK_AGAIN;
}

static enum look follow_elder(struct journal *j, struct port *port, const struct scan *s)
{
    if (s->barrier.own.step != ROLL_FOLLOWING)
        enter(j, port, s, ROLL_FOLLOWING);
    else if (!s->is_candidate || !s->barrier.is_placed)
        return LOOK_SOON;
    else if (s->barrier.elder == ELDER_SIBLING)
        enter(j, port, s, ROLL_RUNNING);
    else
        lineage_void(j, port, false);
    return LOOK_AGAIN;
}

enum look roll_follow(struct journal *j, struct port *port, struct scan *s)
{
    enum roll_step step = s->barrier.own.step;

    if (step == ROLL_RUNNING || step == ROLL_SHARING)
        return LOOK_DONE;
    lock(port);
    barrier_note_presence(j->replication, may_all_be_back(s), port->now_ms);
    unlock(port);
    if (s->is_guest)
        return s->is_candidate && step == ROLL_UNREADY ? get_ready(j, port, s) : LOOK_DONE;
    if (s->is_candidate && step < ROLL_SHARING && has_comrade_at(s, ROLL_SHARING)) {
        enter(j, port, s, ROLL_SHARING);
        return LOOK_AGAIN;
    }
    if (s->barrier.elder)
        return follow_elder(j, port, s);
    if (step == ROLL_FOLLOWING) {
        enter(j, port, s, ROLL_UNREADY);
        return LOOK_AGAIN;
    }
    if (void_if_useless(j, port, s))
        return LOOK_AGAIN;
    if (!s->is_candidate)
        return LOOK_DONE;
    if (step == ROLL_UNREADY)
        return get_ready(j, port, s);
    if (step == ROLL_READ && have_all_reached(j, port, s, ROLL_READ)) {
        enter(j, port, s, ROLL_SHARING);
        return LOOK_AGAIN;
    }
    if (s->barrier.is_provisional)
        return read_share(j, port, s);
    bool are_all_ready = !has_unheard_worker(s) && !has_comrade_at(s, ROLL_UNREADY) && !has_comrade_at(s, ROLL_FOLLOWING);
    return have_all_reached(j, port, s, ROLL_PARKED) && are_all_ready ? read_share(j, port, s) : LOOK_DONE;
}

enum journal_state roll_state(const struct scan *s, bool *is_durable)
{
    enum roll_step step = s->barrier.own.step;
    bool is_whole = s->files.is_whole && roll_is_satisfiable(&s->files);

    if (step <= ROLL_SHARING && !s->is_guest && s->barrier.elder == ELDER_NONE)
        return JOURNAL_OTHER_HOSTS;
    is_whole &= step == ROLL_RUNNING || s->barrier.elder == ELDER_SIBLING;
    FOREACH_NAME(&s->files, name) {
        bool is_kept = false;
        FOREACH_PEER(s, p) {
            const struct roll_files *theirs = &p->report.files;
            if (p->is_guest || theirs->lineage != name->id || p->report.step != ROLL_RUNNING)
                continue;
            is_kept |= theirs->digest == s->barrier.own.files.digest && theirs->flags & ROLL_WHOLE;
            *is_durable &= (theirs->flags & ROLL_DURABLE) != 0;
        }
        is_whole &= is_kept;
    }
    return is_whole ? JOURNAL_WHOLE : JOURNAL_FILLING;
}

/* The barrier of a recovery on several hosts. The rule numbers refer to barrier.h. */
#include "core/replication/replication_state.h"

#define PROGRESS_EVERY_MS 250u
#define REST_TIMEOUTS 2u        /* after rule 5, a node serves for this many PEER_LOAD_TIMEOUTs */

/* Reports. */

static void announce(struct replication *r)
{
    r->barrier.own.serial++;
    r->wal.status.reports++;
    FOREACH_PARTNER(r, p)
        sync_soon(r, p);
}

static void set_step(struct replication *r, enum roll_step step)
{
    r->barrier.own.step = step;
    announce(r);
    awaited_hosts_tick(r);
}

/* Look for elders (barrier.h), and decide whether the journal must record everything that this node stores. */
static void follow_reports(struct replication *r)
{
    struct barrier *b = &r->barrier;
    const struct roll_files *own = &b->own.files;

    r->wal.mirrors = own->flags & ROLL_NAMES;
    FOREACH_PARTNER(r, p) {
        const struct roll_files *theirs = &p->roll.report.files;
        bool is_sibling = own->lineage && theirs->lineage == own->lineage;
        if (p->member->guest)
            continue;
        r->wal.mirrors |= !is_sibling && member_list_is_elsewhere(r->view->list, p->member);
        if (p->roll.report.step != ROLL_RUNNING || !own->lineage || b->elder == ELDER_SIBLING)
            continue;
        if (is_sibling || theirs->digest == own->digest)
            b->elder = is_sibling ? ELDER_SIBLING : ELDER_ELSEWHERE;
    }
    if (b->elder)
        b->elder_lost_ms = r->now_ms;
}

bool barrier_describe(struct replication *r, const struct roll_files *files, uint64_t now_ms)
{
    if (memcmp(files, &r->barrier.own.files, sizeof *files) == 0)
        return false;
    r->now_ms = max_u64(r->now_ms, now_ms);
    r->barrier.own.files = *files;
    follow_reports(r);
    announce(r);
    return true;
}

void barrier_note_presence(struct replication *r, bool may_all_be_back, uint64_t now_ms)
{
    r->now_ms = max_u64(r->now_ms, now_ms);
    r->barrier.may_all_be_back = may_all_be_back;
    awaited_hosts_tick(r);
}

void barrier_put_report(const struct replication *r, struct writer *w)
{
    const struct roll_report *own = &r->barrier.own;

    put_u8(w, (uint8_t)own->step);
    put_u8(w, (uint8_t)own->files.flags);
    put_u32(w, own->serial);
    put_u32(w, own->attempt);
    /* An emptied node's files are about to be removed, so report no lineage, which keeps them off all rolls. */
    put_u64(w, r->wal.status.trouble == WAL_EMPTIED ? 0 : own->files.lineage);
    put_u64(w, own->files.former);
    put_u64(w, own->files.digest);
    put_u64(w, own->files.stray_ms);
    put_u64(w, own->files.forgot_ms);
}

struct roll_report barrier_take_report(struct reader *in)
{
    struct roll_report report = {.step = ROLL_RUNNING};

    if (reader_left(in) < ROLL_REPORT_BYTES)
        return report;
    report.step = (enum roll_step)min_u64(take_u8(in), ROLL_RUNNING);
    report.files.flags = take_u8(in);
    report.serial = take_u32(in);
    report.attempt = take_u32(in);
    report.files.lineage = take_u64(in);
    report.files.former = take_u64(in);
    report.files.digest = take_u64(in);
    report.files.stray_ms = take_u64(in);
    report.files.forgot_ms = take_u64(in);
    return report;
}

struct roll_report barrier_report_of(const struct replication *r, uint64_t node_id, bool *is_met)
{
    const struct partner *p = partners_find(r, node_id);

    *is_met = p && partner_is_met(p);
    return p ? p->roll.report : (struct roll_report){.step = ROLL_UNHEARD};
}

struct barrier_status barrier_status(struct replication *r, uint64_t now_ms)
{
    const struct barrier *b = &r->barrier;
    int64_t since_ms = b->elder_lost_ms ? (int64_t)b->elder_lost_ms : r->side.born_ms;

    r->now_ms = max_u64(r->now_ms, now_ms);
    return (struct barrier_status){
        .own = b->own, .elder = b->elder, .is_provisional = r->view->is_provisional, .rests = r->now_ms < b->rest_until_ms,
        .is_placed = handoff_is_over(r) && partners_are_owed_nothing(r) && !r->view->is_provisional,
        .cleaned_ms = r->cleaned_ms, .waited_ms = (uint64_t)((int64_t)r->now_ms - since_ms),
        .clock_ms = versions_now(r) >> VERSION_TIME_SHIFT,
    };
}

/* Attempts. */

static uint64_t count_losses(const struct replication *r)
{
    return store_tombstones(r->store, true)->forgotten + r->stats.times_emptied;
}

static void note_progress(struct replication *r)
{
    r->barrier.progress_ms = r->now_ms;
    patience_note_progress(&r->view->patience, r->now_ms);
}

/* Make each evicted value, however old, leave a floor (a tombstone), because another host may have an older value. */
static void keep_all_floors(struct replication *r)
{
    r->floors_since_ms = 0;
    r->floors_until_ms = NEVER_MS;
    store_keep_floors(r->store, 0, NEVER_MS);
}

/* Make the node provisional, if it is not yet, and begin a new round of SYNCs. */
static void hold(struct replication *r)
{
    struct barrier *b = &r->barrier;

    if (!r->view->is_provisional) {
        b->has_lost_owner = false;
        b->losses = count_losses(r);
        b->begun_ms = r->now_ms;
        /* Another host may have older values, so the tombstones in the files get a new lifetime too (merge.c). */
        r->hosts.renews_until_ms = r->now_ms + r->config.horizon_ms / 2;
    }
    r->view->is_provisional = true;
    note_progress(r);
    partners_doubt(r);
    keep_all_floors(r);
}

/* Return the version clock as it was at a time in the past. */
static uint64_t version_at(const struct replication *r, int64_t at_ms)
{
    uint64_t now = versions_now(r);

    return now - min_u64(now, (uint64_t)((int64_t)r->now_ms - at_ms) << VERSION_TIME_SHIFT);
}

/* Drop all values that may have come from files. Another host may have finished meanwhile, with an earlier value than one
 * that was set since the crash. So such a value leaves a floor, or stays if it is from this attempt. */
static void drop_values(struct replication *r)
{
    uint64_t begun = version_at(r, (int64_t)r->barrier.begun_ms), born = version_at(r, r->side.born_ms);
    uint64_t cursor = 0, channel_hash;
    struct store_hit hit;
    struct span key;

    while ((cursor = store_walk(r->store, cursor, r->now_ms, &key, &channel_hash, &hit))) {
        bool is_replica = hit.is_set && !hit.is_copy;
        if (hit.gone || (is_replica && hit.version > begun))
            continue;
        if (is_replica && hit.version > born)
            store_delete_with_floor(r->store, key, r->now_ms);
        else
            store_delete(r->store, key);
    }
    sides_follow_drop(r);
}

static void begin_attempt(struct replication *r, uint32_t attempt)
{
    enum roll_step step = r->barrier.own.step;

    r->barrier.own.attempt = attempt;
    if (r->view->is_provisional) {
        r->view->is_provisional = false;
        drop_values(r);
        partners_doubt(r);
    }
    if (barrier_awaits_hosts(r))
        step = r->now_ms < r->barrier.rest_until_ms ? ROLL_UNREADY : ROLL_PARKED;
    set_step(r, step);
}

void barrier_hear(struct replication *r, struct partner *p, const struct roll_report *report)
{
    struct roll_report before = p->roll.report;

    if (report->serial < before.serial)
        return;
    p->roll.report = *report;
    r->wal.status.reports += report->serial != before.serial || report->step != before.step;
    if (report->attempt > r->barrier.own.attempt)
        begin_attempt(r, report->attempt);
    if (report->attempt > before.attempt && before.step != ROLL_UNHEARD)
        partners_owe(r, p, (struct hint){true, 0});     /* the partner may have dropped its values */
    if (report->serial != before.serial && r->view->is_provisional)
        note_progress(r);
    follow_reports(r);
}

static bool is_as_seen(const struct replication *r, const struct roll_report *seen)
{
    return seen->step == r->barrier.own.step && seen->attempt == r->barrier.own.attempt;
}

void barrier_enter(struct replication *r, const struct roll_report *seen, enum roll_step step, uint64_t now_ms)
{
    bool stays_in_attempt = step == ROLL_READ || step == ROLL_SHARING || (seen->step > ROLL_SHARING && step > ROLL_SHARING);

    if (!is_as_seen(r, seen) || step == seen->step)
        return;
    r->now_ms = max_u64(r->now_ms, now_ms);
    if (r->view->is_provisional && !stays_in_attempt)
        begin_attempt(r, seen->attempt + 1);
    if (step == ROLL_SHARING)
        hold(r);
    set_step(r, step);
}

bool barrier_begin_reading(struct replication *r, const struct roll_report *seen, uint64_t now_ms)
{
    r->now_ms = max_u64(r->now_ms, now_ms);
    if (is_as_seen(r, seen) && !r->view->is_provisional)
        hold(r);
    return is_as_seen(r, seen);
}

bool barrier_takes_page(struct replication *r, const struct roll_report *seen)
{
    r->barrier.reads++;
    return is_as_seen(r, seen);
}

bool barrier_is_broken(const struct replication *r)
{
    const struct member_list *list = r->view->list;
    bool owns_keys = list && list->self >= 0 && list->members[list->self].candidate;

    return r->view->is_provisional && (!owns_keys || r->barrier.has_lost_owner || r->barrier.losses != count_losses(r));
}

static bool takes_pages(const struct roll_report *report, uint32_t attempt)
{
    return report->step >= ROLL_SHARING && report->attempt == attempt && report->files.flags & ROLL_KEEPS;
}

bool barrier_lets_send(const struct replication *r, const struct partner *p)
{
    const struct roll_report *own = &r->barrier.own;

    return !r->view->is_provisional || (own->step >= ROLL_SHARING && takes_pages(&p->roll.report, own->attempt));
}

uint64_t barrier_page_id(const struct replication *r) { return r->view->is_provisional ? r->barrier.own.attempt + UINT64_C(1) : 0; }

bool barrier_admits(struct replication *r, const struct message *m)
{
    if (!m->delete_id)
        return true;
    if (!takes_pages(&r->barrier.own, (uint32_t)(m->delete_id - 1)) || m->placement != r->placement)
        return false;
    if (!r->view->is_provisional)
        hold(r);
    return true;
}

bool barrier_recovers_with(const struct replication *r, const struct partner *p)
{
    const struct roll_report *own = &r->barrier.own, *theirs = &p->roll.report;

    return own->files.flags & ROLL_NAMES && own->files.digest == theirs->files.digest && own->step <= ROLL_SHARING &&
           theirs->step <= ROLL_SHARING;
}

bool barrier_awaits_hosts(const struct replication *r)
{
    return r->barrier.own.step >= ROLL_PARKED && r->barrier.own.step <= ROLL_SHARING;
}

/* Limit an attempt to half of the horizon, because the tombstones that a recovery has renewed last only that long. */
static bool is_overdue(const struct replication *r)
{
    return r->now_ms >= r->barrier.progress_ms + r->config.patience_ms || r->now_ms >= r->barrier.begun_ms + r->config.horizon_ms / 2;
}

void barrier_follow(struct replication *r)
{
    struct barrier *b = &r->barrier;
    uint64_t work = b->reads + r->stats.taken + r->stats.handoff_pages;

    follow_reports(r);
    if (!r->view->is_provisional)
        return;
    if (work != b->work && r->now_ms >= b->work_ms + PROGRESS_EVERY_MS) {
        b->work = work;
        b->work_ms = r->now_ms;
        note_progress(r);
        announce(r);
    }
    if (is_overdue(r))
        b->rest_until_ms = r->now_ms + (uint64_t)REST_TIMEOUTS * r->config.patience_ms;
    if (is_overdue(r) || barrier_is_broken(r)) {
        begin_attempt(r, b->own.attempt + 1);
    } else if (b->own.step >= ROLL_SHARING && handoff_is_over(r)) {
        r->view->is_provisional = false;
        r->floors_since_ms = b->begun_ms;
        set_step(r, b->own.step == ROLL_SHARING ? ROLL_RUNNING : b->own.step);
    } else {
        keep_all_floors(r);
        partners_due(r, r->now_ms + PROGRESS_EVERY_MS);
    }
}

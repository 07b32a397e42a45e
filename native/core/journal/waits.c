/* The entry points that run under the node's lock: above all, when reads and writes must wait.
 *
 * Reads and writes wait as soon as entries may be missing from memory, before anybody has checked the files. The next
 * look at the files (watch.c) ends the wait, at once if it finds no orphan.
 */
#include "core/journal/journal_state.h"

void journal_set_waits(struct journal *j, enum view_waits waits, uint64_t now_ms)
{
    if (!keeps_rule(j, JOURNAL_RULE_WAIT))
        return;
    wal_set_waits(j->replication, waits, now_ms);
    if (waits != VIEW_SOME_WAIT)
        wal_lack_files(j->replication, waits == VIEW_ALL_WAIT, now_ms);
}

void journal_lack_files(struct journal *j, uint64_t now_ms)
{
    if (j->view->waits)
        wal_lack_files(j->replication, true, now_ms);
}

struct journal *journal_new(const struct journal_config *config, uint64_t now_ms)
{
    assert(config->node && config->seal && config->boot_id);
    struct journal *j = mem_zalloc(sizeof *j);

    if (!j)
        return NULL;
    j->config = *config;
    j->replication = node_replication(config->node);
    j->view = cache_view(node_cache(config->node));
    j->rendezvous = store_marks(cache_store(node_cache(config->node)))->hash;
    prng_seed(&j->prng, config->seed);
    j->log.writer.handle = PORT_FAILED;
    j->alarms = 1;
    j->started_ms = now_ms;
    j->apart_ms = NEVER_MS;
    j->stats.is_durable = config->is_durable;
    j->has_live = j->has_orphans = true;
    wal_set_mode(j->replication, keeps_rule(j, JOURNAL_RULE_APPEND) ? WAL_ON : WAL_UNAWAITED);
    wal_expect_clock(j->replication, true, now_ms);
    barrier_enter(j->replication, &(struct roll_report){.step = ROLL_RUNNING}, ROLL_UNREADY, now_ms);
    barrier_describe(j->replication, &(struct roll_files){.flags = config->is_wanted ? ROLL_KEEPS : 0}, now_ms);
    journal_set_waits(j, VIEW_ALL_WAIT, now_ms);
    return j;
}

void journal_free(struct journal *j)
{
    if (!j)
        return;
    chunks_close(&j->log.writer, NULL);
    names_deinit(&j->log.files);
    scan_deinit(&j->watch.scan);
    scan_deinit(&j->maintenance.scan);
    mem_free(j->watch.orphans.at);
    mem_free(j->watch.readers.at);
    mem_free(j->watch.results.at);
    mem_free(j->maintenance.unclaimed.at);
    mem_free(j);
}

static bool is_candidate(const struct member_list *list)
{
    return list && list->self >= 0 && list->members[list->self].candidate;
}

bool journal_is_guest(const struct journal *j)
{
    const struct member_list *list = j->view->list;

    return is_candidate(list) && list->members[list->self].guest;
}

/* Return whether this node answers requests for keys itself. A node that is no candidate does so only while there are
 * no candidates. */
static bool answers_for_keys(const struct member_list *list)
{
    return list && (is_candidate(list) || !list->candidates);
}

/* Return which requests must wait for a look at the files, given the members that are missing from `next`. If one of
 * two settled replicas ends, the other has all but the writes that it has missed. That is good enough for reads, but
 * not to spend a one-time code. */
static enum view_waits waits_for_departures(const struct view *v, const struct member_list *next)
{
    enum view_waits waits = VIEW_NONE_WAIT;
    bool is_whole = v->settled && !v->doubts && is_candidate(v->list);

    for (unsigned i = 0; v->list && i < v->list->count; i++) {
        const struct listed_member *m = &v->list->members[i];
        if (m->self || !m->standing.holds || member_list_has(next, &m->addr, m->node_id))
            continue;
        if (!(m->draining ? m->standing.done && is_candidate(v->list) : is_whole))
            return VIEW_ALL_WAIT;
        is_whole = false;
        waits = VIEW_SOME_WAIT;
    }
    return waits;
}

/* Note that there may be a new orphan: wake the watch lane, and make requests wait for its look. */
static void raise_alarm(struct journal *j, enum view_waits waits, const struct member_list *list, uint64_t now_ms)
{
    j->alarms++;
    j->lanes |= LANE_WATCH;
    if (!answers_for_keys(list) || j->is_excluded)
        journal_set_waits(j, VIEW_NONE_WAIT, now_ms);
    else if (waits > j->view->waits && (j->has_live || !is_obstacle(j->stats.state)))
        journal_set_waits(j, waits, now_ms);
}

void journal_members(struct journal *j, const struct member_list *next, uint64_t now_ms)
{
    const struct member_list *before = j->view->list;
    enum view_waits waits = waits_for_departures(j->view, next);
    bool was_seen = j->alarms == j->alarms_seen, may_have_orphans = j->has_orphans || !was_seen;

    assert(!next || next->self < (int)next->count);
    bool begins_to_own = is_candidate(next) && !is_candidate(before);
    if (begins_to_own) {
        bool is_calm = j->has_live && !may_have_orphans && !next->members[next->self].guest;
        waits = is_calm && waits != VIEW_ALL_WAIT ? VIEW_SOME_WAIT : VIEW_ALL_WAIT;
    }
    /* The last holder may leave in the middle of a lookup. */
    if (next && !next->candidates && (next->phase != PHASE_DRAINING || may_have_orphans))
        waits = VIEW_ALL_WAIT;
    raise_alarm(j, waits, next, now_ms);
    if (begins_to_own)
        journal_lack_files(j, now_ms);
    if (was_seen && waits == VIEW_NONE_WAIT)
        j->alarms_seen = j->alarms;
}

void journal_woke(struct journal *j, uint64_t since_ms, uint64_t now_ms)
{
    j->slept_ms = max_u64(j->slept_ms, now_ms - min_u64(since_ms, now_ms));
    j->woke_ms = now_ms;
    wal_woke(j->replication, now_ms);
    patience_note_progress(&j->view->patience, now_ms);
    if (j->view->waits == VIEW_ALL_WAIT)
        journal_set_waits(j, VIEW_SOME_WAIT, now_ms);     /* this restarts the time limit of the wait below */
    raise_alarm(j, VIEW_ALL_WAIT, j->view->list, now_ms);
}

unsigned journal_take_lanes(struct journal *j)
{
    const struct wal_status *wal = wal_status(j->replication);
    unsigned lanes = j->lanes;

    j->lanes = 0;
    if (wal->is_awaited && !j->is_appending && !j->room_retry_ms)
        lanes |= LANE_APPEND;
    if (wal->trouble != j->trouble_told || wal->holds != j->holds_told || wal->reports != j->reports_told)
        lanes |= LANE_WATCH;
    j->trouble_told = wal->trouble;
    j->holds_told = wal->holds;
    j->reports_told = wal->reports;
    return lanes;
}

struct journal_stats journal_stats(const struct journal *j)
{
    struct journal_stats stats = j->stats;
    enum wal_trouble trouble = wal_status(j->replication)->trouble;

    if (trouble == WAL_HANGS)
        stats.state = JOURNAL_FAILING;
    else if (trouble != WAL_FINE && stats.state == JOURNAL_WHOLE)
        stats.state = JOURNAL_FILLING;
    if (stats.state != JOURNAL_OTHER_HOSTS)
        stats.of_fleet = stats.state;
    stats.is_recovering |= j->view->is_provisional;
    return stats;
}

struct journal_hosts journal_awaited_hosts(const struct journal *j) { return j->roll.awaited; }

void journal_interrupt(struct journal *j) { j->is_interrupted = true; }

uint64_t journal_random(struct journal *j, struct port *port)
{
    lock(port);
    uint64_t random = prng_next(&j->prng) | 1;
    unlock(port);
    return random;
}

struct siphash_key journal_hash_key(struct journal *j, struct port *port)
{
    uint8_t key[16];

    if (!port->call->random(port, key, sizeof key)) {
        uint64_t numbers[2] = {journal_random(j, port), journal_random(j, port)};
        memcpy(key, numbers, sizeof key);
    }
    return siphash_key_of(key);
}

bool journal_goes_on(struct journal *j, struct port *port)
{
    lock(port);
    bool goes_on = !j->is_interrupted;
    unlock(port);
    return goes_on;
}

void journal_tell_verdict(struct port *port, enum chunk_verdict verdict)
{
    static const enum journal_news news[] = {
        [CHUNKS_DAMAGED] = NEWS_DAMAGED, [CHUNKS_OTHER_SECRET] = NEWS_OTHER_SECRET,
        [CHUNKS_OTHER_VERSION] = NEWS_OTHER_VERSION, [CHUNKS_UNREADABLE] = NEWS_UNREADABLE,
        [CHUNKS_NO_MEMORY] = NEWS_NO_MEMORY,
    };

    assert(verdict > CHUNKS_ENDED);
    port->call->tell(port, news[verdict]);
}

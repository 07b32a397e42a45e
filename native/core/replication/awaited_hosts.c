/* Waiting for the other hosts after the whole fleet has restarted (rule 1 of restarts.h).
 *
 * A node saves the list of hosts that it knows. After a restart, their files may hold any key. So the node reports a
 * key as missing only when those hosts have joined, or START_WAIT_MS has passed. */
#include "core/membership/host_names.h"
#include "core/replication/replication_state.h"
#include "core/replication/restarts.h"

#define FORMAT_VERSION 1u
#define HOST_BYTES 19u
#define POLL_MS 100u

#define FOREACH_HOST(r, h) for (struct known_host *h = (r)->hosts.at; h < (r)->hosts.at + (r)->hosts.count; h++)

static uint64_t wall_ms(const struct replication *r) { return r->wall_ahead_ms + r->now_ms; }
static bool is_worker(const struct listed_member *m) { return !m->guest && !m->observer; }
static bool is_owner(const struct listed_member *m) { return !m->guest && m->candidate; }
static bool is_overstaying_owner(const struct listed_member *m) { return m->overstays && m->candidate; }

static bool has_member(const struct member_list *list, const struct known_host *h, bool (*counts)(const struct listed_member *))
{
    for (const struct listed_member *m = list->members; m < list->members + list->count; m++) {
        if (counts(m) && addr_same_host(&m->addr, &h->addr))
            return true;
    }
    return false;
}

/* Add a host to the table, unless it is there already. If the table is full, the new host replaces the host that has
 * been away longest. If no host is away, the new host is not added. */
static void add_host(struct replication *r, const struct known_host *host)
{
    struct known_host *place = NULL;

    FOREACH_HOST(r, h) {
        if (addr_same_host(&h->addr, &host->addr))
            return;
        if (h->state == HOST_AWAY && (!place || h->left_ms < place->left_ms))
            place = h;
    }
    if (r->hosts.count < HOSTS_MAX)
        place = &r->hosts.at[r->hosts.count++];
    if (place)
        *place = *host;
}

/* Return whether some worker owns keys and is not overstaying. If so, overstaying workers keep no snapshots. */
static bool has_staying_owner(const struct member_list *list)
{
    for (const struct listed_member *m = list->members; m < list->members + list->count; m++) {
        if (is_owner(m) && !m->overstays)
            return true;
    }
    return false;
}

static void note_presence(struct replication *r, struct known_host *h)
{
    if (h->state == HOST_PRESENT)
        h->left_ms = r->now_ms;
    h->state = has_member(r->view->list, h, is_worker) ? HOST_PRESENT : HOST_AWAY;
    if (h->state == HOST_PRESENT)
        h->keeps_snapshot = has_member(r->view->list, h, is_overstaying_owner) && !has_staying_owner(r->view->list);
}

void awaited_hosts_follow(struct replication *r)
{
    const struct member_list *list = r->view->list;

    if (list && list->self >= 0) {
        /* Set the deadline of the wait at the first member list. A guest gets no deadline: it may outlive the
         * workers, and then waits whenever the next workers say that they wait. */
        if (!r->hosts.wait_until_ms)
            r->hosts.wait_until_ms = list->members[list->self].guest ? NEVER_MS : r->now_ms + START_WAIT_MS;
        for (const struct listed_member *m = list->members; m < list->members + list->count; m++) {
            if (is_worker(m) && member_list_is_elsewhere(list, m))
                add_host(r, &(struct known_host){.addr = m->addr, .state = HOST_PRESENT});
        }
        FOREACH_HOST(r, h) {
            if (h->state != HOST_AWAITED)
                note_presence(r, h);
        }
    }
    awaited_hosts_tick(r);
}

void awaited_hosts_check_names(struct replication *r, const struct swim *swim)
{
    const struct member_list *list = r->view->list;

    if (!list || list->self < 0)
        return;
    FOREACH_HOST(r, h) {
        if (h->state == HOST_PRESENT) {
            h->is_named = swim_names_host(swim, &h->addr);
            h->is_container = !h->is_named && (h->is_container || swim_roster_has_host(swim, &h->addr));
        } else if (h->state == HOST_AWAITED && h->is_named && !swim_may_name_host(swim, &h->addr)) {
            note_presence(r, h);
        }
    }
}

bool awaited_hosts_is_container(struct replication *r, const struct addr *addr)
{
    FOREACH_HOST(r, h) {
        if (h->is_container && addr_same_host(&h->addr, addr))
            return true;
    }
    return false;
}

/* Deciding whether to wait for other hosts. */

/* Return whether the partner is a worker that kept running while this host was stopped. Such a worker has received
 * the entries of all workers that left, so there is no need to wait for their hosts. */
static bool has_outlived_stop(const struct replication *r, const struct partner *p)
{
    return is_worker(p->member) && !p->member->draining && !p->sync.waits && p->member->started_ms < r->hosts.stopped_wall_ms;
}

/* Return whether the whole fleet was stopped before this node started, as far as this node knows. Also shorten the
 * wait for hosts, so that it counts from the start of the oldest worker.
 *
 * The result is false if a listed worker has kept running through the stop. That finding becomes permanent only once
 * the worker has answered, because the member list may still contain workers that have exited. */
static bool follow_elders(struct replication *r)
{
    bool has_stopped = r->hosts.stopped_wall_ms;

    FOREACH_PARTNER(r, p) {
        has_stopped &= !has_outlived_stop(r, p);
        if (!partner_is_met(p) || !is_worker(p->member) || p->member->draining)
            continue;
        uint64_t run_ms = min_u64(wall_ms(r) - min_u64(p->member->started_ms, wall_ms(r)), START_WAIT_MS);
        if (r->hosts.wait_until_ms != NEVER_MS)
            r->hosts.wait_until_ms = min_u64(r->hosts.wait_until_ms, r->now_ms + START_WAIT_MS - run_ms);
        if (has_outlived_stop(r, p))
            r->hosts.stopped_wall_ms = 0;
    }
    return has_stopped;
}

static bool has_arrived(const struct replication *r, const struct known_host *h)
{
    return r->view->settled &&
           (has_member(r->view->list, h, is_owner) || (!h->is_named && r->shortage.hosts >= r->hosts.count_at_stop));
}

/* Return whether any host is still awaited. First stop waiting for the hosts that have arrived, or for all hosts if
 * the wait is over. */
static bool lacks_host(struct replication *r)
{
    bool is_over = !r->hosts.stopped_wall_ms || r->now_ms >= r->hosts.wait_until_ms, lacks = false;

    FOREACH_HOST(r, h) {
        if (h->state == HOST_AWAITED && (is_over || has_arrived(r, h)))
            note_presence(r, h);
        lacks |= h->state == HOST_AWAITED;
    }
    return lacks;
}

void awaited_hosts_tick(struct replication *r)
{
    struct view *v = r->view;

    r->hosts.waits = v->awaits_hosts = v->awaits_reading = false;
    if (!v->list || v->list->self < 0)
        return;
    /* Only workers wait for the saved hosts. Otherwise a command-line process would block while all workers are
     * stopped. */
    if (!is_worker(&v->list->members[v->list->self]))
        r->hosts.stopped_wall_ms = 0;
    bool has_stopped = r->now_ms < r->hosts.wait_until_ms && follow_elders(r);
    bool lacks_values = lacks_host(r) || (has_stopped && spares_are_pending(r));
    if (r->now_ms >= r->hosts.wait_until_ms || !keeps_rule(r, RULE_AWAIT_HOSTS))
        return;
    r->hosts.waits = v->awaits_hosts = (has_stopped && lacks_values) || barrier_awaits_hosts(r);
    v->awaits_reading = barrier_awaits_hosts(r) && r->barrier.may_all_be_back;
    FOREACH_PARTNER(r, p)
        v->awaits_hosts |= p->sync.waits && wall_ms(r) < p->member->started_ms + START_WAIT_MS + POLL_MS;
    if (v->awaits_hosts) {
        v->awaited_hosts_ms = r->now_ms;
        /* Keep waiting requests from timing out. The wait for hosts has its own deadline. */
        patience_note_progress(&v->patience, r->now_ms);
        partners_due(r, min_u64(r->now_ms + POLL_MS, r->hosts.wait_until_ms));
    }
}

/* Saving and restoring the list of hosts. */

/* Return whether the host may have files that the fleet needs after a restart.
 *
 * Any present or awaited host may, except a container. A host that has left has handed its entries over. It counts
 * only if it left recently and may have saved spares: values for which the other hosts lacked room (restarts.h).
 * It also counts if it was killed instead, while it kept a snapshot (overstaying.h). */
static bool may_have_files(const struct replication *r, const struct known_host *h)
{
    bool has_just_left = h->left_ms && r->now_ms < h->left_ms + r->config.horizon_ms;

    return !h->is_container && (h->state != HOST_AWAY || (has_just_left && (shortage_has_spares(r) || h->keeps_snapshot)));
}

static unsigned count_with_files(struct replication *r)
{
    unsigned count = 0;

    FOREACH_HOST(r, h)
        count += may_have_files(r, h);
    return count;
}

bool awaited_hosts_exist(struct replication *r, uint64_t now_ms)
{
    r->now_ms = max_u64(r->now_ms, now_ms);
    return count_with_files(r) || shortage_lacks_hosts(r);
}

struct blob *awaited_hosts_export(struct replication *r, uint64_t now_ms)
{
    uint8_t bytes[2 + HOSTS_MAX * HOST_BYTES + SHORTAGE_BYTES], shortage[SHORTAGE_BYTES];
    struct writer w = writer_of(bytes, sizeof bytes);

    r->now_ms = max_u64(r->now_ms, now_ms);
    put_u8(&w, FORMAT_VERSION);
    put_u8(&w, (uint8_t)count_with_files(r));
    FOREACH_HOST(r, h) {
        if (may_have_files(r, h)) {
            put_addr(&w, &h->addr);
            put_u8(&w, h->is_named);
        }
    }
    put_span(&w, shortage_encode(r, shortage));
    assert(!w.failed);
    return blob_copy(span_of(bytes, writer_bytes(&w)));
}

bool awaited_hosts_import(struct replication *r, struct span page, uint64_t elapsed_ms, uint64_t now_ms)
{
    struct reader in = reader_of(page);
    unsigned version = take_u8(&in), count = take_u8(&in);
    struct reader hosts = reader_of(take_span(&in, (size_t)count * HOST_BYTES));

    if (in.failed || version != FORMAT_VERSION || count > HOSTS_MAX)
        return false;
    r->now_ms = max_u64(r->now_ms, now_ms);
    while (reader_left(&hosts)) {
        struct known_host host = {.addr = take_addr(&hosts), .state = HOST_AWAITED};
        host.is_named = take_u8(&hosts);
        add_host(r, &host);
    }
    r->hosts.count_at_stop = count + 1;
    r->hosts.stopped_wall_ms = wall_ms(r) - min_u64(elapsed_ms, wall_ms(r));
    if (elapsed_ms > r->config.horizon_ms / 2)
        r->hosts.renews_until_ms = r->now_ms + r->config.horizon_ms / 2;
    shortage_expect_hosts(r, count + 1);
    shortage_hear(r, take_span(&in, reader_left(&in)));
    shortage_tick(r);
    return true;
}

/* Trials of the members to which a request has failed (see reachability.h). */
#include "shell/loop/reachability.h"

#include "core/node/node.h"
#include "shell/loop/loop.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/sockets.h"

#define UNREACHABLE_MS 10000u
#define TRIAL_MS DIAL_MS_MAX
#define TRIAL_TRIPS 5u          /* round trips: three for the connection, and two for the padded request */
#define FAILED_TRIALS_MIN 2u    /* one may fail because this node has stalled briefly */
#define PADDING_BYTES 10000u    /* more than a jumbo frame */

static struct member_list *members_of(const struct peerage *p) { return cache_view(node_cache(p->node))->list; }

/* Return the member with this address and id, or NULL if it is no member any more. Call this under the node's lock. */
static struct listed_member *find_member(const struct peerage *p, const struct addr *addr, uint64_t node_id)
{
    struct member_list *list = members_of(p);

    return member_list_has(list, addr, node_id) ? &list->members[member_list_find(list, addr)] : NULL;
}

static void judge_member(struct listed_member *m, enum reach_fault fault, uint64_t now_ms)
{
    struct member_reach *reach = &m->health.reach;

    reach->has_trial = false;
    if (fault == REACH_FINE) {
        *reach = (struct member_reach){.passed_ms = now_ms};
        return;
    }
    if (m->suspect)
        return;
    reach->failed_trials++;
    if (reach->failed_trials >= FAILED_TRIALS_MIN && now_ms >= reach->failing_since_ms + UNREACHABLE_MS)
        reach->fault = fault;
}

static void end_trial(struct trial *trial, enum reach_fault fault)
{
    struct peerage *p = trial->loop->peerage;

    request_leave(&trial->request, false);
    trial->loop = NULL;
    shell_lock(p);
    struct listed_member *m = find_member(p, &trial->addr, trial->node_id);
    uint64_t now_ms = clock_now_ms();
    if (m && m->health.reach.has_trial) {
        struct member_reach *reach = &m->health.reach;
        /* A trial that ends so late shows a stall of this node, so the count of failures starts again. */
        if (fault != REACH_FINE && now_ms >= trial->due_ms + TRIAL_MS)
            *reach = (struct member_reach){.failing_since_ms = now_ms, .passed_ms = reach->passed_ms, .fault = reach->fault};
        else
            judge_member(m, fault, now_ms);
    }
    pthread_mutex_unlock(&p->lock);
}

static bool send_padded_request(struct request *r, struct stream *stream)
{
    static const uint8_t zeros[PADDING_BYTES];
    struct message m = {.kind = MESSAGE_STATS, .request_id = r->id, .key = span_text(STATS_COUNTERS),
                        .budget_ms = TRIAL_MS};
    struct blob *padding = blob_copy(span_of(zeros, sizeof zeros));
    bool is_queued = padding && stream_queue(stream, &m, padding, clock_wall_ms()) == 0;

    blob_unref(padding);
    return is_queued;
}

static void pass_trial(struct request *r, const struct message *m, struct blob *value)
{
    (void)m;
    (void)value;
    end_trial(CONTAINER_OF(r, struct trial, request), REACH_FINE);
}

static void lose_trial(struct request *r, enum connection_end how, bool reused)
{
    struct trial *trial = CONTAINER_OF(r, struct trial, request);
    bool has_timed_out = how != CONNECTION_REFUSED && clock_now_ms() >= trial->began_ms + DIAL_MS_MAX;

    (void)reused;
    end_trial(trial, has_timed_out ? trial->stuck_at : REACH_REJECTED);
}

static const struct request_kind trials = {.send = send_padded_request, .frame = pass_trial, .ended = lose_trial};

static enum reach_fault find_step(const struct trial *trial)
{
    const struct stream *stream = trial->request.on->stream;

    if (stream->proven && !stream->is_unix)
        return REACH_LARGE_LOST;
    return sockets_is_connected(stream->fd) ? REACH_MUTE : REACH_DROPPED;
}

static bool needs_trial(const struct listed_member *m)
{
    const struct member_reach *reach = &m->health.reach;

    if (m->self || m->observer || m->draining || reach->has_trial)
        return false;
    return reach->failing_since_ms || m->health.avoided_ms > reach->passed_ms;
}

/* Fill a free slot with the next member that needs a trial. Returns false if none does. */
static bool plan_trial(struct loop *loop, struct trial *trial, uint64_t now_ms)
{
    struct peerage *p = loop->peerage;

    shell_lock(p);
    struct member_list *list = members_of(p);
    for (unsigned n = 0; list && n < list->count && !trial->loop; n++) {
        struct listed_member *m = &list->members[loop->reachability.next_member++ % list->count];
        if (!needs_trial(m))
            continue;
        if (!m->health.reach.failing_since_ms)
            m->health.reach.failing_since_ms = now_ms;
        m->health.reach.has_trial = true;
        uint64_t trips_ms = TRIAL_TRIPS * (uint64_t)cache_trip_ms(node_cache(p->node), &m->addr);
        *trial = (struct trial){.request.kind = &trials, .loop = loop, .addr = m->addr, .node_id = m->node_id,
                                .began_ms = now_ms, .due_ms = now_ms + TRIAL_MS + trips_ms, .stuck_at = REACH_DROPPED};
        list_init(&trial->request.of);
    }
    pthread_mutex_unlock(&p->lock);
    return trial->loop != NULL;
}

void reachability_note_failure(struct loop *loop, const struct addr *addr, uint64_t node_id)
{
    struct peerage *p = loop->peerage;

    shell_lock(p);
    struct listed_member *m = find_member(p, addr, node_id);
    if (m && !m->health.reach.failing_since_ms)
        m->health.reach.failing_since_ms = clock_now_ms();
    pthread_mutex_unlock(&p->lock);
}

void reachability_sweep(struct loop *loop, uint64_t now_ms)
{
    struct trial *slots = loop->reachability.trials;
    bool is_new[TRIALS_MAX] = {false};
    bool may_need_more = !loop->peerage->settings.observer;

    for (unsigned i = 0; i < TRIALS_MAX; i++) {
        if (!slots[i].loop)
            continue;
        slots[i].stuck_at = find_step(&slots[i]);
        if (now_ms >= slots[i].due_ms + shell_grace_ms(loop->peerage, now_ms))
            end_trial(&slots[i], slots[i].stuck_at);
    }
    /* All are planned before any is dialled, or a member whose dial fails at once would take each slot. */
    for (unsigned i = 0; i < TRIALS_MAX && may_need_more; i++) {
        if (slots[i].loop)
            continue;
        is_new[i] = plan_trial(loop, &slots[i], now_ms);
        may_need_more = is_new[i];
    }
    for (unsigned i = 0; i < TRIALS_MAX; i++) {
        if (is_new[i] && !connections_dial(&loop->calls.connections, &slots[i].request, &slots[i].addr, slots[i].node_id))
            end_trial(&slots[i], REACH_NO_SOCKET);
    }
}

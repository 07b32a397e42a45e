/* Calls the throttles under the node's lock (see throttling.h). */
#include "shell/client/throttling.h"

#include "core/base/errors.h"
#include "shell/client/client.h"
#include "shell/runtime/locked.h"
#include "shell/system/condition.h"

struct throttle_ticket *throttling_enter(peerage *p, const struct throttle_request *request)
{
    struct locked t;

    locked_begin(p, &t);
    struct throttle_ticket *ticket = throttles_enter(node_throttles(p->node), request, t.now_ms, &t.effects);
    locked_end(p, &t);
    return ticket;
}

struct throttle_ticket *throttling_pass(peerage *p, const struct throttle_request *request)
{
    struct locked t;

    locked_begin(p, &t);
    struct throttle_ticket *ticket = throttles_pass(node_throttles(p->node), request, t.now_ms, &t.effects);
    locked_end(p, &t);
    return ticket;
}

struct throttle_verdict throttling_claim(peerage *p, struct throttle_ticket *ticket)
{
    struct locked t;

    locked_begin(p, &t);
    struct throttle_verdict verdict = throttles_claim(node_throttles(p->node), ticket, t.now_ms, &t.effects);
    locked_end(p, &t);
    return verdict;
}

bool throttling_exit(peerage *p, struct throttle_ticket *ticket, enum throttle_outcome outcome, uint32_t real_cost)
{
    struct locked t;

    locked_begin(p, &t);
    throttles_correct_cost(ticket, real_cost);
    bool is_awaited = throttles_exit(node_throttles(p->node), ticket, outcome, t.now_ms, &t.effects);
    locked_end(p, &t);
    return is_awaited;
}

void throttling_send(peerage *p)
{
    struct locked t;

    locked_begin(p, &t);
    throttles_send(node_throttles(p->node), t.now_ms, &t.effects);
    locked_end(p, &t);
}

bool throttling_pause(peerage *p, struct span name, int64_t pause_ms)
{
    struct locked t;

    locked_begin(p, &t);
    bool has_room = throttles_pause(node_throttles(p->node), name, pause_ms, t.now_ms, &t.effects);
    locked_end(p, &t);
    return has_room;
}

int throttling_begin_wait(struct client *c, const struct throttling_wait *wait, void *token)
{
    struct peerage *p = c->peerage;
    struct peerage_ask no_entry = {.key = "-", .key_bytes = 1, .timeout_ms = wait->timeout_ms};
    struct locked t;
    int rc;

    struct client_question *q = question_new(c, &no_entry, PEERAGE_EVENT_REPORT, token, &rc);
    if (!q)
        return rc;
    q->gets_receipt = true;
    client_locked_begin(c, &t);
    rc = p->closed ? ERR_CLOSED : 0;
    if (rc == 0)
        throttles_await(node_throttles(p->node), wait->ticket, &q->waiter, t.now_ms, &t.effects);
    own_calls_take(q, &t);
    client_locked_end(c, &t);
    if (rc == 0)
        own_calls_send(q);
    else
        question_free(q);
    return rc;
}

int throttling_block(peerage *p, const struct throttling_wait *wait, int (*interrupted)(void *), void *argument)
{
    struct client *c = client_borrow(p, interrupted, argument);
    struct peerage_event event;

    if (!c)
        return ERR_SYSTEM;
    int rc = throttling_begin_wait(c, wait, c);
    if (rc == 0)
        rc = client_wait(c, &event);
    client_return(c);
    return rc;
}

void throttling_close(peerage *p)
{
    struct throttles *throttles = node_throttles(p->node);
    struct locked t;

    locked_begin(p, &t);
    throttles_close(throttles, t.now_ms, &t.effects);
    locked_end(p, &t);
    shell_lock(p);
    while (!throttles_are_flushed(throttles) && wait_until(&p->changed, &p->lock, t.now_ms + THROTTLE_SILENCE_MS_MIN))
        continue;
    pthread_mutex_unlock(&p->lock);
}

struct blob *throttling_save(peerage *p, uint64_t *ttl_ms)
{
    struct locked t;

    locked_begin(p, &t);
    struct blob *saved = throttles_save(node_throttles(p->node), t.now_ms, ttl_ms);
    locked_end(p, &t);
    return saved;
}

void throttling_restore(peerage *p, struct span saved, uint64_t age_ms)
{
    struct locked t;

    locked_begin(p, &t);
    throttles_restore(node_throttles(p->node), saved, age_ms, t.now_ms, &t.effects);
    locked_end(p, &t);
}

struct blob *throttling_save_shard(peerage *p, unsigned shard, uint64_t *ttl_ms)
{
    struct locked t;

    locked_begin(p, &t);
    struct blob *saved = throttles_save_shard(node_throttles(p->node), shard, t.now_ms, ttl_ms);
    locked_end(p, &t);
    return saved;
}

int64_t throttling_paused_ms(peerage *p, struct span name)
{
    struct locked t;

    locked_begin(p, &t);
    int64_t paused_ms = throttles_paused_ms(node_throttles(p->node), name, t.now_ms);
    locked_end(p, &t);
    return paused_ms;
}

int64_t throttling_paused_together_ms(peerage *p, struct span prefix, unsigned count)
{
    struct locked t;

    locked_begin(p, &t);
    int64_t paused_ms = throttles_paused_together_ms(node_throttles(p->node), prefix, count, t.now_ms);
    locked_end(p, &t);
    return paused_ms;
}

unsigned throttling_resume_prefix(peerage *p, struct span prefix, uint8_t shards[THROTTLE_SHARDS])
{
    struct locked t;

    locked_begin(p, &t);
    unsigned count = throttles_resume_prefix(node_throttles(p->node), prefix, shards, t.now_ms, &t.effects);
    locked_end(p, &t);
    return count;
}

bool throttling_has_pauses(peerage *p)
{
    shell_lock(p);
    bool has_pauses = throttles_stats(node_throttles(p->node)).paused != 0;
    pthread_mutex_unlock(&p->lock);
    return has_pauses;
}

bool throttling_has_former_release(peerage *p)
{
    shell_lock(p);
    bool has_former = throttles_have_former_release(node_throttles(p->node));
    pthread_mutex_unlock(&p->lock);
    return has_former;
}

uint64_t throttling_shard_changes(peerage *p, unsigned shard)
{
    shell_lock(p);
    uint64_t changes = throttles_shard_changes(node_throttles(p->node), shard);
    pthread_mutex_unlock(&p->lock);
    return changes;
}

unsigned throttling_list_shards(peerage *p, uint8_t out[THROTTLE_SHARDS], uint64_t *ttl_ms)
{
    struct locked t;

    locked_begin(p, &t);
    unsigned count = throttles_list_shards(node_throttles(p->node), out, t.now_ms, ttl_ms);
    locked_end(p, &t);
    return count;
}

unsigned throttling_rows(peerage *p, struct throttle_row out[THROTTLE_SHOWN_MAX])
{
    struct locked t;

    locked_begin(p, &t);
    unsigned count = throttles_rows(node_throttles(p->node), t.now_ms, out);
    locked_end(p, &t);
    return count;
}

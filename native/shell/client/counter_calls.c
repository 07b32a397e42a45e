/* Counters, added to by a thread or an event loop. Counting takes the node's lock and is done at
 * once. If Redis is up, or the first connection to it is being made, its sum counts, and the caller
 * waits for it.
 */
#include "core/base/errors.h"
#include "core/node/counter_exchange.h"
#include "shell/client/client.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

static bool is_in_redis(struct peerage *p)
{
    int seen = atomic_load(&p->redis.seen);

    return seen == REDIS_UP || seen == REDIS_TRYING;
}

static struct counter_name name_of(const struct peerage_counter *in)
{
    return (struct counter_name){span_of(in->name, in->name_bytes), span_of(in->key, in->key_bytes),
                                 in->window_ms};
}

/* By what this node knows: 1 counted, 0 refused, or an error. The only effect is a round, for which
 * the loop thread may have to wake. */
static int count_here(struct peerage *p, const struct peerage_counter *in, uint64_t amount,
                      uint64_t limit, uint64_t *total)
{
    struct counter_name name = name_of(in);
    bool added = false;

    shell_lock(p);
    int rc = node_counter_add(p->node, &name, amount, limit, clock_wall_ms(), total, &added);
    bool wake = p->loop_wakes_ms != NEVER_MS && node_due_ms(p->node) < p->loop_wakes_ms;
    pthread_mutex_unlock(&p->lock);
    if (wake)
        mailbox_wake(&p->mailbox);
    return rc < 0 ? rc : added;
}

int peerage_counter_add(peerage *p, const struct peerage_counter *in, uint64_t amount,
                        uint64_t *total)
{
    struct counter_name name = name_of(in);
    uint64_t unused;
    bool added;
    struct locked t;

    if (!total)
        total = &unused;
    *total = 0;
    if (shell_is_foreign(p))
        return ERR_FORKED;
    if (!is_in_redis(p)) {
        int rc = count_here(p, in, amount, UINT64_MAX, total);
        return rc < 0 ? rc : 0;
    }
    locked_begin(p, &t);
    int rc = node_counter_add_behind(p->node, &name, amount, clock_wall_ms(), total, &added,
                                     &t.effects);
    locked_end(p, &t);
    return rc;
}

int peerage_client_counter(struct client *c, const struct peerage_counter *in, uint64_t amount,
                           uint64_t limit, void *token, uint64_t *total)
{
    struct peerage *p = c->peerage;
    struct peerage_ask no_entry = {.key = "-", .key_bytes = 1};
    struct counter_name name = name_of(in);
    bool added = false;
    struct locked t;
    int rc;

    *total = 0;
    if (shell_is_foreign(p))
        return ERR_FORKED;
    if (!is_in_redis(p))
        return count_here(p, in, amount, limit, total);
    struct client_question *q = question_new(c, &no_entry, PEERAGE_EVENT_REPORT, token, &rc);
    if (!q)
        return rc;
    q->gets_receipt = true;
    client_locked_begin(c, &t);
    rc = p->closed ? ERR_CLOSED
                   : node_counter_take(p->node, &name, amount, limit, &q->waiter, t.now_ms,
                                       clock_wall_ms(), total, &added, &t.effects);
    client_locked_end(c, &t);
    if (rc == COUNTER_WAITS)
        return PEERAGE_PENDING_COUNTER;
    question_free(q);
    return rc < 0 ? rc : added;
}

int peerage_counter_take(peerage *p, const struct peerage_counter *in, uint64_t amount,
                         uint64_t limit, uint64_t *total, int (*interrupted)(void *),
                         void *argument)
{
    struct peerage_event event;
    uint64_t unused;

    if (!total)
        total = &unused;
    *total = 0;
    if (shell_is_foreign(p))
        return ERR_FORKED;
    if (!is_in_redis(p))
        return count_here(p, in, amount, limit, total);
    struct client *c = client_borrow(p, interrupted, argument);
    if (!c)
        return ERR_SYSTEM;
    int rc = peerage_client_counter(c, in, amount, limit, c, total);
    if (rc == PEERAGE_PENDING_COUNTER && (rc = client_wait(c, &event)) == 0) {
        *total = (uint64_t)event.report.sum;
        rc = event.report.changed;
    }
    client_return(c);
    return rc;
}

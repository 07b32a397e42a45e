/* Locked sections (see locked.h). */
#include "shell/runtime/locked.h"

#include "core/base/memory.h"
#include "core/replication/posting.h"
#include "shell/runtime/snapshot_file.h"
#include "shell/runtime/stalls.h"
#include "shell/runtime/throttle_log.h"
#include "shell/system/clock.h"

static void lock_node(struct peerage *p, struct locked *t, uint64_t now_ms)
{
    effects_init(&t->effects);
    t->to_wake = NULL;
    t->takers_to_wake = 0;
    t->self = NULL;
    t->on_loop = t->appends = false;
    t->now_ms = now_ms ? now_ms : clock_now_ms();
    pthread_mutex_lock(&p->lock);
    stalls_notice(p, t->now_ms);
    journaling_begin(&p->journaling, t->now_ms);
    if (!shell_is_foreign(p) && posts_are_due(&p->windows.core.posts))
        node_read_posts(p->node, t->now_ms, &t->effects);
    /* Without a loop thread, each section checks the deadlines. */
    if (p->loop_wakes_ms == NEVER_MS && node_due_ms(p->node) <= t->now_ms)
        node_tick(p->node, t->now_ms, clock_wall_ms(), &t->effects);
}

void locked_begin(struct peerage *p, struct locked *t)
{
    lock_node(p, t, 0);
}

void locked_catch_up(struct peerage *p)
{
    struct locked t;

    locked_begin(p, &t);
    locked_end(p, &t);
}

void locked_begin_loop(struct peerage *p, uint64_t now_ms, struct locked *t)
{
    lock_node(p, t, now_ms);
    t->on_loop = true;
}

void locked_wake(struct locked *t, struct completions *c)
{
    /* A thread that is about to wake the client does so after this section's lock, so the client
     * sees this too. */
    if (c == t->self || atomic_exchange(&c->waking, true))
        return;
    atomic_fetch_add(&c->refs, 1);
    c->wake_next = t->to_wake;
    t->to_wake = c;
}

static void wake_taker(struct peerage *p, struct locked *t)
{
    if (p->takes_owed < p->takers_parked) {
        p->takes_owed++;
        t->takers_to_wake++;
    } else {
        notice_pool(&p->notices);
    }
}

/* NULL: its client has gone. */
static struct completions *find(const struct peerage *p, const void *client)
{
    LIST_FOREACH((struct list *)&p->clients, l) {
        struct completions *c = CONTAINER_OF(l, struct completions, of_node);
        if (c == client)
            return c;
    }
    return NULL;
}

static void cancel_load(struct peerage *p, struct locked *t, const struct effect *e)
{
    struct completions *c = find(p, e->client);
    struct ready *r = c ? mem_zalloc(sizeof *r) : NULL;

    if (!r)
        return;         /* the load goes on, and its value is stored */
    r->kind = PEERAGE_EVENT_CANCEL;
    r->load_id = e->load_id;
    list_add_tail(&c->cancels, &r->of);
    locked_wake(t, c);
}

/* Under the lock. True: the loop thread has something to send. */
static bool deliver(struct peerage *p, struct locked *t)
{
    bool sends = false;

    LIST_FOREACH_SAFE(&t->effects.completed, l) {
        struct waiter *w = CONTAINER_OF(l, struct waiter, link);
        struct completions *c = w->client;
        list_remove(l);
        list_add_tail(&c->waiters, l);
        locked_wake(t, c);
    }
    for (size_t i = 0; i < t->effects.count; i++) {
        struct effect *e = &t->effects.at[i];
        switch (e->kind) {
        case EFFECT_LOADS:
            if (!e->async) {
                wake_taker(p, t);
            } else if (p->load_client) {
                p->load_client->loads_waiting = true;
                locked_wake(t, p->load_client);
            }
            break;
        case EFFECT_CANCEL_LOAD:
            cancel_load(p, t, e);
            break;
        case EFFECT_GIVEN_UP:
            notice_given_up(&p->notices, e->message.loader);
            break;
        case EFFECT_THROTTLE_NEWS:
            throttle_log(&p->notices, e);
            break;
        case EFFECT_GONE:
            /* Members go seldom, so each client checks whether it is concerned. */
            LIST_FOREACH(&p->clients, l) {
                struct completions *c = CONTAINER_OF(l, struct completions, of_node);
                c->members_changed = true;
                locked_wake(t, c);
            }
            break;
        default:            /* lost if out of memory, as with a broken connection */
            sends |= !t->on_loop && effects_move(&p->outbox, e);
            break;
        }
    }
    return sends;
}

struct effects locked_take_outbox(struct peerage *p)
{
    shell_lock(p);
    struct effects out = p->outbox;
    effects_init(&p->outbox);
    pthread_mutex_unlock(&p->lock);
    return out;
}

static void wake_clients(struct locked *t)
{
    while (t->to_wake) {
        struct completions *c = t->to_wake;
        t->to_wake = c->wake_next;
        atomic_store(&c->waking, false);
        wakeup_set(&c->wakeup);
        completions_unref(c);
    }
}

uint64_t locked_background_due_ms(struct peerage *p)
{
    return min_u64(cache_early_due_ms(node_cache(p->node)), throttles_due_ms(node_throttles(p->node)));
}

/* The callback thread may sleep past an early refresh, or a throttle's turn, that this section has planned. */
static void wake_for_early(struct peerage *p)
{
    uint64_t due_ms = locked_background_due_ms(p);

    if (p->loop_wakes_ms == NEVER_MS && due_ms < p->early_wakes_ms) {
        p->early_wakes_ms = due_ms;
        notice_wake(&p->notices);
    }
}

void locked_end(struct peerage *p, struct locked *t)
{
    window_sharing_follow(&p->windows, t->on_loop ? t->now_ms : 0);
    posting_follow(node_replication(p->node), t->now_ms);
    windows_wake_sleepers(node_cache(p->node), &t->effects);
    bool wake_loop = deliver(p, t);

    if (p->journal)
        snapshot_file_record(p->journal, replication_take_journal(node_replication(p->node)));
    if (p->journaling.borrowed.first)
        borrowed_files_follow(&p->journaling.borrowed, p->node, t->now_ms);
    t->has_records = journaling_end(&p->journaling);
    if (t->has_records && !t->appends)
        wake_loop |= !atomic_exchange(&p->journaling.append_due, true) && !t->on_loop;
    pthread_cond_broadcast(&p->changed);
    wake_loop |= !t->on_loop && p->loop_wakes_ms != NEVER_MS &&
                 node_due_ms(p->node) < p->loop_wakes_ms;
    wake_for_early(p);
    struct blob *dropped = store_take_dropped(cache_store(node_cache(p->node)));
    pthread_mutex_unlock(&p->lock);
    blob_free_all(dropped);
    /* After the lock, because a thread that wakes wants it first. */
    for (; t->takers_to_wake; t->takers_to_wake--)
        pthread_cond_signal(&p->take);
    wake_clients(t);
    if (!t->on_loop)
        effects_deinit(&t->effects);
    if (wake_loop)
        mailbox_wake(&p->mailbox);
}

/* A caller waits in two steps.
 *
 *   1. A pause or resume is *announced*: it goes to all members as a note. The caller waits until each worker has answered
 *      or failed, because a worker lets callers without limits in by its own copy. So the pause also outlasts a crash.
 *   2. The decider has acknowledged this node's records, and has ended its roll call.
 */
#include "core/throttle/confirming.h"

#include "core/base/memory.h"
#include "core/throttle/notes.h"
#include "core/throttle/partners.h"
#include "core/throttle/session.h"

struct announcement {
    struct list of;             /* in throttles.announcements, the oldest first */
    struct list waiters;        /* its waiters also wait for all earlier announcements */
    uint64_t id;
    unsigned calls;             /* how many of its calls have yet to end */
};

static struct announcement *announcement_at(struct list *l) { return CONTAINER_OF(l, struct announcement, of); }
static struct waiter *first_waiter(const struct list *waiters) { return CONTAINER_OF(waiters->next, struct waiter, link); }

/* If memory is short, the notes are still sent, but nobody waits for their answers. */
void confirming_announce(struct throttles *t, const struct throttle_gate *g)
{
    uint64_t id = ++t->serial & CALL_NODE_MASK;
    unsigned calls = notes_announce(t, g, id);
    struct announcement *a = calls && throttles_keep(t, THROTTLE_RULE_CONFIRM) ? mem_alloc(sizeof *a) : NULL;

    if (!a)
        return;
    *a = (struct announcement){.id = id, .calls = calls};
    list_init(&a->waiters);
    list_add_tail(&t->announcements, &a->of);
}

/* Make a waiter wait for the announcement `last`. If `last` is the head of the list, the waiter waits only for the
 * decider. */
static void await_after(struct throttles *t, struct list *last, struct waiter *w)
{
    w->request_id = session_told_bytes(t);
    list_add_tail(last == &t->announcements ? &t->unconfirmed : &announcement_at(last)->waiters, &w->link);
}

void confirming_await(struct throttles *t, struct waiter *w) { await_after(t, t->announcements.prev, w); }

static void end_announcement(struct throttles *t, struct announcement *a)
{
    while (!list_empty(&a->waiters)) {
        struct waiter *w = first_waiter(&a->waiters);
        list_remove(&w->link);
        await_after(t, a->of.prev, w);
    }
    list_remove(&a->of);
    mem_free(a);
}

void confirming_end_call(struct throttles *t, uint64_t call_id)
{
    LIST_FOREACH(&t->announcements, l) {
        struct announcement *a = announcement_at(l);
        if (a->id != (call_id & CALL_NODE_MASK))
            continue;
        if (--a->calls == 0)
            end_announcement(t, a);
        return;
    }
}

static bool binds_decider(const struct throttles *t, const struct waiter *w)
{
    if (t->role == ROLE_DECIDES)
        return !t->is_used || partners_roll_call_has_ended(t);
    return session_has_delivered(t, w->request_id);
}

void confirming_complete_waiters(struct throttles *t)
{
    while (!list_empty(&t->unconfirmed) && binds_decider(t, first_waiter(&t->unconfirmed)))
        effects_complete(t->effects, first_waiter(&t->unconfirmed), OUTCOME_VALUE, NULL);
}

void confirming_deinit(struct throttles *t)
{
    LIST_FOREACH_SAFE(&t->announcements, l)
        mem_free(announcement_at(l));
}

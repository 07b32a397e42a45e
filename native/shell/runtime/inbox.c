/* The lock of the bus, and the end of an inbox (see inbox.h). */
#include "shell/runtime/inbox.h"

#include "core/base/memory.h"
#include "shell/runtime/runtime.h"

void inbox_unref(struct peerage_inbox *inbox)
{
    if (atomic_fetch_sub(&inbox->refs, 1) > 1)
        return;
    wakeup_deinit(&inbox->wakeup);
    mem_free(inbox);
}

void bus_lock(struct peerage *p)
{
    pthread_mutex_lock(&p->bus_lock);
    p->bus_idle_until_ms = 0;
}

void bus_unlock(struct peerage *p, bool on_loop)
{
    struct receiver *r;

    while ((r = bus_woken(p->bus))) {
        struct peerage_inbox *inbox = CONTAINER_OF(r, struct peerage_inbox, receiver);
        atomic_fetch_add(&inbox->refs, 1);
        pthread_mutex_unlock(&p->bus_lock);
        wakeup_set(&inbox->wakeup);
        inbox_unref(inbox);
        pthread_mutex_lock(&p->bus_lock);
    }
    bool stirred = !on_loop && bus_stirred(p->bus);
    if (stirred)
        p->bus_idle_until_ms = 0;
    pthread_mutex_unlock(&p->bus_lock);
    if (on_loop)
        pthread_cond_broadcast(&p->bus_used);
    if (stirred)
        mailbox_wake(&p->mailbox);
}

/* The public functions for messages and presence. */
#include <errno.h>
#include <poll.h>

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "core/bus/presence.h"
#include "shell/runtime/inbox.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"

#define FLUSH_MS_MAX 10000u     /* silent links break sooner */

_Static_assert((int)PEERAGE_LOST_CLOSED == (int)BUS_LOST_CLOSED, "the public reasons are core's");

int peerage_publish(peerage *p, const void *topic, size_t topic_bytes, int value_type,
                    const void *at, size_t bytes)
{
    return bytes > BUS_MESSAGE_BYTES_MAX
               ? ERR_TOO_BIG : peerage_publish_large(p, topic, topic_bytes, value_type, at, bytes);
}

int peerage_publish_large(peerage *p, const void *topic, size_t topic_bytes, int value_type,
                          const void *at, size_t bytes)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    int rc = bus_publish_large(p->bus, span_of(topic, topic_bytes), (uint8_t)value_type,
                               span_of(at, bytes), clock_now_ms());
    bus_unlock(p, false);
    return rc;
}

size_t peerage_message_backlog(peerage *p)
{
    if (shell_is_foreign(p))
        return 0;
    bus_lock(p);
    size_t bytes = bus_backlog(p->bus);
    bus_unlock(p, false);
    return bytes;
}

uint64_t peerage_message_ticket(peerage *p)
{
    if (shell_is_foreign(p))
        return 0;
    bus_lock(p);
    uint64_t ticket = bus_ticket(p->bus, clock_now_ms());
    bus_unlock(p, false);
    return ticket;
}

uint64_t peerage_messages_arrived(peerage *p)
{
    if (shell_is_foreign(p))
        return UINT64_MAX;
    bus_lock(p);
    uint64_t arrived = bus_arrived(p->bus);
    bus_unlock(p, false);
    return arrived;
}

void peerage_flush_messages(peerage *p)
{
    uint64_t until_ms = clock_now_ms() + FLUSH_MS_MAX;

    if (shell_is_foreign(p))
        return;
    bus_lock(p);
    while (!bus_flush(p->bus)) {
        if (bus_stirred(p->bus))
            mailbox_wake(&p->mailbox);
        if (!wait_until(&p->bus_used, &p->bus_lock, until_ms))
            break;
    }
    bus_unlock(p, false);
}

int peerage_inbox_new(peerage *p, peerage_inbox **out)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    peerage_inbox *inbox = mem_zalloc(sizeof *inbox);
    if (!inbox)
        return ERR_NOMEM;
    inbox->peerage = p;
    inbox->refs = 1;
    receiver_init(&inbox->receiver);
    if (!wakeup_init(&inbox->wakeup)) {
        mem_free(inbox);
        return ERR_SYSTEM;
    }
    *out = inbox;
    return 0;
}

void peerage_inbox_free(peerage_inbox *inbox)
{
    if (!inbox || shell_is_foreign(inbox->peerage))
        return;                 /* the fork has closed it; its memory is given up */
    bus_lock(inbox->peerage);
    bus_drop_receiver(inbox->peerage->bus, &inbox->receiver, clock_now_ms());
    bus_unlock(inbox->peerage, false);
    inbox_unref(inbox);
}

void peerage_inbox_keep_order(peerage_inbox *inbox)
{
    inbox->receiver.is_ordered = true;
}

int peerage_inbox_fd(const peerage_inbox *inbox)
{
    return inbox->wakeup.fd;
}

int peerage_inbox_wait(peerage_inbox *inbox, uint32_t timeout_ms)
{
    struct pollfd fd = {.fd = inbox->wakeup.fd, .events = POLLIN};

    if (shell_is_foreign(inbox->peerage))
        return ERR_FORKED;
    int rc = poll(&fd, 1, (int)min_u64(timeout_ms, INT32_MAX));
    if (rc < 0 && errno == EINTR)
        return ERR_INTERRUPTED;
    return rc == 0 && peerage_state(inbox->peerage) == PEERAGE_CLOSED ? ERR_CLOSED : rc > 0;
}

int peerage_subscribe(peerage_inbox *inbox, const void *topic, size_t topic_bytes, void *token,
                      peerage_subscription **out)
{
    peerage *p = inbox->peerage;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    int rc = bus_subscribe(p->bus, &inbox->receiver, span_of(topic, topic_bytes), token,
                           clock_now_ms(), out);
    bus_unlock(p, false);
    return rc;
}

void peerage_unsubscribe(peerage_inbox *inbox, peerage_subscription *s)
{
    if (shell_is_foreign(inbox->peerage))
        return;
    bus_lock(inbox->peerage);
    bus_unsubscribe(inbox->peerage->bus, s, clock_now_ms());
    bus_unlock(inbox->peerage, false);
}

static int describe(struct record *r, struct peerage_message *out)
{
    if (!r)
        return 0;
    out->kind = r->kind == RECORD_EVENT ? PEERAGE_MESSAGE
                : r->kind == RECORD_READY ? PEERAGE_SUBSCRIBED
                                          : PEERAGE_LOST;
    out->reason = r->kind == RECORD_LOST ? (int)r->number : 0;
    out->value_type = r->type;
    out->at = r->value.at;
    out->bytes = r->value.bytes;
    out->object = &r->object;
    return 1;
}

int peerage_inbox_next(peerage_inbox *inbox, struct peerage_message *out)
{
    peerage *p = inbox->peerage;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    int found = describe(bus_next(p->bus, &inbox->receiver, &out->subscription, &out->token), out);
    if (!found)
        wakeup_clear(&inbox->wakeup);
    bus_unlock(p, false);
    return found;
}

void peerage_inbox_hold(peerage_inbox *inbox)
{
    if (shell_is_foreign(inbox->peerage))
        return;
    bus_lock(inbox->peerage);
    bus_hold(&inbox->receiver);
    bus_unlock(inbox->peerage, false);
}

int peerage_inbox_take(peerage_inbox *inbox, peerage_subscription *s, struct peerage_message *out)
{
    peerage *p = inbox->peerage;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    out->subscription = s;
    int found = describe(bus_take(p->bus, s), out);
    bus_unlock(p, false);
    return found;
}

static struct record *record_of(const struct peerage_message *m)
{
    return CONTAINER_OF(m->object, struct record, object);
}

void peerage_message_keep(peerage_inbox *inbox, const struct peerage_message *m)
{
    if (shell_is_foreign(inbox->peerage))
        return;                 /* nobody frees it here */
    bus_lock(inbox->peerage);
    record_ref(record_of(m));
    bus_unlock(inbox->peerage, false);
}

void peerage_message_release(peerage_inbox *inbox, const struct peerage_message *m)
{
    if (shell_is_foreign(inbox->peerage))
        return;
    bus_lock(inbox->peerage);
    record_unref(record_of(m));
    bus_unlock(inbox->peerage, false);
}

/* Presence. */

int peerage_here(peerage *p, const struct peerage_presence *here, uint64_t *number)
{
    struct presence is = {
        .place = span_of(here->place, here->place_bytes),
        .id = span_of(here->id, here->id_bytes),
        .type = (uint8_t)here->value_type,
        .about = span_of(here->at, here->bytes),
        .receiver = here->receiver,
    };

    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    int rc = presence_add(p->bus, &is, clock_now_ms(), number);
    bus_unlock(p, false);
    return rc;
}

void peerage_gone(peerage *p, uint64_t number)
{
    if (shell_is_foreign(p))
        return;
    bus_lock(p);
    presence_remove(p->bus, number, clock_now_ms());
    bus_unlock(p, false);
}

int peerage_linger(peerage *p, const void *prefix, size_t bytes, uint32_t linger_ms)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    int rc = presence_linger(p->bus, span_of(prefix, bytes), linger_ms);
    bus_unlock(p, false);
    return rc;
}

int peerage_present(peerage *p, const void *place, size_t place_bytes, const void *id,
                    size_t id_bytes, const void **at, size_t *bytes, peerage_blob **out)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    struct blob *found = presence_list(p->bus, span_of(place, place_bytes), span_of(id, id_bytes),
                                       clock_now_ms());
    bus_unlock(p, false);
    if (!found)
        return ERR_NOMEM;
    *at = found->at;
    *bytes = found->bytes;
    *out = (peerage_blob *)found;
    return 0;
}

int peerage_send(peerage *p, uint64_t node_id, uint64_t number, int value_type, const void *at,
                 size_t bytes)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    bus_lock(p);
    int rc = presence_send(p->bus, node_id, number, (uint8_t)value_type, span_of(at, bytes));
    bus_unlock(p, false);
    return rc;
}

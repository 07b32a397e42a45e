/* Delivery for a guest, which may end without BYE at any time (see bus_flush in bus.h).
 *
 * It sends CONFIRM behind its messages, and waits for CONFIRMED. Writing them to the socket is not
 * enough: if the process ends with unread input, TCP resets the connection and drops them.
 */
#include "core/bus/bus_state.h"

static bool is_behind(const struct link *k)
{
    return k->connection && !k->left && !k->broken && k->confirmed < k->flush_ask;
}

bool bus_flush(struct bus *b)
{
    bool done = b->kept.count == 0;

    LIST_FOREACH(&b->links.all, l) {
        struct link *k = MAP_ELEMENT(l, struct link, of_id);
        if (k->unflushed && !is_behind(k)) {
            struct record *r = record_new(&b->pool, RECORD_CONFIRM, ++b->ask, SPAN_NONE, 0, SPAN_NONE);
            links_push(b, k, r);
            record_unref(r);
            k->flush_ask = b->ask;
            k->unflushed = false;
        }
        done = done && !is_behind(k);
    }
    return done || b->closed;
}

/* A guest waits for this node until their link breaks. So if the link was never interrupted, every
 * message whose call returned there has arrived here. */
bool link_has_delivered_all(const struct link *k, uint64_t now_ms)
{
    return k->to.guest &&
           (k->received == 0 || (!k->interrupted && now_ms - k->heard_ms < INTERRUPTED_MS));
}

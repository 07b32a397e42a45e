/* Batches: a blocked thread asks for the keys that one run of its function may load together.
 *
 * Each key is an ordinary request. They share one client, so all permits of an owner come over one
 * connection. Two batches that hold loads and wait for each other's would deadlock. So once a batch
 * holds one, it only collects the answers that are arriving, and leaves the other keys for later.
 */
#include "core/base/errors.h"
#include "shell/client/client.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

#define WINDOW 256u             /* so many requests are sent together, so that each is answered in time */
#define LINGER_MS 10u           /* loads are granted in bursts, and a pause of this length ends one */

static void set_kind(struct peerage_answer *out, int kind, int error)
{
    memset(out, 0, offsetof(struct peerage_answer, inline_bytes));
    out->kind = kind;
    out->error = error;
}

/* Ask for several keys at once, and collect their answers. Returns false if a signal has ended the wait. */
static bool ask_together(struct client *c, const struct peerage_ask *asks, struct peerage_answer *answers,
                         unsigned count)
{
    bool may_wait = !(asks->flags & PEERAGE_SKIP_LOADS), holds_load = false;
    struct peerage_event event;
    unsigned pending = 0;

    for (unsigned i = 0; i < count; i++) {
        peerage_client_ask(c, &asks[i], &answers[i], &answers[i]);
        pending += answers[i].kind == PEERAGE_PENDING;
        holds_load |= answers[i].kind == PEERAGE_LOAD;
    }
    for (; pending; pending--) {
        if (may_wait && holds_load && !client_has_event_by(c, clock_now_ms() + LINGER_MS))
            break;
        if (client_wait(c, &event) == ERR_INTERRUPTED)
            return false;
        holds_load |= event.answer && event.answer->kind == PEERAGE_LOAD;
    }
    for (unsigned i = 0; pending && i < count; i++) {
        if (peerage_client_leave(c, &answers[i]))
            set_kind(&answers[i], PEERAGE_LOADING, 0);
    }
    connections_flush(&c->connections);
    return true;
}

void peerage_ask_batch(peerage *p, const struct peerage_ask *asks, struct peerage_answer *answers,
                       unsigned count, int (*interrupted)(void *), void *argument)
{
    struct client *c = shell_is_foreign(p) ? NULL : client_borrow(p, interrupted, argument);
    unsigned window = count && asks->flags & PEERAGE_SKIP_LOADS ? WINDOW : count;
    unsigned asked = 0;

    if (!c) {
        for (unsigned i = 0; i < count; i++)
            question_ask_nobody(p, &asks[i], &answers[i]);
        return;
    }
    for (bool goes_on = true; goes_on && asked < count; asked += window)
        goes_on = ask_together(c, asks + asked, answers + asked, (unsigned)min_size(window, count - asked));
    for (unsigned i = 0; i < count; i++) {
        if (i >= asked || answers[i].kind == PEERAGE_PENDING)
            set_kind(&answers[i], PEERAGE_TROUBLE, ERR_INTERRUPTED);
    }
    client_return(c);
}

/* Watched neighbours (see neighbours.h). */
#include "shell/loop/neighbours.h"

#include "shell/loop/loop.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

#define WAIT_MS_MAX 2000u       /* between dials to a member that is silent or hangs up */
#define GOODBYE_MS 1000u        /* when dials are this far apart, gossip has had time to bring a member's goodbye */

static void end_watch(struct watch *w)
{
    if (!w->node_id)
        return;
    ev_timer_stop(w->loop->ev, &w->timer);
    request_leave(&w->request, false);
    *w = (struct watch){0};
}

static void wake_in(struct watch *w, uint64_t ms)
{
    ev_timer_stop(w->loop->ev, &w->timer);
    ev_timer_set(&w->timer, (double)ms / 1000, 0);
    ev_timer_start(w->loop->ev, &w->timer);
}

/* At once the first time, then later and later. */
static void dial_again(struct watch *w)
{
    wake_in(w, w->wait_ms);
    w->wait_ms = min_u64(2 * w->wait_ms + 10, WAIT_MS_MAX);
}

/* If the process may have ended, don't wait long. A refusal takes a third of the time that the
 * connection took. */
static void dial(struct watch *w)
{
    uint64_t timeout_ms = max_u64(w->loop->peerage->settings.timeout_ms, w->took_ms);

    w->since_ms = clock_now_ms();
    if (connections_probe(&w->loop->calls.connections, &w->request, &w->addr, w->node_id))
        wake_in(w, w->closed ? timeout_ms : SWIM_PROVE_MS);
    else
        dial_again(w);
}

static void due(struct ev_loop *ev, ev_timer *timer, int events)
{
    struct watch *w = timer->data;

    (void)ev;
    (void)events;
    if (!w->request.on) {
        dial(w);
        return;
    }
    request_leave(&w->request, false);
    dial_again(w);
}

static bool connected(struct request *r, struct stream *stream)
{
    struct watch *w = CONTAINER_OF(r, struct watch, request);

    (void)stream;
    ev_timer_stop(w->loop->ev, &w->timer);
    w->closed = false;
    w->took_ms = clock_now_ms() - w->since_ms;
    w->since_ms += w->took_ms;
    return true;
}

static bool awaits_goodbye(const struct watch *w)
{
    const struct swim *swim = node_swim(w->loop->peerage->node);

    return swim && w->wait_ms < GOODBYE_MS && swim_may_miss_goodbye(swim, &w->addr, w->closed);
}

static void ended(struct request *r, enum connection_end how, bool stale)
{
    struct watch *w = CONTAINER_OF(r, struct watch, request);

    (void)stale;
    w->closed |= r->id != 0;
    if (r->id && clock_now_ms() - w->since_ms > WAIT_MS_MAX)
        w->wait_ms = 0;
    dial_again(w);
    if (how == CONNECTION_REFUSED && !awaits_goodbye(w))
        loop_refused(w->loop, &w->addr, w->node_id, w->closed);     /* may end w */
}

static const struct request_kind watches = {.send = connected, .ended = ended};

static void begin_watch(struct watch *w, struct loop *loop, const struct member *m)
{
    w->request.kind = &watches;
    list_init(&w->request.of);      /* the watch may end before it dials */
    w->loop = loop;
    w->addr = m->addr;
    w->node_id = m->node_id;
    ev_init(&w->timer, due);
    w->timer.data = w;
    dial_again(w);
}

static bool is_watched(const struct loop *loop, const struct member *m)
{
    for (size_t k = 0; k < SWIM_WATCHED_MAX; k++) {
        if (loop->watches[k].node_id == m->node_id)
            return true;
    }
    return false;
}

void watch_update(struct loop *loop)
{
    const struct member *wanted[SWIM_WATCHED_MAX];
    size_t count = swim_watched(node_swim(loop->peerage->node), wanted), next = 0;

    for (size_t k = 0; k < SWIM_WATCHED_MAX; k++) {
        struct watch *w = &loop->watches[k];
        bool stays = false;
        for (size_t i = 0; i < count; i++)
            stays |= wanted[i]->node_id == w->node_id;
        if (!stays)
            end_watch(w);
    }
    for (size_t i = 0; i < count; i++) {
        if (is_watched(loop, wanted[i]))
            continue;
        while (loop->watches[next].node_id)
            next++;
        begin_watch(&loop->watches[next], loop, wanted[i]);
    }
}

void watch_end_all(struct loop *loop)
{
    for (size_t k = 0; k < SWIM_WATCHED_MAX; k++)
        end_watch(&loop->watches[k]);
}

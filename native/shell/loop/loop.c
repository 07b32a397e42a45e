/* The loop thread at work (see loop.h): what core wants done, timers, sleeping. */
#include "shell/loop/links.h"
#include "shell/loop/loop.h"

#include "core/node/counter_exchange.h"
#include "shell/redis/redis.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/relays.h"
#include "shell/runtime/runtime.h"
#include "shell/runtime/stalls.h"
#include "shell/system/clock.h"

#define LATE_MS_MAX 20u             /* so long timers wait for full sockets */
#define SWEEP_EVERY_MS 1000u
#define SLEEP_MS_MAX 10000u

/* Carry out what core wants done. */

void loop_carry(struct loop *loop, struct effects *effects)
{
    for (size_t i = 0; i < effects->count; i++) {
        struct effect *e = &effects->at[i];
        if (e->kind == EFFECT_ANSWER)
            server_answer(loop, e->conn_id, &e->message, e->value);
        else if (e->kind == EFFECT_CALL)
            call_start(loop, e);
        else
            redis_carry(loop->redis, e);
    }
    effects_deinit(effects);
}

void loop_watch_io(struct loop *loop, ev_io *io, int events)
{
    int fd = io->fd;

    if (ev_is_active(io) && (io->events & (EV_READ | EV_WRITE)) == events)
        return;
    ev_io_stop(loop->ev, io);
    ev_io_set(io, fd, events);
    ev_io_start(loop->ev, io);
}

void loop_locked_begin(struct loop *loop, struct locked *t)
{
    locked_begin_loop(loop->peerage, loop->server.now_ms, t);
}

void loop_locked_end(struct loop *loop, struct locked *t)
{
    locked_end(loop->peerage, t);
    loop_carry(loop, &t->effects);
}

/* Waking up and sleeping. */

static void take_mails(struct ev_loop *ev, ev_async *async, int events)
{
    struct loop *loop = async->data;

    (void)ev;
    (void)events;
    mailbox_run(&loop->peerage->mailbox, loop);
    struct effects effects = locked_take_outbox(loop->peerage);
    loop_carry(loop, &effects);
}

static void tick_cache(struct loop *loop, uint64_t now_ms)
{
    struct peerage *p = loop->peerage;
    struct locked t;

    loop_locked_begin(loop, &t);
    overdraft_tick(p, now_ms);
    if (node_due_ms(p->node) <= now_ms)
        node_tick(p->node, now_ms, clock_wall_ms(), &t.effects);
    loop_locked_end(loop, &t);
}

static void timer_fired(struct ev_loop *ev, ev_timer *timer, int events)
{
    struct loop *loop = timer->data;
    struct peerage *p = loop->peerage;
    uint64_t now_ms = clock_now_ms();

    (void)ev;
    (void)events;
    if (loop->udp.more && now_ms < loop->due_ms + LATE_MS_MAX) {
        /* the socket may still hold the answer for which the timer waits */
        ev_timer_set(timer, 0, 0);
        ev_timer_start(ev, timer);
        return;
    }
    struct swim *swim = node_swim(p->node);
    if (swim) {
        swim_tick(swim, now_ms, &loop->out);
        loop_carry_membership(loop);
    }
    tick_cache(loop, now_ms);
    call_tick(loop, now_ms);
    redis_tick(loop->redis, now_ms);
    if (now_ms >= loop->sweep_ms) {
        loop->sweep_ms = now_ms + SWEEP_EVERY_MS;
        server_sweep(loop, now_ms);
        pool_sweep(&p->pool, now_ms);
        relays_sweep(p, now_ms);
        window_sharing_sweep(p);
        losses_log(p, &loop->losses, now_ms);
        reachability_sweep(loop, now_ms);
    }
    loop->due_ms = 0;           /* before_sleep() sets it again */
}

static uint64_t next_due(struct loop *loop, uint64_t now_ms)
{
    struct peerage *p = loop->peerage;
    struct swim *swim = node_swim(p->node);
    uint64_t due = min_u64(now_ms + SLEEP_MS_MAX, loop->calls.due_ms);

    due = min_u64(min_u64(due, redis_due_ms(loop->redis)), links_due_ms(loop));
    if (swim)
        due = min_u64(due, swim_due_ms(swim));
    if (loop->server.by_id.count || pool_count(&p->pool))
        due = min_u64(due, loop->sweep_ms);
    shell_lock(p);
    due = max_u64(min_u64(due, node_due_ms(p->node)), now_ms);    /* 0 means at once */
    due = journaling_sleep(&p->journaling, now_ms, due);
    due = stalls_renew_lease(p, now_ms, due);
    p->loop_wakes_ms = due;
    pthread_mutex_unlock(&p->lock);
    return due;
}

static bool is_sending(struct loop *loop)
{
    struct peerage *p = loop->peerage;

    shell_lock(p);
    bool sends = p->outbox.count || node_counter_is_telling(p->node);
    pthread_mutex_unlock(&p->lock);
    return sends || server_is_writing(loop) || links_are_sending(loop) || !redis_has_left(loop->redis);
}

void loop_flush(struct loop *loop)
{
    do {
        server_flush(loop);
        call_flush(loop);
        links_flush(loop);
    } while (!list_empty(&loop->server.dirty) || !list_empty(&loop->calls.failed) ||
             !list_empty(&loop->calls.connections.dirty));
}

static void before_sleep(struct ev_loop *ev, ev_prepare *w, int events)
{
    struct loop *loop = w->data;

    (void)events;
    loop_flush(loop);
    uint64_t now_ms = clock_now_ms(), due = next_due(loop, now_ms);
    if (loop->stopping) {
        /* Nobody waits for a node that has left, so write the last answers first. */
        if (!is_sending(loop) || now_ms >= loop->stop_by_ms) {
            loop_leave(loop);
            loop->stopped = true;
            ev_break(ev, EVBREAK_ALL);
        }
        due = min_u64(due, loop->stop_by_ms);
    }
    overload_expect_loop(&loop->peerage->overload, due, now_ms);
    if (due == loop->due_ms && ev_is_active(&loop->timer))
        return;
    loop->due_ms = due;
    ev_timer_stop(ev, &loop->timer);
    ev_now_update(ev);
    ev_timer_set(&loop->timer, due > now_ms ? (double)(due - now_ms) / 1000 : 0, 0);
    ev_timer_start(ev, &loop->timer);
}

void loop_watch(struct loop *loop)
{
    ev_async_init(&loop->async, take_mails);
    ev_timer_init(&loop->timer, timer_fired, 0, 0);
    ev_set_priority(&loop->timer, EV_MINPRI);
    ev_prepare_init(&loop->prepare, before_sleep);
    loop->async.data = loop->timer.data = loop->prepare.data = loop;
    ev_async_start(loop->ev, &loop->async);
    ev_prepare_start(loop->ev, &loop->prepare);
    if (loop->udp.fd >= 0) {
        udp_watch(&loop->udp, loop);
        server_watch(&loop->server, loop);
    }
    ev_io_start(loop->ev, &loop->calls_io);
    mailbox_open(&loop->peerage->mailbox, loop->ev, &loop->async);
}

/* A node of this host that reads or writes one key after the other sends the next soon. So the thread
 * polls for it before it sleeps. If many ask at once, there is always something to do. */
static bool is_polling(struct loop *loop)
{
    struct totals *totals = &loop->peerage->totals;
    unsigned asked = loop->asked;

    loop->asked = 0;
    if (loop->poll_until_ns) {
        if (!asked && clock_now_ns() < loop->poll_until_ns)
            return true;
        loop->poll_until_ns = 0;
        count(&totals->busy_polls);
        if (busy_poll_end(&loop->busy_poll, asked) == BUSY_POLL_EMPTY)
            count(&totals->busy_polls_empty);
    }
    if (asked == 1)
        loop->poll_until_ns = busy_poll_begin(&loop->busy_poll);
    return loop->poll_until_ns;
}

void *loop_run(void *argument)
{
    struct loop *loop = argument;

    window_sharing_start(loop->peerage);
    while (!loop->stopped) {
        bool appends = atomic_load_explicit(&loop->peerage->journaling.append_due, memory_order_relaxed);
        ev_run(loop->ev, is_polling(loop) || appends ? EVRUN_NOWAIT : EVRUN_ONCE);
        appends_run(loop);
    }
    appends_end(loop);
    window_sharing_stop(loop->peerage);
    return NULL;
}

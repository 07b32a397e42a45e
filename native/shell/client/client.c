/* The client's queue, its locked sections, a blocked thread's wait, and a client's start and end
 * (see client.h).
 */
#include "shell/client/client.h"

#include <poll.h>

#include "core/base/errors.h"
#include "core/base/limits.h"
#include "core/base/memory.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

#define IDLE_CLIENTS_MAX 64u
#define SWEEP_EVERY_MS 5000u
#define POLLED_MAX 64u         /* connections at once; the others have their turn later */
#define BUSY_POLLED_MAX 4u     /* a thread that waits for more nodes leaves its processor to them */

/* Take what other threads left in the queue. */

static void take_async_loads(struct client *c)
{
    bool more = true;

    while (more) {
        struct ready *r = mem_zalloc(sizeof *r);
        struct locked t;
        if (!r)
            return;         /* the loads stay queued until their owner withdraws them */
        client_locked_begin(c, &t);
        more = load_take(c->peerage, &c->queue, &t, &r->load);
        client_locked_end(c, &t);
        if (!more) {
            mem_free(r);
            return;
        }
        r->kind = PEERAGE_EVENT_LOAD;
        list_add_tail(&c->ready, &r->of);
    }
}

/* Nobody waits for a load any more. A question to another node ends, and a task that runs the load
 * may be cancelled. */
static void take_cancel(struct client *c, struct ready *r)
{
    list_remove(&r->of);
    LIST_FOREACH(&c->questions, l) {
        struct client_question *q = CONTAINER_OF(l, struct client_question, of);
        if (q->leads && q->load_id == r->load_id) {
            mem_free(r);
            question_cancelled(q);
            return;
        }
    }
    list_add_tail(&c->ready, &r->of);
}

static void close_all(struct client *c)
{
    LIST_FOREACH_SAFE(&c->questions, l)
        question_close(CONTAINER_OF(l, struct client_question, of));
    connections_close(&c->connections);
}

/* Returns false if there was nothing. */
static bool take_queue(struct client *c)
{
    struct peerage *p = c->peerage;
    struct list completed, cancels, permits;

    list_init(&completed);
    list_init(&cancels);
    list_init(&permits);
    shell_lock(p);
    list_move_all(&completed, &c->queue.waiters);
    list_move_all(&cancels, &c->queue.cancels);
    list_move_all(&permits, &c->permits);
    bool loads = c->queue.loads_waiting;
    bool members = c->queue.members_changed, closed = c->queue.closed;
    c->queue.loads_waiting = c->queue.members_changed = false;
    pthread_mutex_unlock(&p->lock);
    bool any = loads || members || !list_empty(&completed) || !list_empty(&cancels) ||
               !list_empty(&permits);

    c->has_queued_results |= !list_empty(&permits);
    permit_send_all(&permits);
    while (!list_empty(&completed)) {
        struct waiter *w = CONTAINER_OF(completed.next, struct waiter, link);
        list_remove(&w->link);
        question_completed(w);
    }
    while (!list_empty(&cancels))
        take_cancel(c, CONTAINER_OF(cancels.next, struct ready, of));
    if (loads)
        take_async_loads(c);
    if (members)
        connections_check_members(&c->connections);
    if (closed)
        close_all(c);
    return any;
}

/* Locked sections and deadlines. */

void client_locked_begin(struct client *c, struct locked *t)
{
    locked_begin(c->peerage, t);
    t->self = c->running ? &c->queue : NULL;
}

void client_locked_end(struct client *c, struct locked *t)
{
    struct peerage *p = c->peerage;
    /* Without a loop thread, the clients have to notice when flights expire. */
    bool alone = p->loop_wakes_ms == NEVER_MS && !list_empty(&c->questions);
    uint64_t due_ms = alone ? node_due_ms(p->node) : NEVER_MS;

    locked_end(p, t);
    client_due(c, due_ms);
}

void client_due(struct client *c, uint64_t due_ms)
{
    if (due_ms >= c->due_ms)
        return;
    c->due_ms = due_ms;
    if (c->is_loop)
        poller_arm(&c->connections.poller, due_ms, clock_now_ms());
}

void client_awaits_peer(struct client *c, uint64_t due_ms, uint64_t now_ms)
{
    due_ms = c->is_loop ? min_u64(due_ms, now_ms + ABSENCE_HEARTBEAT_MS) : due_ms;
    absence_expect(&c->absence, due_ms);
    client_due(c, due_ms);
}

static void take_due(struct client *c, uint64_t now_ms)
{
    struct locked t;

    c->due_ms = NEVER_MS;
    absence_end(&c->absence, now_ms);
    client_locked_begin(c, &t);
    client_locked_end(c, &t);
    LIST_FOREACH_SAFE(&c->questions, l)
        question_tick(CONTAINER_OF(l, struct client_question, of), now_ms);
}

/* The sockets were read before, so an answer that is there counts before a deadline does. */
void client_run(struct client *c)
{
    uint64_t now_ms = clock_now_ms();

    if (!c->is_loop) {
        LIST_FOREACH(&c->questions, l)
            own_calls_work(CONTAINER_OF(l, struct client_question, of));
    }
    while (take_queue(c))
        ;
    if (now_ms >= c->due_ms)
        take_due(c, now_ms);
    if (c->is_loop && now_ms >= c->sweep_ms) {
        c->sweep_ms = now_ms + SWEEP_EVERY_MS;
        connections_sweep(&c->connections, now_ms);
    }
    do {
        connections_flush(&c->connections);     /* a broken one may complete questions */
    } while (take_queue(c) || !list_empty(&c->connections.dirty));
}

/* An event loop's first question after client_run leaves at once. Those that follow leave together
 * in the next client_run, which the wakeup causes soon: one write for all of them, and one read at
 * the other end. */
void client_sent(struct client *c)
{
    if (c->running || list_empty(&c->connections.dirty))
        return;
    if (c->sent++ == 0)
        connections_flush(&c->connections);
    if (c->sent == 2 || !list_empty(&c->ready))
        wakeup_set(&c->queue.wakeup);
}

void peerage_client_run(struct client *c)
{
    struct poller_event events[POLLER_EVENTS_MAX];

    if (shell_is_foreign(c->peerage))
        return;
    c->running = true;
    int count_events = poller_take(&c->connections.poller, events);
    for (int i = 0; i < count_events; i++) {
        if (events[i].token == c)
            wakeup_clear(&c->queue.wakeup);
        else if (events[i].token)           /* NULL is the timer */
            connection_ready(events[i].token, events[i].events);
    }
    client_run(c);
    /* The timer may have fired for a deadline that an earlier run has handled. */
    if (c->due_ms < c->connections.poller.armed_ms)
        poller_arm(&c->connections.poller, c->due_ms, clock_now_ms());
    c->running = false;
    c->sent = 0;
}

/* A blocked thread waits. */

static bool is_interrupted(const struct client *c)
{
    return c->interrupted && c->interrupted(c->argument);
}

/* The owner of a write appends to the journal, or asks the backup. */
static unsigned hops_of(const struct client *c)
{
    bool writes = !list_empty(&c->questions) &&
                  CONTAINER_OF(c->questions.next, struct client_question, of)->kind == PEERAGE_EVENT_REPORT;

    return writes ? 2 : 1;
}

/* Wait until there is something to do, or until_ms. Returns false if a signal's handler ends the
 * wait. */
static bool wait_until_ready(struct client *c, uint64_t until_ms)
{
    struct totals *totals = &c->peerage->totals;
    struct connection *busy[POLLED_MAX];
    struct pollfd fds[POLLED_MAX + 1] = {{.fd = c->queue.wakeup.fd, .events = POLLIN}};
    unsigned count_busy = connections_busy(&c->connections, busy, POLLED_MAX);
    enum busy_poll_result polled = BUSY_POLL_SKIPPED;
    int rc = 0;

    for (unsigned i = 0; i < count_busy; i++) {
        fds[i + 1].fd = busy[i]->stream->fd;
        fds[i + 1].events = (short)(POLLIN | (stream_wants_write(busy[i]->stream) ? POLLOUT : 0));
    }
    if (count_busy && count_busy <= BUSY_POLLED_MAX)
        rc = busy_poll_run(&busy[0]->stream->busy_poll, hops_of(c), fds, count_busy + 1, &polled);
    if (polled != BUSY_POLL_SKIPPED)
        count(&totals->busy_polls);
    if (polled == BUSY_POLL_EMPTY) {
        count(&totals->busy_polls_empty);
        if (is_interrupted(c))      /* a signal that came meanwhile would not end the sleep */
            return false;
    }
    if (!rc) {
        uint64_t now_ms = clock_now_ms(), end_ms = min_u64(until_ms, c->due_ms);
        int timeout_ms = end_ms == NEVER_MS ? -1
                         : end_ms > now_ms  ? (int)min_u64(end_ms - now_ms, 3600000)
                                            : 0;
        rc = poll(fds, count_busy + 1, timeout_ms);
        if (!rc && timeout_ms > 0)
            overload_note(&c->peerage->overload, end_ms, clock_now_ms());
    }
    if (rc > 0 && fds[0].revents)
        wakeup_clear(&c->queue.wakeup);
    /* Read even if only a deadline woke the thread: an answer that is there counts first. */
    for (unsigned i = 0; i < count_busy; i++) {
        if (rc <= 0 || fds[i + 1].revents)
            connection_ready(busy[i], POLLER_READ);
    }
    return true;
}

/* A signal that comes while the thread is awake ends no sleep. So the thread asks for it each time
 * it woke up for nothing. */
int client_wait(struct client *c, struct peerage_event *event)
{
    bool goes_on = true;

    if (list_empty(&c->ready))
        client_run(c);
    while (!client_next(c, event)) {
        if (!goes_on) {
            while (!list_empty(&c->questions))
                peerage_client_leave(c, CONTAINER_OF(c->questions.next, struct client_question,
                                                     of)->token);
            connections_flush(&c->connections);
            return ERR_INTERRUPTED;
        }
        goes_on = wait_until_ready(c, NEVER_MS);
        if (goes_on)        /* an answer must not hide that a signal's handler has ended the wait */
            client_run(c);
        goes_on = goes_on && (!list_empty(&c->ready) || !is_interrupted(c));
    }
    return event->error;
}

bool client_has_event_by(struct client *c, uint64_t until_ms)
{
    while (list_empty(&c->ready)) {
        client_run(c);
        if (list_empty(&c->ready) && (clock_now_ms() >= until_ms || !wait_until_ready(c, until_ms)))
            return false;
    }
    return true;
}

/* Write what a thread's client has queued, for as long as an answer may take. */
static void finish_writing(struct client *c)
{
    uint64_t until_ms = clock_now_ms() + ANSWER_TIMEOUTS * c->peerage->settings.timeout_ms;
    struct connection *k;

    client_run(c);
    while (connections_busy(&c->connections, &k, 1)) {
        uint64_t now_ms = clock_now_ms(), due_ms = until_ms + shell_grace_ms(c->peerage, now_ms);
        if (now_ms >= due_ms)
            connection_end(k, CONNECTION_BROKEN);       /* the owner then takes the permit back */
        else
            wait_until_ready(c, due_ms);
        client_run(c);
    }
}

/* Start and end. */

static void client_free(struct completions *queue)
{
    struct client *c = CONTAINER_OF(queue, struct client, queue);

    poller_deinit(&c->connections.poller);
    map_deinit(&c->tokens);
    wakeup_deinit(&c->queue.wakeup);
    mem_free(c);
}

static struct client *client_new(struct peerage *p, bool is_loop)
{
    struct client *c = mem_zalloc(sizeof *c);

    if (!c)
        return NULL;
    c->peerage = p;
    c->is_loop = is_loop;
    c->running = !is_loop;
    c->due_ms = c->absence.expected_ms = NEVER_MS;
    c->queue.free = client_free;
    atomic_init(&c->queue.refs, 1);
    atomic_init(&c->queue.waking, false);
    struct list *lists[] = {&c->queue.of_node, &c->queue.waiters,
                            &c->queue.cancels, &c->permits, &c->questions, &c->ready};
    for (size_t i = 0; i < ARRAY_COUNT(lists); i++)
        list_init(lists[i]);
    map_init(&c->tokens);
    connections_init(&c->connections, p);
    struct poller *poller = &c->connections.poller;
    if (wakeup_init(&c->queue.wakeup) &&
        (!is_loop || (poller_init(poller, true) &&
                      poller_watch(poller, c->queue.wakeup.fd, POLLER_READ, c, false))))
        return c;
    client_free(&c->queue);
    return NULL;
}

struct client *client_borrow(struct peerage *p, int (*interrupted)(void *), void *argument)
{
    struct client *c;

    shell_lock(p);
    if (list_empty(&p->idle_clients)) {
        pthread_mutex_unlock(&p->lock);
        c = client_new(p, false);
        if (!c)
            return NULL;
        shell_lock(p);
    } else {
        c = CONTAINER_OF(p->idle_clients.next, struct client, queue.of_node);
        p->idle_count--;
        list_remove(&c->queue.of_node);
    }
    list_add_tail(&p->clients, &c->queue.of_node);
    c->queue.closed = p->closed;
    c->users = 1;
    c->is_driven = true;
    pthread_mutex_unlock(&p->lock);
    c->interrupted = interrupted;
    c->argument = argument;
    return c;
}

void client_return(struct client *c)
{
    struct peerage *p = c->peerage;

    c->interrupted = NULL;
    connections_return_idle(&c->connections);
    shell_lock(p);
    while (c->has_queued_results || !list_empty(&c->permits)) {
        pthread_mutex_unlock(&p->lock);
        finish_writing(c);
        c->has_queued_results = false;
        connections_return_idle(&c->connections);
        shell_lock(p);
    }
    c->is_driven = false;
    bool used = --c->users > 0, kept = used || p->idle_count < IDLE_CLIENTS_MAX;
    if (!used) {
        list_remove(&c->queue.of_node);
        c->queue.members_changed = false;
    }
    if (!used && kept) {
        list_add_head(&p->idle_clients, &c->queue.of_node);
        p->idle_count++;
    }
    pthread_mutex_unlock(&p->lock);
    if (!kept)
        completions_unref(&c->queue);
}

void client_free_all(struct peerage *p)
{
    list_move_all(&p->idle_clients, &p->clients);
    LIST_FOREACH_SAFE(&p->idle_clients, l) {
        struct client *c = CONTAINER_OF(l, struct client, queue.of_node);
        list_remove(l);
        if (c->is_loop)
            continue;           /* the application frees it */
        connections_close(&c->connections);
        completions_unref(&c->queue);
    }
}

int peerage_client_new(peerage *p, struct client **out)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    struct client *c = client_new(p, true);
    if (!c)
        return ERR_SYSTEM;
    shell_lock(p);
    list_add_tail(&p->clients, &c->queue.of_node);
    c->queue.closed = p->closed;
    pthread_mutex_unlock(&p->lock);
    *out = c;
    return 0;
}

int peerage_client_fd(const struct client *c)
{
    return c->connections.poller.fd;
}

void peerage_set_load_client(peerage *p, struct client *c)
{
    struct locked t;

    if (shell_is_foreign(p))
        return;
    locked_begin(p, &t);
    p->load_client = c ? &c->queue : NULL;
    cache_set_load_loop(node_cache(p->node), c != NULL);
    if (c) {
        c->queue.loads_waiting = true;        /* some may have been queued for another */
        locked_wake(&t, &c->queue);
    }
    locked_end(p, &t);
}

static void free_events(struct client *c)
{
    list_move_all(&c->ready, &c->queue.cancels);
    LIST_FOREACH_SAFE(&c->ready, l) {
        struct ready *r = CONTAINER_OF(l, struct ready, of);
        if (r->in)
            continue;
        list_remove(l);
        if (r->kind == PEERAGE_EVENT_LOAD)
            peerage_load_free(&r->load);
        mem_free(r);
    }
}

void peerage_client_free(struct client *c)
{
    struct peerage *p = c->peerage;
    struct locked t;

    if (shell_is_foreign(p))
        return;                 /* the fork has closed it; its memory is given up */
    locked_begin(p, &t);
    cache_client_gone(node_cache(p->node), &c->queue, t.now_ms, &t.effects);
    permit_drop_client(c);
    if (p->load_client == &c->queue) {
        p->load_client = NULL;
        cache_set_load_loop(node_cache(p->node), false);
    }
    LIST_FOREACH(&c->questions, l) {
        struct client_question *q = CONTAINER_OF(l, struct client_question, of);
        if (q->kind == PEERAGE_EVENT_REPORT && list_empty(&q->last.of))
            node_change_leave(p->node, &q->waiter, t.now_ms, &t.effects);
        list_remove(&q->waiter.link);
    }
    list_remove(&c->queue.of_node);
    locked_end(p, &t);
    free_events(c);
    LIST_FOREACH_SAFE(&c->questions, l) {
        struct client_question *q = CONTAINER_OF(l, struct client_question, of);
        answer_deinit(&q->waiter.answer);
        question_free(q);
    }
    connections_close(&c->connections);
    completions_unref(&c->queue);
}

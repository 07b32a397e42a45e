/* Appending on the loop thread, and the relief thread that stands in for it (see appends.h). */
#include "shell/loop/appends.h"

#include "shell/journal/files.h"
#include "shell/loop/loop.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"
#include "shell/system/thread.h"

#define POLL_MS 20u
#define BLOCKED_MS 5u           /* an append that a poll finds counts as blocked if it lasts so much longer */
#define POLLS_AWAKE 5u          /* the relief thread sleeps after so many polls without an append */

enum runner { BY_LOOP_THREAD, BY_NOBODY, BY_RELIEF };

static void relieve(struct loop *loop)
{
    struct relief *r = &loop->relief;

    pthread_mutex_unlock(&r->lock);
    while (!atomic_load(&r->is_recalled) && !loop->stopped)
        ev_run(loop->ev, EVRUN_ONCE);
    pthread_mutex_lock(&r->lock);
    while (!atomic_load(&r->is_recalled))
        pthread_cond_wait(&r->changed, &r->lock);
    atomic_store(&r->is_recalled, false);
    atomic_store(&r->runner, BY_LOOP_THREAD);
    pthread_cond_broadcast(&r->changed);
}

static void *run_relief(void *argument)
{
    struct loop *loop = argument;
    struct relief *r = &loop->relief;
    unsigned idle_polls = 0;

    pthread_mutex_lock(&r->lock);
    while (!r->ends) {
        unsigned seen = atomic_load(&r->appends);
        int nobody = BY_NOBODY;
        if (idle_polls == POLLS_AWAKE) {
            atomic_store(&r->is_asleep, true);
            while (!r->ends && atomic_load(&r->appends) == seen && atomic_load(&r->runner) == BY_LOOP_THREAD)
                pthread_cond_wait(&r->changed, &r->lock);
            atomic_store(&r->is_asleep, false);
            idle_polls = 0;
            continue;
        }
        wait_until(&r->changed, &r->lock, clock_now_ms() + (atomic_load(&r->runner) == BY_NOBODY ? BLOCKED_MS : POLL_MS));
        idle_polls = atomic_load(&r->appends) == seen ? idle_polls + 1 : 0;
        if (idle_polls && atomic_compare_exchange_strong(&r->runner, &nobody, BY_RELIEF))
            relieve(loop);
    }
    pthread_mutex_unlock(&r->lock);
    return NULL;
}

/* Start the relief thread. If that fails, a slow disk delays reads too. */
static void start_relief(struct loop *loop)
{
    struct relief *r = &loop->relief;

    pthread_mutex_init(&r->lock, NULL);
    wait_init(&r->changed);
    r->runs = thread_start(&r->thread, run_relief, loop) == 0;
    if (r->runs)
        return;
    pthread_cond_destroy(&r->changed);
    pthread_mutex_destroy(&r->lock);
}

static void give_loop_up(struct relief *r)
{
    atomic_fetch_add(&r->appends, 1);
    atomic_store(&r->runner, BY_NOBODY);
    if (!atomic_load(&r->is_asleep))
        return;
    pthread_mutex_lock(&r->lock);
    pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
}

static void take_loop_back(struct loop *loop)
{
    struct relief *r = &loop->relief;
    int nobody = BY_NOBODY;

    if (atomic_compare_exchange_strong(&r->runner, &nobody, BY_LOOP_THREAD))
        return;
    pthread_mutex_lock(&r->lock);
    atomic_store(&r->is_recalled, true);
    pthread_cond_broadcast(&r->changed);
    mailbox_wake(&loop->peerage->mailbox);
    while (atomic_load(&r->runner) != BY_LOOP_THREAD)
        pthread_cond_wait(&r->changed, &r->lock);
    pthread_mutex_unlock(&r->lock);
}

/* The port's locked sections during an append. Their effects wait until this thread has the loop again. */

static void begin_section(struct file_port *f) { locked_begin_loop(f->peerage, 0, &f->section); }

static void end_section(struct file_port *f)
{
    struct effects *fx = &f->section.effects, *kept = f->context;

    locked_end(f->peerage, &f->section);
    for (size_t i = 0; i < fx->count; i++) {
        enum effect_kind kind = fx->at[i].kind;
        if (kind != EFFECT_LOADS && kind != EFFECT_CANCEL_LOAD && kind != EFFECT_GIVEN_UP && kind != EFFECT_GONE)
            effects_move(kept, &fx->at[i]);
    }
    effects_deinit(fx);
}

void appends_run(struct loop *loop)
{
    struct peerage *p = loop->peerage;
    struct file_port port;
    struct effects kept;

    if (!atomic_load_explicit(&p->journaling.append_due, memory_order_relaxed) ||
        !atomic_exchange(&p->journaling.append_due, false))
        return;
    if (!loop->relief.runs)
        start_relief(loop);
    loop_flush(loop);
    effects_init(&kept);
    files_port_init(&port, p);
    port.begin = begin_section;
    port.end = end_section;
    port.context = &kept;
    give_loop_up(&loop->relief);
    journal_append(p->journaling.core, &port.port);
    take_loop_back(loop);
    loop_carry(loop, &kept);
}

void appends_end(struct loop *loop)
{
    struct relief *r = &loop->relief;

    if (!r->runs)
        return;
    pthread_mutex_lock(&r->lock);
    r->ends = true;
    pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
    pthread_join(r->thread, NULL);
    pthread_cond_destroy(&r->changed);
    pthread_mutex_destroy(&r->lock);
}

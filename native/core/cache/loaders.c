/* Registered loaders, and the order in which their loads get a thread or the event loop.
 *
 * Loaders take turns at the pool's threads, so that the many keys of a slow one don't delay the others. One loader may
 * use the whole pool. So a loader that has no thread gets one beyond the pool, and so does a loader whose runs all
 * seem to hang. Nothing can stop a thread, so the pause between those doubles (late_runs.c).
 */
#include "core/cache/cache_state.h"

#include "core/base/errors.h"
#include "core/base/memory.h"

#define HUNG_BEYOND_POOL_MAX 32u    /* a loader gets no further thread while it has so many more than the pool */

#define loader_at(l) CONTAINER_OF(l, struct loader, link)
#define flight_at(l) CONTAINER_OF(l, struct flight, queue)

static struct loader *find(const struct cache *s, struct span name)
{
    LIST_FOREACH((struct list *)&s->loaders, link) {
        struct loader *l = loader_at(link);
        if (span_equal(span_of(l->name, l->bytes), name))
            return l;
    }
    return NULL;
}

const struct loader *loader_find(const struct cache *s, struct span name)
{
    const struct loader *l = name.bytes ? find(s, name) : NULL;

    return l && l->async && !s->load_loop ? NULL : l;
}

int cache_register(struct cache *s, struct span name, bool async)
{
    struct loader *l = find(s, name);

    if (!l) {
        l = mem_zalloc(sizeof *l + name.bytes);
        if (!l)
            return ERR_NOMEM;
        l->bytes = name.bytes;
        memcpy(l->name, name.at, name.bytes);
        list_init(&l->queued);
        list_init(&l->running);
        list_add_head(&s->loaders, &l->link);
    }
    l->async = async;
    return 0;
}

void cache_set_early(struct cache *s, struct span name, uint32_t early_ms)
{
    struct loader *l = find(s, name);

    if (l)
        l->early_ms = early_ms;
}

/* Also of an async loader whose event loop does not run yet. */
uint32_t loader_early_ms(const struct cache *s, struct span name)
{
    const struct loader *l = find(s, name);

    return l ? l->early_ms : 0;
}

void cache_set_load_loop(struct cache *s, bool there) { s->load_loop = there; }

/* Threads. */

void cache_set_pool(struct cache *s, unsigned threads) { s->pool_threads = threads; }

static bool is_pool_full(const struct cache *s) { return s->pool_threads && s->busy_threads >= s->pool_threads; }

/* Return when the loader's next load may have a thread beyond the pool. */
static uint64_t further_thread_ms(const struct cache *s, const struct loader *l)
{
    if (list_empty(&l->queued) || l->threads >= s->pool_threads + HUNG_BEYOND_POOL_MAX)
        return NEVER_MS;
    if (!l->threads)
        return 0;
    const struct flight *newest = flight_at(l->running.prev);
    uint64_t hanging_since_ms = max_u64(flight_at(l->running.next)->run_ms, l->ended_run_ms);
    return late_runs_retry_ms(s, newest, hanging_since_ms);
}

static struct loader *next_in_turn(const struct cache *s, uint64_t now_ms)
{
    LIST_FOREACH((struct list *)&s->loaders, link) {
        struct loader *l = loader_at(link);
        if (!list_empty(&l->queued) && (!is_pool_full(s) || further_thread_ms(s, l) <= now_ms))
            return l;
    }
    return NULL;
}

bool cache_loads_wait(const struct cache *s, uint64_t now_ms) { return next_in_turn(s, now_ms) != NULL; }

unsigned cache_threads_wanted(const struct cache *s, uint64_t now_ms)
{
    unsigned threads = s->busy_threads;

    LIST_FOREACH((struct list *)&s->loaders, link)
        threads += further_thread_ms(s, loader_at(link)) <= now_ms;
    return threads > s->pool_threads ? threads : s->pool_threads;
}

size_t cache_loads_queued(const struct cache *s)
{
    size_t count = 0;

    LIST_FOREACH((struct list *)&s->loaders, link) {
        LIST_FOREACH(&loader_at(link)->queued, queued)
            count++;
    }
    return count;
}

void loaders_tick(struct cache *s, uint64_t now_ms, struct effects *fx)
{
    if (!is_pool_full(s))
        return;
    LIST_FOREACH(&s->loaders, link) {
        uint64_t due_ms = further_thread_ms(s, loader_at(link));
        if (due_ms <= now_ms)
            effects_add(fx, &(struct effect){.kind = EFFECT_LOADS});
        else
            due_by(s, due_ms);
    }
}

/* Queues. */

void loaders_enqueue(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    struct loader *l = find(s, f->loader);

    loaders_release(s, f);
    f->state = FLIGHT_QUEUED;
    f->async = l->async;
    f->thread = 0;              /* the thread that has asked other nodes may join it again, after a timeout */
    f->started_ms = now_ms;
    f->until_ms = NEVER_MS;
    due_by(s, now_ms + s->config.timeout_ms);           /* take_over */
    list_add_tail(l->async ? &s->queue_async : &l->queued, &f->queue);
    effects_add(fx, &(struct effect){.kind = EFFECT_LOADS, .async = l->async});
}

void loaders_release(struct cache *s, struct flight *f)
{
    struct loader *l = f->has_thread_of;

    list_remove(&f->queue);
    if (!l)
        return;
    f->has_thread_of = NULL;
    l->ended_run_ms = max_u64(l->ended_run_ms, f->run_ms);
    l->threads--;
    s->busy_threads--;
}

static struct flight *next_queued(const struct cache *s, bool async, uint64_t now_ms)
{
    if (async)
        return list_empty(&s->queue_async) ? NULL : flight_at(s->queue_async.next);
    const struct loader *l = next_in_turn(s, now_ms);
    return l ? flight_at(l->queued.next) : NULL;
}

static void give_thread(struct cache *s, struct flight *f)
{
    struct loader *l = find(s, f->loader);

    f->has_thread_of = l;
    list_add_tail(&l->running, &f->queue);
    l->threads++;
    s->busy_threads++;
    list_remove(&l->link);
    list_add_tail(&s->loaders, &l->link);
}

const struct flight *cache_take(struct cache *s, bool async, void *client, uint64_t now_ms, struct effects *fx)
{
    struct flight *f;

    /* After an invalidation, a background load would give its value to nobody. */
    while ((f = next_queued(s, async, now_ms)) && !f->attached && list_empty(&f->waiters))
        end_flight(s, f, fx);
    if (!f)
        return NULL;
    run_here(s, f, client, true, now_ms, fx);
    f->registered = true;
    if (!async) {
        give_thread(s, f);
        loaders_tick(s, now_ms, fx);
    }
    return f;
}

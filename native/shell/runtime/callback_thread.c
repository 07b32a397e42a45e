/* The callback thread: the application's thread that waits for the node's messages (notices.h).
 * Meanwhile it frees expired entries. Each store_put does so too, but an application may store
 * nothing any more. It also gives the memory of entries that have gone back to the system. If the node has no
 * loop thread, it begins the early refreshes too.
 */
#include "peerage.h"

#ifdef __GLIBC__
#include <malloc.h>
#endif

#include "core/base/errors.h"
#include "shell/runtime/inbox.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"

#define ROUND_EVERY_MS 20000u
#define STEP_ENTRIES 200u           /* under the lock: 20 us */
#define GIVE_BACK_BYTES (4u << 20)  /* at once: other threads that allocate wait for it, 1 ms */

/* One step. Other threads get the lock before the next one. */
static void sweep(struct peerage *p, uint64_t now_ms)
{
    struct store *store = cache_store(node_cache(p->node));
    struct store_stats before, after;
    struct sweep *s = &p->sweep;

    shell_lock(p);
    store_stats(store, &before);
    cache_sweep(node_cache(p->node), now_ms, STEP_ENTRIES);
    store_stats(store, &after);
    struct blob *dropped = store_take_dropped(store);
    pthread_mutex_unlock(&p->lock);
    blob_free_all(dropped);
    if (s->left == 0)
        s->left = before.entries;
    s->left -= min_u64(s->left, STEP_ENTRIES);
    s->due_ms = now_ms + (s->left ? 1 : ROUND_EVERY_MS);
    s->freed_bytes += before.bytes - after.bytes;
}

/* Without the peer layer, nobody else notices that somebody has been gone for long enough. */
static void tick_alone(struct peerage *p, uint64_t now_ms)
{
    if (p->settings.enabled)
        return;
    bus_lock(p);
    bus_tick(p->bus, now_ms);
    bus_unlock(p, true);
}

/* Without a loop thread, only locked sections check the deadlines, and a hit is none. So begin one if an early
 * refresh or a throttle's turn is due. Return when to come back. */
static uint64_t tick_early(struct peerage *p, uint64_t now_ms)
{
    struct locked t;

    shell_lock(p);
    bool is_ours = p->loop_wakes_ms == NEVER_MS && !p->closed;
    uint64_t due_ms = is_ours ? locked_background_due_ms(p) : NEVER_MS;
    p->early_wakes_ms = due_ms;
    pthread_mutex_unlock(&p->lock);
    if (due_ms > now_ms)
        return due_ms;
    locked_begin(p, &t);
    locked_end(p, &t);
    return now_ms + 1;
}

/* glibc keeps freed values that lie between others, unless it is asked to trim. A value of another size,
 * or from another thread's arena, can't reuse that memory. So evicted entries count as expired ones do. */
static void give_back(struct peerage *p)
{
    shell_lock(p);
    bool has_freed = store_has_freed(cache_store(node_cache(p->node)), GIVE_BACK_BYTES);
    pthread_mutex_unlock(&p->lock);
    if (!has_freed && p->sweep.freed_bytes < GIVE_BACK_BYTES)
        return;
    p->sweep.freed_bytes = 0;
#ifdef __GLIBC__
    malloc_trim(0);
#endif
}

int peerage_next_notice(peerage *p, uint32_t timeout_ms, struct peerage_notice *out)
{
    uint64_t now_ms = clock_now_ms(), until_ms = now_ms + timeout_ms;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    give_back(p);
    tick_alone(p, now_ms);
    for (;;) {
        uint64_t due_ms = min_u64(p->sweep.due_ms, tick_early(p, now_ms));
        uint64_t wake_ms = max_u64(min_u64(until_ms, due_ms), now_ms);
        int rc = notice_take(&p->notices, (uint32_t)(wake_ms - now_ms), out);
        now_ms = clock_now_ms();
        if (rc != 0 || now_ms >= until_ms)
            return rc;
        if (now_ms >= p->sweep.due_ms)
            sweep(p, now_ms);
        /* First the caller releases the objects that held the entries' bytes. */
        if (p->sweep.freed_bytes >= GIVE_BACK_BYTES)
            return 0;
    }
}

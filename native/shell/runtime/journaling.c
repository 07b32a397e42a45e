/* Noticing stalls, and waking the journal's lanes (see journaling.h). */
#include "shell/runtime/journaling.h"

#include "shell/system/condition.h"

/* The loop thread wakes at least so often, and a stall of two heartbeats is noticed. A guest's heartbeat is shorter
 * than the time in which a worker can come and go. */
#define HEARTBEAT_MS 500u
#define GUEST_HEARTBEAT_MS 100u

void journaling_init(struct journaling *j)
{
    wait_init(&j->watch_due);
    wait_init(&j->maintenance_due);
    j->stalls_ms = NEVER_MS;
}

void journaling_deinit(struct journaling *j)
{
    borrowed_files_deinit(&j->borrowed);
    pthread_cond_destroy(&j->watch_due);
    pthread_cond_destroy(&j->maintenance_due);
}

void journaling_begin(struct journaling *j, uint64_t now_ms)
{
    if (now_ms < j->stalls_ms)
        return;
    j->stalls_ms = NEVER_MS;
    if (!j->ends)
        journal_woke(j->core, j->awake_ms, now_ms);
}

bool journaling_end(struct journaling *j)
{
    unsigned lanes = j->core ? journal_take_lanes(j->core) : 0;

    if (lanes & ~j->lanes_due & LANE_WATCH)
        pthread_cond_signal(&j->watch_due);
    if (lanes & ~j->lanes_due & LANE_MAINTENANCE)
        pthread_cond_signal(&j->maintenance_due);
    j->lanes_due |= lanes;
    return lanes & LANE_APPEND;
}

uint64_t journaling_sleep(struct journaling *j, uint64_t now_ms, uint64_t due_ms)
{
    if (!j->core)
        return due_ms;
    uint64_t heartbeat_ms = journal_is_guest(j->core) ? GUEST_HEARTBEAT_MS : HEARTBEAT_MS;
    due_ms = min_u64(due_ms, (now_ms / heartbeat_ms + 1) * heartbeat_ms);
    if (now_ms < j->stalls_ms) {        /* else the next locked section notices the stall */
        j->awake_ms = now_ms;
        j->stalls_ms = due_ms + heartbeat_ms;
    }
    return due_ms;
}

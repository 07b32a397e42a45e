/* Stretching the waits for peers by this node's own lateness (see overload.h). */
#include "shell/runtime/overload.h"

#include "core/replication/durability.h"

#define JITTER_MS 10u           /* so late a timer may be on a calm host */
#define TURNS 32u               /* a busy peer's answer may wait so often for the CPU */
#define STRETCHED_MS_MAX 5000u
#define FADE_MS 3000u           /* in this time a peak fades to zero */

static uint64_t recent_lateness_ms(const struct overload *o, uint64_t now_ms)
{
    uint64_t age_ms = now_ms - min_u64(o->peak_at_ms, now_ms);

    return age_ms < FADE_MS ? o->peak_ms * (FADE_MS - age_ms) / FADE_MS : 0;
}

void overload_note(struct overload *o, uint64_t due_ms, uint64_t now_ms)
{
    uint64_t late_ms = due_ms && now_ms > due_ms ? now_ms - due_ms : 0;

    /* A process that was stopped or suspended has not been short of CPU time. */
    if (late_ms <= JITTER_MS || late_ms >= STALLED_MS || late_ms - JITTER_MS <= recent_lateness_ms(o, now_ms))
        return;
    o->peak_ms = late_ms - JITTER_MS;
    o->peak_at_ms = now_ms;
}

void overload_expect_loop(struct overload *o, uint64_t due_ms, uint64_t now_ms)
{
    overload_note(o, o->loop_due_ms, now_ms);
    atomic_store_explicit(&o->loop_due_ms, due_ms, memory_order_relaxed);
}

uint32_t overload_grace_ms(struct overload *o, uint32_t timeout_ms, uint64_t now_ms)
{
    overload_note(o, o->loop_due_ms, now_ms);       /* the loop thread may still be waiting for its turn */
    uint64_t stretched_ms = min_u64(TURNS * recent_lateness_ms(o, now_ms), STRETCHED_MS_MAX);
    return (uint32_t)(max_u64(stretched_ms, timeout_ms) - timeout_ms);
}

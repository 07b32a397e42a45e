/* Checks that no call of write_chaos.h waits longer than its verb may. Stalls of the caller's own process don't
 * count. */
#include "sim/write_state.h"

/* A call that waits for no silent worker takes at most this many PEER_TIMEOUTs: three failovers, and a stand-in's
 * rounds. */
#define FAILOVER_TIMEOUTS 16u

enum wait {
    WAIT_FAILOVERS,             /* the call bypasses silent workers */
    WAIT_LIMITED,               /* it may also wait for PEER_LOAD_TIMEOUT */
    WAIT_PATIENT,               /* it may wait until PEER_LOAD_TIMEOUT has passed without progress */
};

static enum wait wait_of(const struct write_run *r, const struct client_call *call, bool meets_files)
{
    bool is_function = !(call->keys & ~r->function_keys), has_copies = true;

    FLEET_EACH(key, call->keys)
        has_copies &= key_has_copies(span_text(r->keys[key].key));
    /* GUARANTEES: "The wait ends when PEER_LOAD_TIMEOUT has passed without progress", and
     * "If the journal is off, reads don't wait for an unresponsive worker, except in a cache with copies=False". */
    bool awaits_knowledge = !has_copies || r->has_journal;
    /* GUARANTEES: "Writes wait for the disk.", and "After a partition, the workers may disagree about a key's owner" */
    enum wait of_read = meets_files ? WAIT_LIMITED : WAIT_FAILOVERS;
    enum wait of_set = r->is_partitioned ? WAIT_LIMITED : of_read;

    switch (call->verb) {
    case OP_GET:
        return awaits_knowledge ? WAIT_PATIENT : of_read;
    case OP_DELETE:
        return awaits_knowledge && !is_function ? WAIT_PATIENT : of_set;
    case OP_LOAD:
        /* GUARANTEES: "A cached function waits for a recovery for at most PEER_LOAD_TIMEOUT" */
        return meets_files && !is_function ? WAIT_PATIENT : of_read;
    case OP_SET:
    case OP_MARK:
        return of_set;
    default:
        /* GUARANTEES: "If nobody answers within PEER_LOAD_TIMEOUT, they raise UnreachableError." */
        return WAIT_LIMITED;
    }
}

void write_waits_check(struct write_run *r, const struct client_call *call, uint64_t end_ms)
{
    uint64_t begin_ms = call->op.begin_ms, stalled_ms = fleet_stalled_ms(r->fleet, call->op.node) - call->stalled_ms;
    uint64_t bound_ms = FAILOVER_TIMEOUTS * (uint64_t)r->config.timeout_ms + stalled_ms;

    /* A dependent function waits for each function that it calls, and those calls are checked separately. */
    if (end_ms <= begin_ms + bound_ms || call->is_outer)
        return;
    enum wait wait = wait_of(r, call, fleet_awaited_files(r->fleet, begin_ms, end_ms));
    /* GUARANTEES: "A read or an atomic write may also wait 20 s" */
    bool is_atomic = call->op.verb >= OP_ADD && call->op.verb <= OP_TOUCH;
    if (is_atomic && r->options->with_disks && fleet_awaited_hosts(r->fleet, begin_ms, end_ms))
        wait = WAIT_PATIENT;
    uint64_t waited_ms = wait == WAIT_PATIENT ? fleet_longest_standstill_ms(r->fleet, begin_ms, end_ms) : end_ms - begin_ms;
    if (waited_ms <= bound_ms + (wait == WAIT_FAILOVERS ? 0 : r->config.load_timeout_ms))
        return;
    run_fail(r, (unsigned)__builtin_ctz(call->keys), "a call waited for too long");
}

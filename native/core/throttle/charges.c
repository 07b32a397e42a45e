/* Counts turns and costs in the fleet's buckets, or in this node's share of them.
 *
 * Only a decider writes a bucket. What a node uses beyond the decider's grants travels as a CHARGE record: the
 * difference between a block's estimate and its real cost, or the entries of a share. A charge counts once:
 *
 *   1. Its reporter stamps it, and repeats it in each session until a decider that has ended its roll call acknowledges it.
 *   2. The decider writes the stamp into the bucket as a receipt (lineage.h), so every copy with the charge has that too.
 *   3. A new decider holds charges back until its roll call has merged all copies, and then skips those with a receipt.
 *   4. A decider that wakes from a stall holds back what has lain in its sockets, until it hears from the reporter again.
 *      That may have gone to another decider meanwhile, and then brings the receipt.
 *
 * If the receipt may have been dropped, a repeated cost counts, and a repeated refund does not.
 * The decider's own charges have no stamp. During a roll call they are put aside as one sum.
 */
#include "core/throttle/charges.h"

#include "core/throttle/copies.h"
#include "core/throttle/gates.h"
#include "core/throttle/partners.h"
#include "core/throttle/session.h"
#include "core/throttle/shares.h"

/* The longest time for which charges are put aside. It is longer than a roll call. */
#define ASIDE_MS_MAX (4 * THROTTLE_DISPUTE_MS)

static void write_rate(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, uint32_t turns, int64_t at_us)
{
    if (!limits->interval_us || !turns)
        return;
    rate_count_entries(&g->memo.rate, limits, turns, at_us);
    if (throttles_keep(t, THROTTLE_RULE_TURNS))
        lineage_note_turns(&g->memo.turns, t->node_id, throttles_next_version(t), turns);
    memo_keep_until(&g->memo, rate_full_ms(&g->memo.rate) + 1);
}

static void write_quota(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, int64_t units)
{
    struct throttle_quota *quota = &g->memo.quota;

    if (!limits->quota)
        return;
    int64_t written = quota_charge(quota, limits, units, t->now_ms);
    t->version = max_u64(t->version, quota->version);
    lineage_note_write(&g->memo.lineage, quota, t->node_id, throttles_next_version(t), written);
    memo_keep_until(&g->memo, quota_full_ms(quota) + 1);
    gates_show(t, g);
}

void charges_count_entry(struct throttles *t, const struct throttle_ticket *ticket, int64_t at_us)
{
    struct throttle_gate *g = ticket->gate;

    if (!ticket->limits.interval_us && !ticket->limits.quota)
        return;
    if (t->role == ROLE_SHARES) {
        shares_count(t, g, &ticket->limits, (struct throttle_charge){1, ticket->cost}, at_us);
        return;
    }
    write_rate(t, g, &ticket->limits, 1, at_us);
    write_quota(t, g, &ticket->limits, ticket->cost);
    copies_refresh(t, g, ticket->limits.burst);
}

static void put_aside(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, struct throttle_charge charge)
{
    shares_add_up(&g->aside, limits, charge);
    memo_keep_until(&g->memo, t->now_ms + ASIDE_MS_MAX + t->config.timeout_ms);
}

static void write_buckets(struct throttles *t, struct throttle_gate *g, const struct gate_charges *sum, const struct throttle_record *stamped)
{
    const struct throttle_limits *limits = &sum->limits;

    write_rate(t, g, limits, sum->charge.turns, t->now_ms * 1000);
    write_quota(t, g, limits, sum->charge.units);
    if (limits->quota && stamped && throttles_keep(t, THROTTLE_RULE_RECEIPTS))
        lineage_note_charge(&g->memo.lineage, stamped->stamp, stamped->is_repeated ? later_of(-sum->charge.units, 0) : 0);
    copies_refresh(t, g, limits->burst);
    gates_mark_changed(t, g);
}

void charges_count(struct throttles *t, struct throttle_gate *g, const struct throttle_limits *limits, struct throttle_charge charge)
{
    if (!charge.turns && !charge.units)
        return;
    if (t->role == ROLE_SHARES)
        shares_count(t, g, limits, charge, t->now_ms * 1000);
    else if (t->role == ROLE_REPORTS)
        session_charge(t, g, &(struct gate_charges){charge, *limits});
    else if (!partners_roll_call_has_ended(t))
        put_aside(t, g, limits, charge);
    else
        write_buckets(t, g, &(struct gate_charges){charge, *limits}, NULL);
}

/* Remove from a charge what the bucket has counted already, or may have counted. Returns whether anything is left to
 * count. */
static bool sift_charge(const struct throttles *t, const struct throttle_gate *g, struct throttle_record *record)
{
    enum charge_fate fate = lineage_fate_of(&g->memo.lineage, &g->memo.quota, record->stamp);

    if (record->is_repeated && !record->is_sifted && (fate == CHARGE_MAY_BE_COUNTED || !throttles_keep(t, THROTTLE_RULE_REPEATS)))
        record->charge.units = later_of(record->charge.units, 0);
    record->is_sifted = true;
    return fate != CHARGE_IS_COUNTED && (record->charge.turns || record->charge.units);
}

void charges_take(struct throttles *t, struct throttle_partner *p, struct throttle_record *record)
{
    struct throttle_gate *g = gates_open(t, record->name);

    if (!g)
        return;
    if (sift_charge(t, g, record))
        write_buckets(t, g, &(struct gate_charges){record->charge, record->limits}, record);
    if (p) {
        struct throttle_record memo = gate_memo_record(g);
        partners_tell(t, p, &memo);
    }
}

void charges_sift(struct throttles *t, struct throttle_feed *held)
{
    struct throttle_page page = feed_pending_page(held, t->now_ms);
    struct throttle_feed left = {0};

    for (struct throttle_record record; throttle_page_next(&page, t->now_ms, &record);) {
        const struct throttle_gate *g = gates_open(t, record.name);
        if (g && sift_charge(t, g, &record))
            feed_add(&left, &record);
    }
    feed_reset(held, 0);
    *held = left;
}

void charges_release(struct throttles *t, struct throttle_partner *p, struct throttle_feed *held)
{
    struct throttle_page page = feed_pending_page(held, t->now_ms);

    for (struct throttle_record record; page.records.bytes && throttle_page_next(&page, t->now_ms, &record);)
        charges_take(t, p, &record);
    feed_reset(held, 0);
}

void charges_return_grant(struct throttles *t, const struct throttle_ticket *ticket, int64_t counted_us)
{
    struct throttle_gate *g = ticket->gate;

    if (t->role == ROLE_SHARES)
        shares_return_turn(t, g, &ticket->limits, counted_us);
    else
        rate_return_turn(&g->memo.rate, &ticket->limits, counted_us, t->now_ms * 1000);
    charges_count(t, g, &ticket->limits, (struct throttle_charge){.units = -(int64_t)ticket->cost});
}

void charges_write_all(struct throttles *t, bool will_deposit)
{
    struct throttle_feed *own = session_kept_charges(t);

    charges_sift(t, own);
    charges_release(t, NULL, own);
    LIST_FOREACH(&t->gates.all, l) {
        struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        struct gate_charges sum = will_deposit ? shares_collect_turns(t, g) : shares_collect(t, g);
        if (sum.charge.turns || sum.charge.units)
            write_buckets(t, g, &sum, NULL);
    }
}

/* Subtotals, receipts, and the merge of two copies of a quota or a rate (see lineage.h). */
#include "core/throttle/lineage.h"

#include <math.h>

static const struct subtotal *find_subtotal(const struct subtotals *all, uint64_t node_id)
{
    for (const struct subtotal *each = all->at; each < all->at + all->count; each++) {
        if (each->node_id == node_id)
            return each;
    }
    return NULL;
}

static bool has_subtotal(const struct subtotals *all, uint64_t node_id, uint64_t version)
{
    const struct subtotal *found = find_subtotal(all, node_id);

    return found && found->version >= version;
}

/* Keep a subtotal in place of its node's earlier one. If there is no room, drop the oldest. */
static void keep_subtotal(struct subtotals *all, struct subtotal subtotal)
{
    struct subtotal *oldest = all->at;

    for (struct subtotal *each = all->at; each < all->at + all->count; each++) {
        if (each->node_id == subtotal.node_id) {
            if (subtotal.version > each->version)
                *each = subtotal;
            return;
        }
        if (each->version < oldest->version)
            oldest = each;
    }
    if (all->count < SUBTOTALS_MAX) {
        all->at[all->count++] = subtotal;
        return;
    }
    all->dropped_version = max_u64(all->dropped_version, min_u64(oldest->version, subtotal.version));
    if (subtotal.version > oldest->version)
        *oldest = subtotal;
}

static void keep_subtotals(struct subtotals *all, const struct subtotals *more)
{
    all->dropped_version = max_u64(all->dropped_version, more->dropped_version);
    for (unsigned i = 0; i < more->count; i++)
        keep_subtotal(all, more->at[i]);
}

/* Begin a lineage for a bucket that 0.12.0 has saved without one. Such a bucket may contain any older write. */
static void begin_lineage(struct quota_lineage *h, const struct throttle_quota *q)
{
    h->writes.dropped_version = q->version;
    h->receipts.dropped_version = q->version;
    if (q->author)
        keep_subtotal(&h->writes, (struct subtotal){.node_id = q->author, .version = q->version});
}

static void add_to_subtotal(struct subtotals *all, uint64_t node_id, uint64_t version, int64_t units)
{
    const struct subtotal *own = find_subtotal(all, node_id);
    struct subtotal subtotal = own ? *own : (struct subtotal){.node_id = node_id, .first_version = version};

    subtotal.version = version;
    subtotal.units += (uint64_t)units;
    keep_subtotal(all, subtotal);
}

void lineage_note_turns(struct subtotals *all, uint64_t node_id, uint64_t version, uint32_t turns)
{
    add_to_subtotal(all, node_id, version, turns);
}

void lineage_note_write(struct quota_lineage *h, struct throttle_quota *q, uint64_t node_id, uint64_t version, int64_t units)
{
    if (!h->writes.count)
        begin_lineage(h, q);
    add_to_subtotal(&h->writes, node_id, version, units);
    q->author = node_id;
    q->version = version;
}

void lineage_note_charge(struct quota_lineage *h, struct charge_stamp stamp, int64_t repeated_refund)
{
    const struct subtotal *last = find_subtotal(&h->receipts, stamp.node_id);
    struct subtotal receipt = last ? *last : (struct subtotal){.node_id = stamp.node_id};

    receipt.version = stamp.version;
    if (repeated_refund) {
        receipt.first_version = stamp.version;
        receipt.units = (uint64_t)repeated_refund;
    }
    keep_subtotal(&h->receipts, receipt);
}

enum charge_fate lineage_fate_of(const struct quota_lineage *h, const struct throttle_quota *q, struct charge_stamp stamp)
{
    uint64_t unknown_version = h->writes.count ? h->receipts.dropped_version : q->version;

    if (has_subtotal(&h->receipts, stamp.node_id, stamp.version))
        return CHARGE_IS_COUNTED;
    return stamp.version <= unknown_version ? CHARGE_MAY_BE_COUNTED : CHARGE_IS_NEW;
}

/* Merging. */

/* The writes that one copy lacks of another. */
struct lacking {
    bool is_any;
    double units;
};

static struct lacking lacking_of(const struct subtotals *own, const struct subtotals *other)
{
    struct lacking lacking = {0};

    for (const struct subtotal *each = other->at; each < other->at + other->count; each++) {
        const struct subtotal *known = find_subtotal(own, each->node_id);
        if (each->version <= (known ? known->version : own->dropped_version))
            continue;
        bool continues = known && known->first_version == each->first_version;
        lacking.is_any = true;
        lacking.units += (double)(int64_t)(each->units - (continues ? known->units : 0));
    }
    return lacking;
}

/* Return the refunds that one copy has as repeated, and the other one from their first delivery. */
static double doubled_refunds(const struct subtotals *repeated, const struct subtotals *other)
{
    double units = 0;

    for (const struct subtotal *each = repeated->at; each < repeated->at + repeated->count; each++) {
        const struct subtotal *first = find_subtotal(other, each->node_id);
        if (first && first->first_version < each->first_version && first->version >= each->first_version)
            units += (double)each->units;
    }
    return units;
}

/* Merge two copies of which at least one has no lineage. */
static void merge_by_authors(struct quota_lineage *h, struct throttle_quota *q, const struct quota_lineage *copy_lineage,
                             const struct throttle_quota *copy, int64_t now_ms)
{
    bool has_same_author = q->author && q->author == copy->author;

    if (has_subtotal(&h->writes, copy->author, copy->version))
        return;
    bool is_later = has_subtotal(&copy_lineage->writes, q->author, q->version) || (has_same_author && copy->version > q->version);
    if (!is_later && (has_same_author || quota_used(copy, now_ms) <= quota_used(q, now_ms)))
        return;
    bool has_several_authors = !is_later && quota_used(q, now_ms) > 0;
    uint64_t version = max_u64(q->version, copy->version);
    *h = *copy_lineage;
    *q = *copy;
    if (has_several_authors) {
        q->author = 0;
        q->version = version;
    }
}

void lineage_merge(struct quota_lineage *h, struct throttle_quota *q, const struct quota_lineage *copy_lineage,
                   const struct throttle_quota *copy, int64_t now_ms)
{
    if (!copy->size || (q->size && !copy->version))
        return;
    if (q->version && (!h->writes.count || !copy_lineage->writes.count)) {
        merge_by_authors(h, q, copy_lineage, copy, now_ms);
        return;
    }
    struct lacking own_lack = lacking_of(&h->writes, &copy_lineage->writes);
    struct lacking copy_lack = lacking_of(&copy_lineage->writes, &h->writes);
    if (q->version && !own_lack.is_any)
        return;
    if (!copy_lack.is_any) {
        *h = *copy_lineage;
        *q = *copy;
        return;
    }
    double doubled = doubled_refunds(&h->receipts, &copy_lineage->receipts) + doubled_refunds(&copy_lineage->receipts, &h->receipts);
    own_lack.units += doubled;
    copy_lack.units += doubled;
    double own_used = quota_used(q, now_ms);
    double copy_used = quota_used(copy, now_ms);
    if (copy->version > q->version)
        *q = *copy;
    q->author = 0;
    quota_set_used(q, fmax(own_used + fmin(own_lack.units, copy_used), copy_used + fmin(copy_lack.units, own_used)), now_ms);
    keep_subtotals(&h->writes, &copy_lineage->writes);
    keep_subtotals(&h->receipts, &copy_lineage->receipts);
}

void lineage_merge_rate(struct subtotals *turns, struct throttle_rate *rate, const struct subtotals *copy_turns,
                        const struct throttle_rate *copy)
{
    struct lacking own_lack = lacking_of(turns, copy_turns);
    struct lacking copy_lack = lacking_of(copy_turns, turns);

    if (own_lack.is_any && copy_lack.is_any)
        rate_merge(rate, copy, own_lack.units, copy_lack.units);
    else
        rate_merge(rate, copy, 0, 0);
    keep_subtotals(turns, copy_turns);
}

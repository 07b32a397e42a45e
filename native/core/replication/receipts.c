/* Receipts make retries of atomic writes idempotent. For each key, they record the last write of each caller and its
 * result. A retry that finds its receipt gets that result, and is not applied again. The fields, in bytes:
 *
 *     caller 8 | number 8 | said 1 | sum 8        the latest first
 *
 * Receipts are sent and replaced together with the key's value, because a result is valid only for a value that
 * includes that write. One receipt per caller suffices: a caller has one write of a key under way at a time
 * (lanes.h).
 */
#include "core/replication/replication_state.h"

#define RECEIPTS_MAX 2048u
/* How many receipts a key keeps per member: twice the number of caller ids that a member uses (lanes.h). This limit
 * makes the receipts of former members drop out. */
#define RECEIPTS_PER_MEMBER 32u
/* Retries are likely for this long after a write. The table may grow fourfold to keep receipts of up to this age. */
#define FAILOVER_MS 10000u

struct kept_receipts {
    struct map_link link;       /* in replication.receipts, by the key's hash and the oldest first */
    uint64_t kept_ms, until_ms;
    size_t bytes;
    uint8_t at[];
};

static struct kept_receipts *find(const struct replication *r, struct span key)
{
    struct map_link *l = r->receipts.count ? map_find(&r->receipts, siphash_span(&r->hash_key, key)) : NULL;

    return l ? CONTAINER_OF(l, struct kept_receipts, link) : NULL;
}

static void forget(struct replication *r, struct kept_receipts *k)
{
    if (k)
        map_remove(&r->receipts, &k->link);
    mem_free(k);
}

struct span receipts_of(const struct replication *r, struct span key)
{
    const struct kept_receipts *k = find(r, key);

    return k ? span_of(k->at, k->bytes) : SPAN_NONE;
}

void receipts_sweep(struct replication *r, uint64_t now_ms)
{
    unsigned steps = 0;

    LIST_FOREACH_SAFE(&r->receipts.all, l) {
        struct kept_receipts *k = MAP_ELEMENT(l, struct kept_receipts, link);
        size_t room = (size_t)UPDATED_KEYS_MAX * (now_ms < k->kept_ms + FAILOVER_MS ? 4 : 1);
        if (now_ms < k->until_ms && r->receipts.count <= room) {
            tick_by(r, k->until_ms + 1000);
            return;
        }
        if (steps++ == CHORE_STEP) {
            tick_by(r, now_ms + 1);
            return;
        }
        forget(r, k);
    }
}

void receipts_clear(struct replication *r) { store_discard(r->store, &r->receipts); }

void receipts_keep(struct replication *r, struct span key, struct span receipts, bool in_use)
{
    struct kept_receipts *old = find(r, key), *k = NULL;

    if (old && !in_use && span_equal(span_of(old->at, old->bytes), receipts))
        return;
    if (receipts.bytes && (k = mem_alloc(sizeof *k + receipts.bytes))) {
        *k = (struct kept_receipts){.until_ms = r->now_ms + 2 * (uint64_t)r->config.patience_ms,
                                    .kept_ms = r->now_ms, .bytes = receipts.bytes};
        memcpy(k->at, receipts.at, receipts.bytes);
        map_add(&r->receipts, &k->link, siphash_span(&r->hash_key, key));
    }
    forget(r, old);
    if (k)
        receipts_sweep(r, r->now_ms);
}

struct write_command receipts_latest(struct span receipts)
{
    struct reader in = reader_of(receipts);
    struct write_command c = {.caller = take_u64(&in)};

    c.number = take_u64(&in);
    return c;
}

bool receipts_find(struct span receipts, const struct write_command *c, struct report *out)
{
    for (size_t at = 0; at + RECEIPT_BYTES <= receipts.bytes; at += RECEIPT_BYTES) {
        struct reader in = reader_of(span_of(receipts.at + at, RECEIPT_BYTES));
        if (take_u64(&in) != c->caller || take_u64(&in) < c->number)
            continue;
        out->said = take_u8(&in);
        out->sum = (int64_t)take_u64(&in);
        return true;
    }
    return false;
}

bool receipts_cover(struct span receipts, struct span others)
{
    struct report unused;

    if (span_equal(receipts, others))
        return true;
    for (size_t at = 0; at + RECEIPT_BYTES <= others.bytes; at += RECEIPT_BYTES) {
        struct write_command c = receipts_latest(span_of(others.at + at, RECEIPT_BYTES));
        if (!receipts_find(receipts, &c, &unused))
            return false;
    }
    return true;
}

void receipts_adopt(struct replication *r, struct span key, struct span others)
{
    struct report result = {.said = WRITE_NO};

    for (size_t at = 0; at + RECEIPT_BYTES <= others.bytes; at += RECEIPT_BYTES) {
        struct span receipt = span_of(others.at + at, RECEIPT_BYTES), kept = receipts_of(r, key);
        struct write_command c = receipts_latest(receipt);
        if (receipts_find(kept, &c, &result) || !receipts_find(receipt, &c, &result))
            continue;
        struct blob *more = receipts_with(r, kept, &c, &result);
        if (more)
            receipts_keep(r, key, blob_span(more), true);
        blob_unref(more);
    }
}

struct blob *receipts_with(const struct replication *r, struct span receipts, const struct write_command *c,
                           const struct report *result)
{
    size_t most = min_size((r->partners.count + 4) * RECEIPTS_PER_MEMBER, RECEIPTS_MAX);
    struct blob *b = blob_new(min_size(receipts.bytes + RECEIPT_BYTES, most * RECEIPT_BYTES));

    if (!b)
        return NULL;
    struct writer w = writer_of(blob_fill(b), b->bytes);
    put_u64(&w, c->caller);
    put_u64(&w, c->number);
    put_u8(&w, result->said);
    put_u64(&w, (uint64_t)result->sum);
    for (size_t at = 0; receipts.at && at + RECEIPT_BYTES <= receipts.bytes; at += RECEIPT_BYTES) {
        struct span receipt = span_of(receipts.at + at, RECEIPT_BYTES);
        struct write_command other = receipts_latest(receipt);
        if (other.caller != c->caller || other.number > c->number)
            put_span(&w, receipt);
    }
    b->bytes = writer_bytes(&w);
    return b;
}

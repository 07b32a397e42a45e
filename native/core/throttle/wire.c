/* Encodes and decodes pages and their records (see wire.h). */
#include "core/throttle/wire.h"

#define FORMAT 1u
#define QUOTA_REVISION 2u       /* the first revision of the format that has an annex */
#define LINEAGE_REVISION 3u
#define TURNS_REVISION 4u
#define HEAD_BYTES 57u
#define UNIT_PARTS 65536        /* the used units of a quota travel in fixed point */

enum field { TICKET = 1, NAME = 2, LIMITS = 4, SINCE = 8, UNTIL = 16, OUTCOME = 32, REFUSAL = 64, MEMO = 128 };

static const uint8_t fields_of[] = {
    [THROTTLE_WANT] = TICKET | NAME | LIMITS | SINCE | UNTIL,
    [THROTTLE_HOLD] = TICKET | NAME | LIMITS,
    [THROTTLE_OVERDUE] = TICKET,
    [THROTTLE_EXIT] = TICKET | OUTCOME,
    [THROTTLE_PAUSE] = NAME | UNTIL,
    [THROTTLE_RESUME] = NAME,
    [THROTTLE_GRANT] = TICKET | SINCE,
    [THROTTLE_REFUSE] = TICKET | UNTIL | REFUSAL,
    [THROTTLE_MEMO] = NAME | MEMO,
    [THROTTLE_SESSION] = 0,
    [THROTTLE_CHARGE] = TICKET | NAME | LIMITS,
    [THROTTLE_INQUIRY] = 0,
};

bool throttle_limits_are_valid(const struct throttle_limits *limits)
{
    return limits->burst && (uint64_t)limits->interval_us <= THROTTLE_TIME_MS_MAX * 1000 &&
           (uint64_t)limits->rest_ms <= THROTTLE_TIME_MS_MAX && (uint64_t)limits->refill_ms <= THROTTLE_TIME_MS_MAX &&
           (!limits->quota || limits->refill_ms);
}

/* Writing. */

static void put_time(struct writer *w, int64_t time) { put_u64(w, (uint64_t)time); }

static void put_limits(struct writer *w, const struct throttle_limits *limits)
{
    put_u32(w, limits->concurrency);
    put_u32(w, limits->burst);
    put_u32(w, limits->failures);
    put_time(w, limits->interval_us);
    put_time(w, limits->rest_ms);
}

static void put_memo(struct writer *w, const struct throttle_memo *m)
{
    put_time(w, m->keep_until_ms);
    put_time(w, m->rate.began_us);
    put_time(w, m->rate.debt_us);
    put_time(w, m->rate.interval_us);
    put_time(w, m->pause.until_ms);
    put_u64(w, m->pause.version);
    put_u64(w, m->pause.resume_version);
    put_u32(w, m->breaker.failures);
    put_u32(w, m->breaker.threshold);
    put_time(w, m->breaker.rests_from_ms);
    put_u64(w, m->breaker.version);
    put_u32(w, m->lingering.slots);
    put_time(w, m->lingering.until_ms);
}

static void put_quota(struct writer *w, const struct throttle_quota *q)
{
    put_u32(w, q->size);
    if (!q->size)
        return;
    put_time(w, q->refill_ms);
    put_u64(w, (uint64_t)(q->used * UNIT_PARTS));
    put_time(w, q->at_ms);
    put_u64(w, q->author);
    put_u64(w, q->version);
}

static void put_subtotals(struct writer *w, const struct subtotals *all)
{
    put_u64(w, all->dropped_version);
    put_u8(w, (uint8_t)all->count);
    for (const struct subtotal *each = all->at; each < all->at + all->count; each++) {
        put_u64(w, each->node_id);
        put_u64(w, each->version);
        put_u64(w, each->first_version);
        put_u64(w, each->units);
    }
}

static void put_charge(struct writer *w, const struct throttle_record *r)
{
    put_u32(w, r->charge.turns);
    put_u64(w, (uint64_t)r->charge.units);
    put_u64(w, r->stamp.node_id);
    put_u64(w, r->stamp.version);
    put_u8(w, (uint8_t)(r->is_repeated | r->is_sifted << 1));
    put_u64(w, 0);              /* unused */
}

static bool needs_annex(const struct throttle_record *r)
{
    return r->kind >= THROTTLE_SESSION || r->is_trial || r->is_withdrawn || r->limits.quota ||
           r->memo.breaker.failures || r->memo.quota.size || r->memo.turns.count;
}

static void put_annex(struct writer *w, const struct throttle_record *r, unsigned fields)
{
    put_u8(w, THROTTLE_REVISION);
    if (fields & OUTCOME)
        put_u8(w, r->is_withdrawn);
    if (fields & LIMITS) {
        put_u8(w, r->is_trial);
        put_u32(w, r->limits.quota);
        put_time(w, r->limits.refill_ms);
        put_u32(w, r->cost);
    }
    if (fields & MEMO) {
        put_u8(w, 0);           /* unused */
        put_u64(w, r->memo.breaker.success_version);
        put_quota(w, &r->memo.quota);
    }
    if (fields & MEMO && r->memo.quota.size) {
        put_subtotals(w, &r->memo.lineage.writes);
        put_subtotals(w, &r->memo.lineage.receipts);
    }
    if (fields & MEMO && r->memo.rate.interval_us)
        put_subtotals(w, &r->memo.turns);
    if (r->kind == THROTTLE_CHARGE)
        put_charge(w, r);
    if (r->kind == THROTTLE_SESSION) {
        put_u64(w, r->former.session);
        put_u64(w, r->former.received);
    }
}

void throttle_record_put(struct writer *w, const struct throttle_record *r)
{
    unsigned fields = fields_of[r->kind];

    assert(writer_room(w) >= THROTTLE_RECORD_BYTES_MAX);
    struct writer length = writer_of(wire_put(w, 2), 2);
    put_u8(w, (uint8_t)r->kind);
    if (fields & TICKET)
        put_u64(w, r->ticket_id);
    if (fields & NAME) {
        put_u8(w, (uint8_t)r->name.bytes);
        put_span(w, r->name);
    }
    if (fields & LIMITS)
        put_limits(w, &r->limits);
    if (fields & SINCE)
        put_time(w, r->since_ms);
    if (fields & UNTIL)
        put_time(w, r->until_ms);
    if (fields & OUTCOME)
        put_u8(w, (uint8_t)r->outcome);
    if (fields & REFUSAL)
        put_u8(w, (uint8_t)r->refusal);
    if (fields & MEMO)
        put_memo(w, &r->memo);
    if (needs_annex(r))
        put_annex(w, r, fields);
    put_u16(&length, (uint16_t)(w->at - length.end));
}

struct blob *throttle_page_encode(const struct throttle_page *page)
{
    struct blob *out = blob_new(HEAD_BYTES + page->records.bytes);

    if (!out)
        return NULL;
    struct writer w = writer_of(blob_fill(out), out->bytes);
    put_u8(&w, FORMAT);
    put_u64(&w, page->term);
    put_u64(&w, page->session);
    put_u64(&w, page->members_digest);
    put_u64(&w, page->version);
    put_u64(&w, page->sent_ms);
    put_u64(&w, page->received);
    put_u64(&w, page->offset);
    put_span(&w, page->records);
    return out;
}

/* Reading. */

/* The same moment on the sender's clock and on this node's clock. */
struct clock_pair {
    uint64_t sent_ms;
    int64_t now_ms;
};

/* Convert a time from the sender's clock to this node's. The time has `per_ms` units in a millisecond. */
static int64_t own_time(uint64_t time, struct clock_pair clocks, int64_t per_ms)
{
    int64_t ahead = (int64_t)(time - clocks.sent_ms * (uint64_t)per_ms);
    int64_t horizon = THROTTLE_HORIZON_MS * per_ms;

    return clocks.now_ms * per_ms + later_of(-horizon, earlier_of(ahead, horizon));
}

static int64_t take_ms(struct reader *r, struct clock_pair clocks) { return own_time(take_u64(r), clocks, 1); }
static int64_t take_duration_us(struct reader *r) { return (int64_t)min_u64(take_u64(r), THROTTLE_HORIZON_MS * 1000); }

static uint8_t take_between(struct reader *r, uint8_t least, uint8_t most)
{
    uint8_t number = take_u8(r);

    r->failed |= number < least || number > most;
    return number;
}

static void take_limits(struct reader *r, struct throttle_limits *out)
{
    out->concurrency = take_u32(r);
    out->burst = take_u32(r);
    out->failures = take_u32(r);
    out->interval_us = (int64_t)take_u64(r);
    out->rest_ms = (int64_t)take_u64(r);
    r->failed |= !throttle_limits_are_valid(out);
}

static void take_memo(struct reader *r, struct clock_pair clocks, struct throttle_memo *out)
{
    out->keep_until_ms = take_ms(r, clocks);
    out->rate.began_us = own_time(take_u64(r), clocks, 1000);
    out->rate.debt_us = take_duration_us(r);
    out->rate.interval_us = take_duration_us(r);
    out->pause.until_ms = take_ms(r, clocks);
    out->pause.version = take_u64(r);
    out->pause.resume_version = take_u64(r);
    out->breaker.failures = take_u32(r);
    out->breaker.threshold = take_u32(r);
    out->breaker.rests_from_ms = take_ms(r, clocks);
    out->breaker.version = take_u64(r);
    out->breaker.success_version = out->breaker.version;        /* without an annex, any count may follow a success */
    out->lingering.slots = take_u32(r);
    out->lingering.until_ms = take_ms(r, clocks);
}

static void take_quota(struct reader *r, struct clock_pair clocks, struct throttle_quota *out)
{
    out->size = take_u32(r);
    if (!out->size)
        return;
    out->refill_ms = (int64_t)take_u64(r);
    out->used = (double)min_u64(take_u64(r), (uint64_t)(QUOTA_USED_MAX * UNIT_PARTS)) / UNIT_PARTS;
    out->at_ms = earlier_of(take_ms(r, clocks), clocks.now_ms);
    out->author = take_u64(r);
    out->version = take_u64(r);
    r->failed |= out->refill_ms < 1 || out->refill_ms > THROTTLE_TIME_MS_MAX;
}

static void take_subtotals(struct reader *r, struct subtotals *out)
{
    out->dropped_version = take_u64(r);
    out->count = (unsigned)min_u64(take_between(r, 0, SUBTOTALS_MAX), SUBTOTALS_MAX);
    for (struct subtotal *each = out->at; each < out->at + out->count; each++) {
        each->node_id = take_u64(r);
        each->version = take_u64(r);
        each->first_version = take_u64(r);
        each->units = take_u64(r);
    }
}

static void take_charge(struct reader *r, struct throttle_record *out)
{
    out->charge.turns = take_u32(r);
    out->charge.units = later_of(-(int64_t)QUOTA_USED_MAX, earlier_of((int64_t)take_u64(r), (int64_t)QUOTA_USED_MAX));
    out->stamp.node_id = take_u64(r);
    out->stamp.version = take_u64(r);
    uint8_t flags = take_u8(r);
    out->is_repeated = flags & 1;
    out->is_sifted = flags & 2;
    take_u64(r);                /* unused */
}

static void take_annex(struct reader *r, struct clock_pair clocks, unsigned fields, struct throttle_record *out)
{
    unsigned revision = reader_left(r) ? take_u8(r) : 0;

    if (revision < QUOTA_REVISION)
        return;
    if (fields & OUTCOME)
        out->is_withdrawn = take_u8(r) != 0;
    if (fields & LIMITS) {
        out->is_trial = take_u8(r) != 0;
        out->limits.quota = take_u32(r);
        out->limits.refill_ms = (int64_t)take_u64(r);
        out->cost = take_u32(r);
        r->failed |= !throttle_limits_are_valid(&out->limits);
    }
    if (fields & MEMO) {
        take_u8(r);             /* unused */
        out->memo.breaker.success_version = take_u64(r);
        take_quota(r, clocks, &out->memo.quota);
    }
    if (out->memo.quota.size && revision >= LINEAGE_REVISION) {
        take_subtotals(r, &out->memo.lineage.writes);
        take_subtotals(r, &out->memo.lineage.receipts);
    }
    if (out->memo.rate.interval_us && revision >= TURNS_REVISION)
        take_subtotals(r, &out->memo.turns);
    if (out->kind == THROTTLE_CHARGE)
        take_charge(r, out);
    if (out->kind == THROTTLE_SESSION) {
        out->former.session = take_u64(r);
        out->former.received = take_u64(r);
    }
}

/* A later release may add kinds, and fields at the end of a record. Both are skipped. */
bool throttle_page_next(struct throttle_page *page, int64_t now_ms, struct throttle_record *out)
{
    struct clock_pair clocks = {page->sent_ms, now_ms};
    struct reader all = reader_of(page->records);
    struct reader r = reader_of(take_span(&all, take_u16(&all)));

    *out = (struct throttle_record){.kind = take_u8(&r)};
    unsigned fields = out->kind < ARRAY_COUNT(fields_of) ? fields_of[out->kind] : 0;
    if (fields & TICKET)
        out->ticket_id = take_u64(&r);
    if (fields & NAME)
        out->name = take_span(&r, take_between(&r, 1, THROTTLE_NAME_BYTES_MAX));
    if (fields & LIMITS)
        take_limits(&r, &out->limits);
    if (fields & SINCE)
        out->since_ms = earlier_of(take_ms(&r, clocks), now_ms);
    if (fields & UNTIL) {
        uint64_t until_ms = take_u64(&r);
        bool is_endless = out->kind == THROTTLE_WANT && until_ms == ALARM_NEVER;
        out->until_ms = is_endless ? ALARM_NEVER : own_time(until_ms, clocks, 1);
    }
    if (fields & OUTCOME)
        out->outcome = take_between(&r, THROTTLE_ABANDONED, THROTTLE_FAILED);
    if (fields & REFUSAL)
        out->refusal = take_between(&r, THROTTLE_NO_SLOT, THROTTLE_FULL);
    if (fields & MEMO)
        take_memo(&r, clocks, &out->memo);
    take_annex(&r, clocks, fields, out);
    if (r.failed)
        return false;
    page->records = span_of(all.at, reader_left(&all));
    return true;
}

bool throttle_page_decode(struct span in, struct throttle_page *out)
{
    struct reader r = reader_of(in);
    struct throttle_record record;

    if (in.bytes < HEAD_BYTES || take_u8(&r) != FORMAT)
        return false;
    out->term = take_u64(&r);
    out->session = take_u64(&r);
    out->members_digest = take_u64(&r);
    out->version = take_u64(&r);
    out->sent_ms = take_u64(&r);
    out->received = take_u64(&r);
    out->offset = take_u64(&r);
    out->records = take_span(&r, reader_left(&r));
    for (struct throttle_page rest = *out; rest.records.bytes;) {
        if (!throttle_page_next(&rest, 0, &record))
            return false;
    }
    return true;
}

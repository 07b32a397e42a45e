/* The messages by which a node fetches what its ledger lacks (see ledger.h).
 *
 *     request   format 1 | flags 1 | lost 8 | epoch 8 | a digest of 4 bytes for each bucket
 *     answer    format 1 | start 8 | lost 8 | epoch 8 | for each news: name 8, version 8, at 8, flags 1
 *
 * A node can't know since when it has missed writes. So it sends digests, and gets the news of the buckets that differ.
 */
#include "core/store/ledger_state.h"

#define FORMAT 1u
#define DIGESTS_BYTES ((size_t)4 * LEDGER_BUCKETS)
#define REQUEST_BYTES (18 + DIGESTS_BYTES)
#define ANSWER_HEAD_BYTES 25u
#define NEWS_BYTES 25u

enum news_flags {
    NEWS_BROADCAST = 1,
    NEWS_OLD = 2,               /* it is in the older half of the sender's ledger */
};

struct blob *ledger_encode_request(const struct ledger *l, unsigned flags)
{
    struct blob *b = blob_new(REQUEST_BYTES);

    if (!b)
        return NULL;
    struct writer w = writer_of(blob_fill(b), b->bytes);
    put_u8(&w, FORMAT);
    put_u8(&w, (uint8_t)flags);
    put_u64(&w, l->lost);
    put_u64(&w, l->epoch);
    for (unsigned i = 0; i < LEDGER_BUCKETS; i++)
        put_u32(&w, l->digests[i]);
    return b;
}

bool ledger_decode_request(struct span bytes, struct ledger_request *out)
{
    struct reader in = reader_of(bytes);
    unsigned format = take_u8(&in);

    out->flags = take_u8(&in);
    out->lost = take_u64(&in);
    out->epoch = take_u64(&in);
    out->digests = take_span(&in, DIGESTS_BYTES);
    return format == FORMAT && take_done(&in);
}

struct blob *ledger_encode_answer(const struct ledger *l, const struct ledger_request *request)
{
    struct reader digests = reader_of(request->digests);
    bool differs[LEDGER_BUCKETS], has_news = false;
    size_t position = 0;

    for (unsigned i = 0; i < LEDGER_BUCKETS; i++)
        has_news |= differs[i] = take_u32(&digests) != l->digests[i];
    struct blob *b = blob_new(ANSWER_HEAD_BYTES + (has_news ? NEWS_BYTES * l->names.count : 0));
    if (!b)
        return NULL;
    struct writer w = writer_of(blob_fill(b), b->bytes);
    put_u8(&w, FORMAT);
    put_u64(&w, l->start);
    put_u64(&w, l->lost);
    put_u64(&w, l->epoch);
    for (struct list *at = l->names.all.next; has_news && at != &l->names.all; at = at->next, position++) {
        const struct line *line = line_at(at);
        if (!differs[bucket_of(line->version)] || line->at <= request->lost)
            continue;
        put_u64(&w, line->link.hash);
        put_u64(&w, line->version);
        put_u64(&w, line->at);
        put_u8(&w, (uint8_t)(NEWS_BROADCAST * line->is_broadcast + NEWS_OLD * (2 * position < l->names.count)));
    }
    b->bytes = writer_bytes(&w);
    return b;
}

static struct news take_news(struct reader *in, unsigned *flags)
{
    struct news news = {.name = take_u64(in)};

    news.version = take_u64(in);
    news.at = take_u64(in);
    *flags = take_u8(in);
    news.is_broadcast = *flags & NEWS_BROADCAST;
    return news;
}

/* Return whether this ledger lacks some of the oldest news that the sender has. If the sender has lost news, the time in
 * which this node heard nothing may then reach back into the lost part. */
static bool lacks_old_news(const struct ledger *l, struct reader in)
{
    while (reader_left(&in)) {
        unsigned flags;
        struct news news = take_news(&in, &flags);
        if (news.is_broadcast && flags & NEWS_OLD && news.at > ledger_floor(l) &&
            news.version > ledger_version(l, news.name, NULL))
            return true;
    }
    return false;
}

struct ledger_adoption ledger_adopt(struct ledger *l, struct span answer)
{
    struct reader in = reader_of(answer);
    unsigned format = take_u8(&in), flags;
    uint64_t start = take_u64(&in), lost = take_u64(&in), epoch = take_u64(&in);

    if (format != FORMAT || in.failed || reader_left(&in) % NEWS_BYTES)
        return (struct ledger_adoption){.is_readable = false};
    /* Our own overflow closes no gap: a result that was compared all along is older than the floor. */
    bool has_gap = lost > l->start && lacks_old_news(l, in);
    bool is_younger = start < l->start && l->lost < l->start;
    /* What a new node has heard by itself is the latest news, and must be lost last. */
    uint64_t own = is_younger && l->names.count < reader_left(&in) / NEWS_BYTES ? l->number : 0;
    if (is_younger) {
        l->lost = max_u64(l->lost, min_u64(lost, l->start));
        l->start = start;
    }
    for (uint64_t lost_before = l->lost; reader_left(&in);) {
        struct news news = take_news(&in, &flags);
        if (l->names.count >= l->names_max)
            ledger_requeue(l, own);
        if (news.at > lost_before)
            ledger_note(l, news);
    }
    ledger_requeue(l, own);
    return (struct ledger_adoption){.is_readable = true, .has_gap = has_gap, .epoch = epoch};
}

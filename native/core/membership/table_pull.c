/* Anti-entropy. Pings and acks carry a digest of the live members. While news travels, digests
 * differ. If they still differ after two seconds, news was lost, and the node pulls the other's
 * table over TCP. An equal digest takes back one that differed, and no more: if two halves
 * disagree, each node still meets equal digests in its own half. The smaller half pulls first, and
 * mends both.
 *
 * A pull request carries the digests of the 64 buckets into which addresses hash. Pages hold all
 * records of the buckets that differ. If a page lacks a record, or has an older one, the node
 * gossips its own, up to one datagram's worth. A node that lacks more than that will pull itself.
 *
 *     request   version u8 | bucket digest u64 x 64
 *     page      version u8 | whole buckets u64 (a bit each) | update ...
 */
#include "core/membership/swim_state.h"

#define MISMATCHES_MIN 3u
#define REQUEST_BYTES (1 + 8 * DIGEST_BUCKETS)

void swim_pull_start(struct swim *s, const struct addr *addr, uint64_t node_id)
{
    if (s->pull_end_ms != NEVER_MS)
        return;
    uint8_t bytes[REQUEST_BYTES];
    struct writer w = writer_of(bytes, sizeof bytes);
    put_u8(&w, SWIM_WIRE_VERSION);
    for (uint32_t b = 0; b < DIGEST_BUCKETS; b++)
        put_u64(&w, s->members.buckets[b]);
    s->pull_end_ms = s->now_ms + SWIM_PULL_MS;
    s->pull_addr = *addr;
    s->pull_id = node_id;
    s->mended_at_pull = s->mended;
    s->stats.pulls++;
    swim_effect(s, SWIM_PULL, addr, node_id, span_of(bytes, writer_bytes(&w)));
}

void swim_digest_heard(struct swim *s, uint32_t sender, uint64_t digest)
{
    if (digest == s->members.digest) {
        if (s->mismatches > 0 && --s->mismatches == 0)
            s->pull_wait_ms = s->p.pull_after_ms;
        return;
    }
    if (s->mismatches++ == 0)
        s->mismatch_ms = s->now_ms;
    /* If the news queue grows faster than it is sent, waiting won't help. */
    uint64_t wait_ms = s->gossip.count < BACKLOG_MIN ? s->pull_wait_ms : s->pull_wait_ms / 8;
    if (s->now_ms - s->mismatch_ms < wait_ms || s->mismatches < MISMATCHES_MIN
        || sender == MEMBER_NONE || !member_is_live(members_at(&s->members, sender)))
        return;
    const struct member *m = members_at(&s->members, sender);
    s->mismatches = 0;
    swim_pull_start(s, &m->addr, m->node_id);
}

/* If a pull mends nothing, here or there, the next one waits longer: two nodes with different CIDR
 * lists never agree. */
void swim_pull_end(struct swim *s, bool complete)
{
    if (s->pull_end_ms == NEVER_MS)
        return;
    s->pull_end_ms = NEVER_MS;
    if (!complete)
        swim_log(s, SWIM_LOG_PULL_FAILED, &s->pull_addr, s->pull_id, 0, 0);
    else if (s->mended == s->mended_at_pull)
        s->pull_wait_ms = min_u64(s->pull_wait_ms * 2, PULL_WAIT_MS_MAX);
    else
        s->pull_wait_ms = s->p.pull_after_ms;
    if (complete)
        swim_table_shared(s, &s->pull_addr);
    if (complete && s->admitted)
        swim_have_table(s);
}

void swim_pulled(struct swim *s, uint64_t now_ms, bool complete, struct swim_out *out)
{
    if (!swim_begin(s, now_ms, out))
        return;
    swim_pull_end(s, complete);
    swim_set_due(s);
}

/* Answering. */

/* Return the buckets with the tombstones that say how the hosts of PEERS have gone. A new node needs them, but no
 * digest shows that it lacks them. */
static uint64_t buckets_of_departures(const struct swim *s)
{
    uint64_t buckets = 0;
    for (unsigned k = 0; k < s->listed_hosts.count; k++) {
        const struct listed_host *h = &s->listed_hosts.at[k];
        const struct member *last = h->departure == DEPARTURE_UNKNOWN ? NULL : listed_hosts_tombstone(s, 0, &h->addr);
        if (last)
            buckets |= UINT64_C(1) << members_bucket(&last->addr);
    }
    return buckets;
}

/* All records of the buckets in `which`. False if there is no room; `w` is then to be reset. */
static bool put_buckets(const struct swim *s, uint64_t now_ms, uint64_t which, struct writer *w)
{
    const struct members *t = &s->members;
    for (uint32_t i = members_from(t, 0); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        if (!(which >> members_bucket(&members_at(t, i)->addr) & 1))
            continue;
        struct member_update u = swim_update_of(s, i, now_ms);
        if (!member_update_put(w, &u))
            return false;
    }
    return true;
}

bool swim_page_encode(const struct swim *s, uint64_t now_ms, struct span request,
                      uint32_t *cursor, struct writer *w)
{
    struct reader r = reader_of(request);
    uint64_t digests[DIGEST_BUCKETS], wanted = 0, whole = 0;
    uint64_t departures = buckets_of_departures(s);
    take_u8(&r);
    for (uint32_t b = 0; b < DIGEST_BUCKETS; b++)
        digests[b] = take_u64(&r);
    for (uint32_t b = *cursor; b < DIGEST_BUCKETS; b++) {
        if (r.failed || digests[b] != s->members.buckets[b] || (departures >> b & 1))
            wanted |= UINT64_C(1) << b;
    }
    put_u8(w, SWIM_WIRE_VERSION);
    uint8_t *mask_at = w->at;
    put_u64(w, 0);
    if (w->failed)
        return false;
    uint8_t *begin = w->at;
    /* Mostly one page is enough, and takes one walk of the table. */
    uint32_t b = DIGEST_BUCKETS;
    if (put_buckets(s, now_ms, wanted, w)) {
        whole = wanted;
    } else {
        w->at = begin;
        for (b = *cursor; b < DIGEST_BUCKETS; b++) {
            uint64_t bit = UINT64_C(1) << b;
            uint8_t *mark = w->at;
            if (!(wanted & bit))
                continue;
            if (put_buckets(s, now_ms, bit, w)) {
                whole |= bit;
            } else if (mark != begin) {
                w->at = mark;       /* it begins the next page */
                break;
            }                       /* else it is too big for any page: sent in part */
        }
    }
    struct writer m = writer_of(mask_at, 8);
    put_u64(&m, whole);
    *cursor = b;
    return b < DIGEST_BUCKETS;
}

/* Gossip what the page lacks. */
static void answer_page(struct swim *s, uint64_t whole, struct sender *from)
{
    struct members *t = &s->members;
    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE && from->passed_on < TABLE_NEWS_MAX;
         i = members_from(t, i + 1)) {
        const struct member *m = members_at(t, i);
        if ((m->marks & MARK_SEEN) || !member_is_live(m)
            || !(whole >> members_bucket(&m->addr) & 1))
            continue;
        from->passed_on++;
        s->mended++;
        gossip_queue(&s->gossip, i);
    }
    /* If it lacks this node, too, ask to be admitted. */
    if (from->node_id == s->pull_id && !(self_of(s)->marks & MARK_SEEN)
        && (whole >> members_bucket(&s->config.self) & 1))
        swim_join_send(s, &s->pull_addr);
}

enum swim_verdict swim_page_merge(struct swim *s, uint64_t now_ms, uint64_t wall_ms,
                                  uint64_t node_id, struct span page, struct swim_out *out)
{
    struct members *t = &s->members;
    struct reader r = reader_of(page);
    struct member_update u;
    if (!swim_begin(s, now_ms, out))
        return SWIM_GONE;
    s->wall_ms = wall_ms;
    take_u8(&r);
    uint64_t whole = take_u64(&r);
    if (r.failed)
        return SWIM_MALFORMED;
    struct sender from = {.source = s->pull_addr, .node_id = node_id, .table = true};
    for (uint32_t i = members_from(t, 0); i != MEMBER_NONE; i = members_from(t, i + 1))
        members_at(t, i)->marks &= (uint8_t)~MARK_SEEN;
    while (member_update_take(&r, &u))
        swim_merge(s, &u, &from);
    if (!r.failed && s->phase != SWIM_PHASE_GONE)
        answer_page(s, whole, &from);
    swim_set_due(s);
    return r.failed ? SWIM_MALFORMED : s->phase == SWIM_PHASE_GONE ? SWIM_GONE : SWIM_OK;
}

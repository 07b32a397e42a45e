/* Compatibility with nodes that speak only protocol 1, during an upgrade or a rollback. This file translates between
 * their messages (left) and the current messages (right):
 *
 *     DELETE, UPDATE    WRITE, of one key
 *     DROP, COPY        REPLICATE. Every member is told of every write
 *     TAKE              COLLECT, for atomic writes only. Its receiver drops the value
 *     PUSH              HANDOFF, of one entry. Without a ttl it is an offer
 *     MARKS             SYNC. Such a node never says that it is done, so time decides
 *
 * Nodes of protocol 1 forget a key's version after some seconds, and then send 0. They order the atomic writes of a
 * key by an odd ballot number and a step counter. They don't repair missed writes, so in a fleet with such nodes, a
 * node that has stalled empties its store.
 */
#include "core/replication/replication_state.h"

/* A node of protocol 1 does not announce the end of its handoff. The handoff counts as ended when no entry has been
 * offered for this long. */
#define QUIET_MS 1000u

/* Return the age of a set value to report to a node of protocol 1. This is `age_ms`, capped at the time since the
 * write's deadline.
 *
 * Such a node forgets a value's version when the value reaches a certain age. The cap makes it remember the version
 * for longer than the nodes that were only notified of the write. Otherwise their version, which has no value, would
 * be mistaken for a later delete. */
static uint32_t age_of(const struct replication *r, uint64_t version, uint32_t age_ms)
{
    uint64_t now_ms = versions_now(r) >> VERSION_TIME_SHIFT;
    uint64_t told_ms = (version >> VERSION_TIME_SHIFT) + (uint64_t)OWNER_TIMEOUTS * r->config.timeout_ms;

    return (uint32_t)min_u64(age_ms, now_ms - min_u64(told_ms, now_ms));
}

static struct message message_of(const struct replication *r, uint8_t kind, const struct replica *e)
{
    struct message m = {.kind = kind, .key = e->item.key, .channel = e->channel, .delete_id = e->item.version,
                        .flags = e->of_channel ? MESSAGE_BY_CHANNEL : 0};

    if (e->has_value) {
        struct loaded item = loaded_of_item(&e->item, r->now_ms);
        loaded_describe(&item, &m);
        m.age_ms = item.is_set ? age_of(r, e->item.version, m.age_ms) : m.age_ms;
        m.flags |= kind != MESSAGE_PUSH || item.is_set ? MESSAGE_SET : 0;
    }
    return m;
}

static struct blob *value_of(const struct replica *e)
{
    if (!e->has_value)
        return NULL;
    return e->item.blob ? blob_ref(e->item.blob) : blob_copy(e->item.bytes);
}

static struct replica replica_of(const struct replication *r, const struct message *m, struct blob *value)
{
    struct loaded item = loaded_of(m, value);
    struct replica e = {.item = store_item_of(&item, m->key, 0, r->now_ms), .channel = m->channel,
                        .has_value = m->flags & MESSAGE_SET};

    e.item.version = m->delete_id;
    replica_name(r, &e, m->flags & MESSAGE_BY_CHANNEL ? WRITE_DELETE_CHANNEL : WRITE_SET);
    return e;
}

/* Encode a key's state as the value of a COPY or TAKEN message: the ballot (8 bytes), the step (8), the number of
 * receipts (2), the receipts, and the key's value. */
static struct blob *write_state(const struct replica *e)
{
    size_t count = e->receipts.bytes / RECEIPT_BYTES;
    struct page page = {.blob = NULL};
    uint8_t head[18];
    struct writer w = writer_of(head, sizeof head);

    put_u64(&w, e->item.version);
    put_u64(&w, 0);
    put_u16(&w, (uint16_t)count);
    page_put(&page, span_of(head, sizeof head));
    page_put(&page, span_of(e->receipts.at, count * RECEIPT_BYTES));
    page_put(&page, e->has_value ? e->item.bytes : SPAN_NONE);
    return page_take(&page);
}

static bool read_state(const struct replication *r, const struct message *m, struct blob *value,
                       struct replica *out)
{
    struct reader in = reader_of(blob_span(value));
    uint64_t ballot = take_u64(&in), step = take_u64(&in);

    *out = replica_of(r, m, NULL);
    out->item.version = ballot + ballot % 2 + 2 * step;
    out->item.updated = true;
    out->receipts = take_span(&in, RECEIPT_BYTES * (size_t)take_u16(&in));
    out->item.bytes = take_span(&in, reader_left(&in));
    return !in.failed && out->receipts.bytes <= UINT16_MAX;
}

/* Requests to a node of protocol 1. */

void legacy_ask(struct replication *r, struct request_sent *q, const struct listed_member *to,
                const struct write_command *c, const struct replica *e)
{
    struct message m = message_of(r, MESSAGE_DELETE, e);
    struct blob *value = verb_is_atomic(c->verb) ? verb_encode(c, e, r->now_ms, &m) : value_of(e);

    m.budget_ms = OWNER_TIMEOUTS * r->config.timeout_ms + 2 * CALL_TRIPS * r->trip_ms_max;
    requests_send(r, q, to, &m, value);
}

bool legacy_read_report(const struct message *m, struct span value, struct report *out)
{
    struct reader in = reader_of(value);
    bool existed = take_u8(&in);

    if (m->kind != MESSAGE_DELETED || !report_take_nodes(&in, out))
        return false;
    out->sum += existed;
    return true;
}

static void taken(struct replication *r, const struct request_sent *q, const struct message *m,
                  struct blob *value)
{
    struct run *w = q->owner;
    struct message named = m ? *m : (struct message){.kind = 0};
    struct replica e;

    named.key = w->given.item.key;
    named.channel = w->given.channel;
    versions_hear(r, named.delete_id);
    if (named.kind == MESSAGE_TAKEN && read_state(r, &named, value, &e)) {
        w->collect.took_from_legacy = true;
        replica_merge(r, &e, FROM_PEER);
    } else {
        run_note_answer(w, ANSWERS_REFUSED);
    }
    write_collected(r, w);
}

void legacy_collect(struct replication *r, struct run *w, const struct listed_member *from)
{
    struct request_sent *q = requests_open(r, &(struct request_sent){.done = taken, .owner = w}, &w->requests);
    struct message m = {.kind = MESSAGE_TAKE, .key = w->given.item.key, .channel = w->given.channel,
                        .delete_id = versions_next(r, 0) | 1};

    if (q)
        requests_send(r, q, from, &m, NULL);
    else
        run_note_answer(w, ANSWERS_REFUSED);
}

void legacy_replicate(struct replication *r, struct request_sent *q, const struct listed_member *to,
                      const struct replica *e)
{
    bool has_state = e->item.updated && !e->item.is_copy;
    struct message m = message_of(r, has_state ? MESSAGE_COPY : MESSAGE_DROP, e);

    requests_send(r, q, to, &m, has_state ? write_state(e) : value_of(e));
}

void legacy_push(struct replication *r, struct request_sent *q, const struct listed_member *to,
                 const struct replica *e)
{
    struct message m = message_of(r, MESSAGE_PUSH, e);

    m.channel_hash = e->item.channel_hash;
    m.flags |= e->bundled ? MESSAGE_BUNDLED : 0;
    requests_send(r, q, to, &m, value_of(e));
}

static void synced(struct replication *r, const struct request_sent *q, const struct message *m,
                   struct blob *value)
{
    struct partner *p = q->owner;

    sync_pause(r, p);
    if (m && m->kind == MESSAGE_MARKS) {
        store_read_marks(r->store, blob_span(value), false);
        p->sync.tasks &= ~(unsigned)TASK_FETCH_MARKS;
    }
}

void legacy_sync(struct replication *r, struct partner *p)
{
    bool wants_marks = p->sync.tasks & TASK_FETCH_MARKS;
    struct message m = {.kind = wants_marks ? MESSAGE_MARKS : MESSAGE_PING};
    struct request_sent how = {.done = synced, .owner = p}, *q;

    p->missed.told = p->missed.times;
    p->missed.since_ms = NEVER_MS;
    p->sync.tasks &= ~(unsigned)TASK_TELL_NEWS;
    if (partner_is_met(p) && r->now_ms >= max_u64(r->view->moved_ms + DRAIN_MS_MAX, r->offered_ms + QUIET_MS))
        partners_step(p, PARTNER_FINISHES);
    sync_pause(r, p);
    if ((wants_marks || p->member->standing.unreachable) && (q = requests_open(r, &how, &p->requests))) {
        p->sync.awaited = q;
        requests_send(r, q, p->member, &m, NULL);
    }
}

/* Requests from a node of protocol 1. */

void legacy_answer(struct replication *r, const struct run *w)
{
    struct message m = {.kind = MESSAGE_UPDATED, .delete_id = w->version};

    if (verb_is_atomic(w->command.verb)) {
        requests_answer(r, w->asker, &m, report_encode(&w->report));
        return;
    }
    struct blob *b = blob_new(1 + report_nodes_bytes(&w->report));
    if (b) {
        struct writer out = writer_of(blob_fill(b), b->bytes);
        put_u8(&out, w->report.sum > 0);
        report_put_nodes(&out, &w->report);
    }
    m.kind = b ? MESSAGE_DELETED : MESSAGE_BUSY;
    requests_answer(r, w->asker, &m, b);
}

static void run_write(struct replication *r, struct asker asker, const struct message *m, struct blob *value)
{
    struct replica e = replica_of(r, m, value);
    struct write_command c = {.verb = e.of_channel ? WRITE_DELETE_CHANNEL : WRITE_SET};

    if (m->kind == MESSAGE_UPDATE && !verb_decode(m, blob_span(value), r->now_ms, &c, &e)) {
        requests_answer_kind(r, asker, MESSAGE_UNSUPPORTED);
        return;
    }
    replica_name(r, &e, c.verb);
    struct blob *text = blob_new(e.item.key.bytes + e.channel.bytes + e.item.bytes.bytes);
    struct run *w = text ? write_new(r, &c, asker, 1, text) : NULL;
    if (w) {
        uint8_t *at = blob_fill(text);
        e.item.key = span_copy(e.item.key, &at);
        e.channel = span_copy(e.channel, &at);
        e.item.bytes = span_copy(e.item.bytes, &at);
        w->for_legacy = true;
        w->stands_in = m->kind == MESSAGE_DELETE;
        write_add(w, &e);
        write_begin(r, w);
    }
    blob_unref(text);
}

/* Handle a DROP or COPY, by which a node of protocol 1 replicates a write. The answer carries the version that this
 * node had. If that is later than the write's version, the sender repeats the write with a greater one. */
static void apply_write(struct replication *r, struct asker asker, const struct message *m, struct blob *value)
{
    struct replica e = replica_of(r, m, value), here = replica_here(r, &e);
    struct message done = {.kind = MESSAGE_DONE, .flags = replica_exists(r, &here) ? MESSAGE_SET : 0,
                           .delete_id = e.is_mark ? store_marks(r->store)->last_id : here.item.version};
    bool belongs = view_keeps(r->view, e.item.channel_hash, true);

    if (!m->delete_id || (m->kind == MESSAGE_COPY && !read_state(r, m, value, &e)))
        return;
    e.item.is_copy = !belongs && !e.has_value;
    r->stats.writes_applied++;
    if (!replica_merge(r, &e, FROM_WRITE) && m->kind == MESSAGE_COPY)
        done.kind = MESSAGE_NOT_ME;
    if (!belongs && e.has_value)
        partners_owe_replicas(r, e.item.channel_hash);
    requests_answer(r, asker, &done, NULL);
}

/* Handle a TAKE: send the key's state to its new owner, which speaks protocol 1. Unless this node is a replica of
 * the key, it then drops its entry, because the owner sends later writes only to the backup. */
static void give_key(struct replication *r, struct asker asker, const struct message *m)
{
    struct replica name = replica_of(r, m, NULL), e = replica_here(r, &name);

    if (e.item.version >= m->delete_id || !backup_agrees(r, e.item.channel_hash, m->sender_id)) {
        requests_answer(r, asker, &(struct message){.kind = MESSAGE_NOT_ME, .delete_id = e.item.version}, NULL);
        return;
    }
    /* If this node was only notified of the last write, send version 0. A version without a value would look like a
     * delete. */
    if (!e.has_value && !store_last_write(r->store, m->key, e.item.channel_hash, r->now_ms).buried)
        e.item.version = 0;
    e.has_value = replica_exists(r, &e);
    struct message said = message_of(r, MESSAGE_TAKEN, &e);
    said.key = said.channel = SPAN_NONE;
    requests_answer(r, asker, &said, write_state(&e));
    flights_outdate(r->config.flights, m->key, 0, m->delete_id);
    if (!view_keeps(r->view, e.item.channel_hash, true))
        store_forget(r->store, m->key);
}

static void answer_offer(struct replication *r, struct asker asker, const struct message *m)
{
    struct replica here = replica_here(r, &(struct replica){.item = {.key = m->key, .channel_hash = m->channel_hash}});
    bool wanted = m->delete_id > here.item.version || (m->delete_id == here.item.version && !here.has_value);

    r->offered_ms = r->now_ms;
    requests_answer_kind(r, asker, wanted ? MESSAGE_MISS : MESSAGE_DONE);
}

bool legacy_frame(struct replication *r, struct asker asker, const struct message *m, struct blob *value)
{
    if (m->kind == MESSAGE_MARKS) {
        requests_answer(r, asker, &(struct message){.kind = MESSAGE_MARKS}, marks_write(store_marks(r->store), false));
        return true;
    }
    if (!m->key.bytes)
        return false;
    versions_hear(r, m->delete_id);
    if (m->kind == MESSAGE_DELETE || m->kind == MESSAGE_UPDATE)
        run_write(r, asker, m, value);
    else if (m->kind == MESSAGE_DROP || m->kind == MESSAGE_COPY)
        apply_write(r, asker, m, value);
    else if (m->kind == MESSAGE_TAKE)
        give_key(r, asker, m);
    else if (m->kind == MESSAGE_PUSH)
        answer_offer(r, asker, m);
    else
        return false;
    return true;
}

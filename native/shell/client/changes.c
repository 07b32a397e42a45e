/* Changes of keys, asked for by a thread or an event loop (see client.h). core/replication carries
 * them out.
 */
#include "core/base/errors.h"
#include "core/base/memory.h"
#include "shell/client/client.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"

#define RECEIPTS_BYTES_MAX (64u << 10)  /* they travel with a value that is updated */

_Static_assert((int)PEERAGE_ADD == (int)WRITE_ADD && (int)PEERAGE_REPLACE == (int)WRITE_REPLACE,
               "the public verbs are core's");

int64_t peerage_digest(const void *at, size_t bytes) { return verb_digest(span_of(at, bytes)); }

/* The values' objects are taken, also after an error. */
static int refuse(const struct peerage_changes *all, unsigned first, int rc)
{
    for (unsigned i = first; all->items && i < all->count; i++)
        item_release(all->items[i].object);
    return rc;
}

/* Counts the items that it has read in write->count. */
static int read_items(struct peerage *p, const struct peerage_changes *all, struct write *write,
                      struct write_item *out)
{
    size_t most = FRAME_BYTES_MAX - HEAD_BYTES_MAX - (verb_is_atomic(write->verb) ? RECEIPTS_BYTES_MAX : 0);
    int rc = 0;

    for (unsigned i = 0; rc == 0 && i < all->count; write->count = ++i) {
        const struct peerage_ask *name = &all->names[i];
        out[i] = (struct write_item){.key = span_of(name->key, name->key_bytes),
                                     .channel = span_of(name->channel, name->channel_bytes)};
        if (all->items)
            rc = item_read(p, &all->items[i], &out[i].value);
        if (!name->key_bytes || name->key_bytes > KEY_BYTES_MAX || name->channel_bytes > CHANNEL_BYTES_MAX ||
            (all->items && all->items[i].bytes > most))
            rc = ERR_TOO_BIG;
    }
    write->items = out;
    return refuse(all, write->count, rc);
}

static int ask_core(struct client_question *q, const struct write *write)
{
    struct peerage *p = q->client->peerage;
    struct locked t;

    q->gets_receipt = verb_is_atomic(write->verb);
    client_locked_begin(q->client, &t);
    int rc = p->closed ? ERR_CLOSED : 0;
    if (rc == 0)
        replication_write(node_replication(p->node), write, &q->waiter, t.now_ms, &t.effects);
    t.appends = !q->client->is_loop;
    own_calls_take(q, &t);
    client_locked_end(q->client, &t);
    q->has_records = t.appends && t.has_records;
    own_calls_send(q);
    return rc;
}

static int begin(struct client *c, const struct peerage_changes *all, struct write write, void *token)
{
    struct write_item one;
    int rc;

    if (shell_is_foreign(c->peerage))
        return refuse(all, 0, ERR_FORKED);
    if (!all->count || write.verb > WRITE_REPLACE)
        return refuse(all, 0, ERR_UNSUPPORTED);
    write.caller_blocks = !c->is_loop;
    write.is_hasty = all->names->flags & PEERAGE_HASTY;
    write.is_blind = all->names->flags & PEERAGE_NO_ADDRESSES;
    write.needs_no_owner = write.is_hasty && all->names->flags & PEERAGE_NO_ADDRESSES;
    write.has_only_results = all->names->flags & PEERAGE_RESULT;
    struct client_question *q = question_new(c, all->names, PEERAGE_EVENT_REPORT, token, &rc);
    if (!q)
        return refuse(all, 0, rc);
    q->skips_addresses = all->names->flags & PEERAGE_NO_ADDRESSES;
    struct write_item *items = all->count == 1 ? &one : mem_alloc(all->count * sizeof *items);
    rc = items ? read_items(c->peerage, all, &write, items) : refuse(all, 0, ERR_NOMEM);
    if (rc == 0)
        rc = ask_core(q, &write);
    for (unsigned i = 0; i < write.count; i++)
        blob_unref(items[i].value.blob);
    if (items != &one)
        mem_free(items);
    if (rc < 0)
        question_free(q);
    return rc;
}

static struct write write_of(const struct peerage_change *change)
{
    if (change->verb == PEERAGE_RENEW)
        return (struct write){.verb = WRITE_DELETE, .refresh_age_ms = change->amount > 0 ? (uint64_t)change->amount : 1};
    if (change->verb == PEERAGE_REPLACE)
        return (struct write){.verb = WRITE_REPLACE, .expected_digest = change->amount};
    return (struct write){.verb = (enum write_verb)change->verb,
                          .amount = change->verb == PEERAGE_DELETE ? 0 : change->amount};
}

static struct write write_of_many(const struct peerage_changes *all)
{
    return (struct write){.verb = all->items ? WRITE_SET : WRITE_DELETE};
}

int peerage_client_change(struct client *c, const struct peerage_ask *name,
                          const struct peerage_change *change, void *token)
{
    return begin(c, &(struct peerage_changes){name, change->item, 1}, write_of(change), token);
}

int peerage_client_change_many(struct client *c, const struct peerage_changes *all, void *token)
{
    return begin(c, all, write_of_many(all), token);
}

static int run(peerage *p, const struct peerage_changes *all, struct write write,
               struct peerage_report *report, int (*interrupted)(void *), void *argument)
{
    struct peerage_event event = {.kind = PEERAGE_EVENT_REPORT};

    *report = event.report;
    if (shell_is_foreign(p))
        return refuse(all, 0, ERR_FORKED);
    struct client *c = client_borrow(p, interrupted, argument);
    if (!c)
        return refuse(all, 0, ERR_SYSTEM);
    int rc = begin(c, all, write, c);
    if (rc == 0)
        rc = client_wait(c, &event);
    client_return(c);
    *report = event.report;
    return rc;
}

int peerage_change(peerage *p, const struct peerage_ask *name, const struct peerage_change *change,
                   struct peerage_report *report, int (*interrupted)(void *), void *argument)
{
    return run(p, &(struct peerage_changes){name, change->item, 1}, write_of(change), report, interrupted,
               argument);
}

int peerage_change_many(peerage *p, const struct peerage_changes *all, struct peerage_report *report,
                        int (*interrupted)(void *), void *argument)
{
    return run(p, all, write_of_many(all), report, interrupted, argument);
}

/* Reports. */

/* The second tier has no address. False: out of memory. */
static bool write_texts(const struct report *r, bool confirmed, char (**out)[PEERAGE_ADDRESS_MAX],
                        unsigned *count)
{
    *out = mem_alloc((r->count + 1) * sizeof **out);
    for (unsigned i = 0; *out && i < r->count; i++) {
        if (r->nodes[i].confirmed != confirmed)
            continue;
        if (addr_is_zero(&r->nodes[i].addr))
            memcpy((*out)[(*count)++], "redis", sizeof "redis");
        else
            addr_format(&r->nodes[i].addr, (*out)[(*count)++]);
    }
    return *out;
}

int report_read(const struct client_question *q, struct peerage_report *out)
{
    struct report r = {.nodes = NULL};
    int rc = 0;

    if (q->answer.outcome != OUTCOME_VALUE)
        return question_error(q->answer.outcome);
    report_decode(blob_span(q->answer.blob), &r);
    r.count = q->skips_addresses ? 0 : r.count;
    if (q->gets_receipt) {
        out->changed = r.said;
        out->sum = r.sum;
        rc = r.said == WRITE_NO_NUMBER ? ERR_NO_NUMBER : 0;
    } else if (write_texts(&r, true, &out->acknowledged, &out->acknowledged_count) &&
               write_texts(&r, false, &out->unreached, &out->unreached_count)) {
        out->existed = (int)r.sum;
    } else {
        rc = ERR_NOMEM;
    }
    report_deinit(&r);
    return rc;
}

void peerage_report_free(struct peerage_report *report)
{
    mem_free(report->acknowledged);
    mem_free(report->unreached);
    *report = (struct peerage_report){0};
}

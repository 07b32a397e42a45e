/* A new owner that looks for a value at other nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/cache/cache.h"

#define NOW_MS 5000u
#define TRIES_MAX 16u           /* after so many, shell/client/question.c ends a read with an error */

/* Return a list in which this node owns all keys, and a leaving one has not handed its entries over yet. */
static struct member_list *beside_former_owner(struct cache *cache)
{
    struct member_list *list = member_list_new(2);

    list->phase = PHASE_READY;
    list->count = 2;
    for (unsigned i = 0; i < list->count; i++) {
        struct listed_member *m = &list->members[i];
        *m = (struct listed_member){.node_id = 100 + i, .self = !i, .draining = i, .standing.holds = true};
        addr_parse(i ? "10.0.0.1:2" : "10.0.0.1:1", &m->addr);
        m->hash = cache_member_hash(cache, &m->addr);
    }
    member_list_finish(list);
    return list;
}

/* Read a key, and let the notice of the next write arrive before the value with this version. */
static enum outcome read_overtaken(struct cache *cache, struct waiter *w, uint64_t version)
{
    const struct question q = {.ask = {.kind = MESSAGE_ASK, .key = span_text("pages:hot")}};
    const struct tombstone notice = {.name = q.ask.key, .version = version + 1, .at_ms = NOW_MS};
    const struct message reply = {.kind = MESSAGE_VALUE, .flags = MESSAGE_SET, .ttl_ms = 10000, .delete_id = version};
    struct blob *value = blob_copy(span_text("value"));
    struct failover_rank ranks[RANKS_MAX];
    struct answer answer;
    struct effects fx;
    unsigned count;

    effects_init(&fx);
    cache_ask(cache, &q, w, NOW_MS, &answer, ranks, &count, &fx);
    assert_int_equal(fx.count, 1);
    assert_int_equal(fx.at[0].message.kind, MESSAGE_PEEK);
    store_bury(cache_store(cache), &notice, false, NOW_MS);
    cache_reply(cache, fx.at[0].call_id, &reply, value, NOW_MS, &fx);
    assert_null(w->flight);
    list_remove(&w->link);
    blob_unref(value);
    effects_deinit(&fx);
    return w->answer.outcome;
}

static void a_read_that_writes_keep_overtaking_ends_without_an_error(void **state)
{
    uint64_t due_ms = NEVER_MS;
    struct cache *cache = cache_new(&(struct cache_config){.label = span_text("test"), .cache_bytes = 1u << 20,
                                                           .timeout_ms = 250, .load_timeout_ms = 10000, .due_ms = &due_ms});
    struct waiter w = {.flight = NULL};
    struct effects fx;
    unsigned tries = 1;

    (void)state;
    effects_init(&fx);
    cache_set_members(cache, beside_former_owner(cache), NOW_MS, &fx);
    while (tries < TRIES_MAX && read_overtaken(cache, &w, tries) == OUTCOME_RETRY)
        tries++;
    assert_in_range(tries, 2, TRIES_MAX - 1);
    assert_int_equal(w.answer.outcome, OUTCOME_MISS);
    effects_deinit(&fx);
    cache_free(cache);
}

/* Two nodes that both take themselves for the owner may wait for each other. Their frames must not multiply. */
static void the_news_of_a_recovery_is_not_echoed(void **state)
{
    uint64_t due_ms = NEVER_MS;
    struct cache *cache = cache_new(&(struct cache_config){.label = span_text("test"), .cache_bytes = 1u << 20,
                                                           .timeout_ms = 250, .load_timeout_ms = 10000, .due_ms = &due_ms});
    struct message ask = {.kind = MESSAGE_ASK, .key = span_text("pages:hot"), .request_id = 1, .budget_ms = 250};
    enum { ASKER = 1, PEEKER };
    unsigned told[PEEKER + 1] = {0};
    struct effects fx;

    (void)state;
    effects_init(&fx);
    cache_set_members(cache, beside_former_owner(cache), NOW_MS, &fx);
    cache_frame(cache, ASKER, &ask, NULL, NOW_MS, &fx);
    assert_int_equal(fx.at[0].message.kind, MESSAGE_PEEK);
    ask.kind = MESSAGE_PEEK;
    cache_frame(cache, PEEKER, &ask, NULL, NOW_MS, &fx);
    cache_reply(cache, fx.at[0].call_id, &(struct message){.kind = MESSAGE_WORKING, .flags = MESSAGE_MORE}, NULL, NOW_MS, &fx);
    for (unsigned i = 1; i < fx.count; i++)
        told[fx.at[i].conn_id] += fx.at[i].message.kind == MESSAGE_WORKING;
    assert_int_equal(told[ASKER], 1);
    assert_int_equal(told[PEEKER], 0);
    effects_deinit(&fx);
    cache_free(cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_read_that_writes_keep_overtaking_ends_without_an_error),
        cmocka_unit_test(the_news_of_a_recovery_is_not_echoed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

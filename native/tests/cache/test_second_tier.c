/* The second tier as the core sees it: the lease's steps, the bytes of a value, and which
 * questions ask it at all. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/limits.h"
#include "core/base/memory.h"
#include "core/cache/cache.h"
#include "core/cache/second_tier.h"

#define TIMEOUT 250u
#define LOAD_TIMEOUT 10000u

/* The lease. */

/* Replies: v value, l leased, h held, n nothing, a away; d: the pause is over. Steps: S send,
 * W wait, L use the value, G load. */
struct story {
    const char *what;
    bool lease;
    const char *events, *steps;
};

static const struct story stories[] = {
    {"the value is there", true, "v", "SL"},
    {"the lease is free: this node loads", true, "l", "SG"},
    {"somebody loads: wait, then take its value", true, "hdv", "SWSL"},
    {"the holder died: the next one gets the lease", true, "hdhdl", "SWSWSG"},
    {"no answer: load without a lease", true, "a", "SG"},
    {"the server goes away while one waits", true, "hda", "SWSG"},
    {"only a look: nothing there, load", false, "n", "SG"},
    {"only a look: it is there", false, "v", "SL"},
};

static enum tier_step play(struct tier_ask *a, char event, uint64_t *now_ms)
{
    static const char replies[] = "vlhna";

    if (event == 'd') {
        assert_true(a->due_ms > *now_ms);
        *now_ms = a->due_ms;
        return tier_due(a, *now_ms);
    }
    return tier_replied(a, (enum tier_reply)(strchr(replies, event) - replies), *now_ms);
}

static void test_stories(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(stories); i++) {
        const struct story *s = &stories[i];
        uint64_t now_ms = 1000;
        struct tier_ask a;
        char steps[16];
        size_t n = 0;

        steps[n++] = "SWLG"[tier_begin(&a, s->lease, now_ms + LOAD_TIMEOUT)];
        for (const char *e = s->events; *e; e++)
            steps[n++] = "SWLG"[play(&a, *e, &now_ms)];
        steps[n] = 0;
        if (strcmp(steps, s->steps) != 0)
            fail_msg("%s: %s, expected %s", s->what, steps, s->steps);
        assert_int_equal(a.leased, strchr(s->events, 'l') != NULL);
    }
}

/* A holder that renews for ever keeps nobody longer than a load may take. */
static void test_waiting_ends(void **state)
{
    uint64_t now_ms = 1000;
    struct tier_ask a;
    unsigned asked = 0;

    (void)state;
    enum tier_step step = tier_begin(&a, true, now_ms + LOAD_TIMEOUT);
    while (step != TIER_MAY_LOAD) {
        assert_int_equal(step, TIER_SEND);
        asked++;
        now_ms += 1;
        if (tier_replied(&a, TIER_HELD, now_ms) != TIER_WAIT)
            break;
        assert_true(a.due_ms - now_ms <= TIER_PAUSE_MS_MAX);
        now_ms = a.due_ms;
        step = tier_due(&a, now_ms);
    }
    assert_int_equal(now_ms, 1000 + LOAD_TIMEOUT);
    assert_in_range(asked, LOAD_TIMEOUT / TIER_PAUSE_MS_MAX, 80);
    assert_false(a.leased);
}

/* Values. */

static void test_values(void **state)
{
    uint8_t bytes[TIER_HEAD_BYTES + 1];
    struct loaded in = {.value_type = VALUE_PLAIN, .ttl_ms = 10000, .stale_ms = 500, .age_ms = 7};
    struct loaded out;

    (void)state;
    tier_write(&in, bytes);
    assert_true(tier_read(span_of(bytes, sizeof bytes), 4000, &out));
    assert_int_equal(out.value_type, VALUE_PLAIN);
    assert_int_equal(out.ttl_ms, 4000);         /* what the server says is left */
    assert_int_equal(out.age_ms, 6007);         /* and so long it has lain there */
    assert_int_equal(out.stale_ms, 500);
    assert_true(tier_read(span_of(bytes, sizeof bytes), 99000, &out));
    assert_int_equal(out.ttl_ms, 10000);        /* never more than it was written with */
    assert_false(tier_read(span_of(bytes, sizeof bytes), 0, &out));

    in.ttl_ms = UINT32_MAX;
    tier_write(&in, bytes);
    assert_int_equal(tier_kept_ms(UINT32_MAX), TIER_EVER_MS);
    assert_true(tier_read(span_of(bytes, sizeof bytes), 1000, &out));
    assert_int_equal(out.ttl_ms, UINT32_MAX);
}

/* Anything else under the name is no value. */
static void test_hostile_values(void **state)
{
    uint8_t bytes[TIER_HEAD_BYTES];
    struct loaded in = {.value_type = VALUE_STR, .ttl_ms = 10000}, out;

    (void)state;
    for (size_t n = 0; n < sizeof bytes; n++) {
        tier_write(&in, bytes);
        assert_false(tier_read(span_of(bytes, n), 1000, &out));
    }
    struct {
        size_t at;
        uint8_t byte;
    } broken[] = {{0, 0}, {0, 2}, {1, VALUE_TYPE_COUNT}, {2, 1}, {3, 2}};
    for (size_t i = 0; i < ARRAY_COUNT(broken); i++) {
        tier_write(&in, bytes);
        bytes[broken[i].at] = broken[i].byte;
        assert_false(tier_read(span_of(bytes, sizeof bytes), 1000, &out));
    }
    in.ttl_ms = 0;
    tier_write(&in, bytes);
    assert_false(tier_read(span_of(bytes, sizeof bytes), 1000, &out));
}

/* The callers. */

struct desk {
    uint64_t due_ms;
    struct cache *cache;
    struct effects fx;
    struct waiter waiter;
    struct answer answer;
    struct failover_rank ranks[RANKS_MAX];
    unsigned ranks_count;
    uint64_t now_ms;
};

static void open_desk(struct desk *d, bool tier)
{
    struct cache_config c = {.label = span_text("test"), .cache_bytes = 1u << 20,
                             .timeout_ms = TIMEOUT, .load_timeout_ms = LOAD_TIMEOUT,
                             .due_ms = &d->due_ms};

    memset(d, 0, sizeof *d);
    d->now_ms = 5000;
    d->cache = cache_new(&c);
    assert_non_null(d->cache);
    effects_init(&d->fx);
    cache_set_tier(d->cache, tier, d->now_ms, &d->fx);
}

static void close_desk(struct desk *d)
{
    answer_deinit(&d->answer);
    effects_deinit(&d->fx);
    cache_free(d->cache);
}

/* This node (port 1) and `others` more, all ready. */
static void set_members(struct desk *d, unsigned others)
{
    struct member_list *v = member_list_new(others + 1);

    v->phase = PHASE_READY;
    v->count = others + 1;
    for (unsigned i = 0; i < v->count; i++) {
        addr_parse("10.0.0.1:1", &v->members[i].addr);
        v->members[i].addr.port = (uint16_t)(1 + i);
        v->members[i].node_id = 100 + i;
        v->members[i].self = i == 0;
        v->members[i].hash = cache_member_hash(d->cache, &v->members[i].addr);
    }
    member_list_finish(v);
    cache_set_members(d->cache, v, d->now_ms, &d->fx);
    effects_clear(&d->fx);
}

static void ask_flagged(struct desk *d, const char *key, uint8_t flags)
{
    struct question q = {.ask = {.kind = MESSAGE_ASK, .key = span_text(key), .ttl_ms = 10000,
                                 .flags = flags},
                         .by_thread = true};

    cache_ask(d->cache, &q, &d->waiter, d->now_ms, &d->answer, d->ranks, &d->ranks_count, &d->fx);
}

static void ask(struct desk *d, const char *key) { ask_flagged(d, key, MESSAGE_LOADS); }

/* A peer's question, on a connection of its own; its owner is silent, it says. */
static void ask_from(struct desk *d, uint64_t conn_id, const char *key, uint8_t flags)
{
    struct message m = {.kind = MESSAGE_ASK, .request_id = 1, .key = span_text(key),
                        .ttl_ms = 10000, .budget_ms = TIMEOUT,
                        .flags = flags | MESSAGE_OWNER_SILENT};

    effects_clear(&d->fx);
    assert_true(cache_frame(d->cache, conn_id, &m, NULL, d->now_ms, &d->fx));
}

static const struct effect *find(const struct desk *d, enum effect_kind kind)
{
    for (size_t i = 0; i < d->fx.count; i++) {
        if (d->fx.at[i].kind == kind)
            return &d->fx.at[i];
    }
    return NULL;
}

/* A key this node owns (or not) among its members. */
static const char *key_of(struct desk *d, bool own)
{
    static char key[16];
    unsigned at[RANKS_MAX];

    for (unsigned n = 0; n < 1000; n++) {
        key[0] = 'k';
        key[1] = (char)('a' + n / 26 % 26);
        key[2] = (char)('a' + n % 26);
        key[3] = 0;
        member_list_rank(cache_members(d->cache), cache_channel_hash(d->cache, span_text(key)), 1, at);
        if (cache_members(d->cache)->members[at[0]].self == own)
            return key;
    }
    fail();
    return NULL;
}

static uint64_t load_value(struct desk *d, uint64_t load_id)
{
    struct blob *b = blob_copy(span_text("value"));
    struct loaded item = {.blob = b, .ttl_ms = 10000};

    cache_finish(d->cache, load_id, &item, 1, d->now_ms, &d->fx);
    blob_unref(b);
    return load_id;
}

/* Without peers: value or lease first; the leave to load comes with the lease, the value goes
 * behind, the lease is let go after it. */
static void test_alone_asks_for_the_lease(void **state)
{
    struct desk d;

    (void)state;
    open_desk(&d, true);
    ask(&d, "key");
    assert_int_equal(d.answer.outcome, OUTCOME_WAIT);
    const struct effect *e = find(&d, EFFECT_TIER_ASK);
    assert_non_null(e);
    assert_true(e->lease);
    assert_int_equal(e->timeout_ms, LOAD_TIMEOUT);
    uint64_t id = e->load_id;
    effects_clear(&d.fx);
    assert_true(cache_tier_load(d.cache, id, d.now_ms, &d.fx));
    assert_false(list_empty(&d.fx.completed));
    assert_int_equal(d.waiter.answer.outcome, OUTCOME_LOAD);
    list_init(&d.fx.completed);
    load_value(&d, id);
    const struct effect *put = find(&d, EFFECT_TIER_PUT), *end = find(&d, EFFECT_TIER_END);
    assert_non_null(put);
    assert_int_equal(put->load_id, id);
    assert_true(end > put);
    close_desk(&d);
}

static void test_value_lands(void **state)
{
    struct store_hit hit;
    struct desk d;

    (void)state;
    open_desk(&d, true);
    ask(&d, "key");
    struct blob *b = blob_copy(span_text("there"));
    struct loaded item = {.blob = b, .ttl_ms = 4000};
    cache_tier_value(d.cache, find(&d, EFFECT_TIER_ASK)->load_id, &item, 0, d.now_ms - 100, d.now_ms,
                     &d.fx);
    blob_unref(b);
    assert_int_equal(d.waiter.answer.outcome, OUTCOME_VALUE);
    assert_int_equal(d.waiter.answer.tier, TIER_REDIS);
    assert_null(find(&d, EFFECT_TIER_PUT));     /* it came from there */
    assert_true(cache_get(d.cache, span_text("key"), d.now_ms + 3899, &hit));
    assert_false(cache_get(d.cache, span_text("key"), d.now_ms + 3900, &hit));
    answer_deinit(&d.waiter.answer);
    close_desk(&d);
}

/* The server's word comes too late, or never: the load begins by itself. */
static void test_no_word_is_a_load(void **state)
{
    struct desk d;

    (void)state;
    open_desk(&d, true);
    ask(&d, "key");
    uint64_t id = find(&d, EFFECT_TIER_ASK)->load_id;
    cache_tick(d.cache, d.now_ms + LOAD_TIMEOUT - 1, &d.fx);
    assert_true(list_empty(&d.fx.completed));
    d.now_ms += LOAD_TIMEOUT;
    cache_tick(d.cache, d.now_ms, &d.fx);
    assert_int_equal(d.waiter.answer.outcome, OUTCOME_LOAD);
    assert_false(cache_tier_load(d.cache, id, d.now_ms, &d.fx));
    close_desk(&d);

    open_desk(&d, true);
    ask(&d, "key");
    cache_set_tier(d.cache, false, d.now_ms, &d.fx);
    assert_int_equal(d.waiter.answer.outcome, OUTCOME_LOAD);
    close_desk(&d);

    open_desk(&d, false);
    ask(&d, "key");
    assert_int_equal(d.answer.outcome, OUTCOME_LOAD);
    assert_null(find(&d, EFFECT_TIER_ASK));
    close_desk(&d);
}

/* With peers up the owner takes no lease and waits for nothing; its value goes behind. */
static void test_owner_with_peers_asks_nothing(void **state)
{
    struct desk d;

    (void)state;
    open_desk(&d, true);
    set_members(&d, 2);
    ask(&d, key_of(&d, true));
    assert_int_equal(d.answer.outcome, OUTCOME_LOAD);
    assert_null(find(&d, EFFECT_TIER_ASK));
    load_value(&d, d.answer.load_id);
    assert_non_null(find(&d, EFFECT_TIER_PUT));
    assert_null(find(&d, EFFECT_TIER_END));
    close_desk(&d);
}

/* A caller whom nobody helped takes the way by the lease. */
static void test_fallback_asks_for_the_lease(void **state)
{
    struct desk d;

    (void)state;
    open_desk(&d, true);
    set_members(&d, 2);
    ask(&d, key_of(&d, false));
    assert_int_equal(d.answer.outcome, OUTCOME_ASK);
    uint64_t id = d.answer.load_id;
    cache_answered_load(d.cache, id, FAILOVER_LOAD, d.now_ms, &d.fx);
    assert_true(find(&d, EFFECT_TIER_ASK)->lease);
    assert_true(cache_tier_load(d.cache, id, d.now_ms, &d.fx));
    assert_int_equal(d.waiter.answer.outcome, OUTCOME_LOAD);
    load_value(&d, id);
    assert_non_null(find(&d, EFFECT_TIER_PUT));
    close_desk(&d);

    /* and so does one whose every peer is avoided */
    open_desk(&d, true);
    set_members(&d, 2);
    const char *key = key_of(&d, false);
    for (unsigned i = 1; i <= 2; i++)
        cache_peer(d.cache, &cache_members(d.cache)->members[i].addr, PEER_SILENT, d.now_ms);
    ask(&d, key);
    if (d.answer.outcome == OUTCOME_WAIT && find(&d, EFFECT_TIER_ASK)->lease)
        cache_leave(d.cache, &d.waiter, &d.fx);
    else
        assert_int_equal(d.answer.outcome, OUTCOME_LOAD);   /* this node is its backup */
    close_desk(&d);
}

/* The backup of a silent owner looks there, for half of a timeout, and takes no lease. */
static void test_backup_looks(void **state)
{
    struct desk d;

    (void)state;
    open_desk(&d, true);
    set_members(&d, 1);
    ask(&d, key_of(&d, false));
    uint64_t id = d.answer.load_id;
    cache_answered_load(d.cache, id, FAILOVER_OWN, d.now_ms, &d.fx);
    assert_false(find(&d, EFFECT_TIER_ASK)->lease);
    cache_tick(d.cache, d.now_ms + TIMEOUT / 2, &d.fx);
    assert_int_equal(d.waiter.answer.outcome, OUTCOME_LOAD);
    load_value(&d, id);
    close_desk(&d);
}

/* The value there is from before a refresh: whoever joins a look there, by asking here or by having
 * asked an owner in vain, makes it a load; without a loader it is a miss. */
static void test_a_refresh_does_not_look(void **state)
{
    struct desk d;

    (void)state;
    for (unsigned asked = 0; asked < 2; asked++) {
        uint64_t id = 0;
        open_desk(&d, true);
        set_members(&d, 1);
        const char *key = key_of(&d, false);
        if (asked) {
            ask_flagged(&d, key, MESSAGE_LOADS | MESSAGE_FRESH);
            assert_int_equal(d.answer.outcome, OUTCOME_ASK);
            id = d.answer.load_id;
        }
        ask_from(&d, 7, key, 0);
        assert_non_null(find(&d, EFFECT_TIER_ASK));
        ask_from(&d, 8, key, MESSAGE_FRESH);
        assert_int_equal(find(&d, EFFECT_ANSWER)->message.kind, MESSAGE_MISS);
        effects_clear(&d.fx);
        if (asked) {        /* it joins the look, which makes it the loader */
            cache_answered_load(d.cache, id, FAILOVER_OWN, d.now_ms, &d.fx);
            list_remove(&d.waiter.link);
            d.answer = d.waiter.answer;
        } else {
            ask_flagged(&d, key, MESSAGE_LOADS | MESSAGE_FRESH);
        }
        assert_int_equal(d.answer.outcome, OUTCOME_LOAD);
        assert_true(list_empty(&d.waiter.link) && list_empty(&d.fx.completed));
        assert_int_equal(find(&d, EFFECT_ANSWER)->message.kind, MESSAGE_ACCEPTED);
        load_value(&d, d.answer.load_id);
        assert_int_equal(cache_flights(d.cache), 0);
        close_desk(&d);
    }
}

/* A key that was deleted while it loaded is not written; the delete's id goes with what is. */
static void test_deletes(void **state)
{
    struct desk d;

    (void)state;
    open_desk(&d, true);
    ask(&d, "key");
    uint64_t id = find(&d, EFFECT_TIER_ASK)->load_id;
    cache_tier_load(d.cache, id, d.now_ms, &d.fx);
    struct tombstone deleted = {.name = span_text("key"), .version = 77, .at_ms = d.now_ms};
    store_bury(cache_store(d.cache), &deleted, false, d.now_ms);
    flights_outdate(cache_flight_table(d.cache), deleted.name, 0, deleted.version);
    load_value(&d, id);
    assert_null(find(&d, EFFECT_TIER_PUT));
    assert_non_null(find(&d, EFFECT_TIER_END));
    effects_clear(&d.fx);

    list_init(&d.fx.completed);
    ask(&d, "key");
    id = find(&d, EFFECT_TIER_ASK)->load_id;
    cache_tier_load(d.cache, id, d.now_ms, &d.fx);
    load_value(&d, id);
    assert_int_equal(find(&d, EFFECT_TIER_PUT)->delete_ids[0], 77);
    assert_int_equal(find(&d, EFFECT_TIER_PUT)->delete_ids[1], 0);
    close_desk(&d);
}

static void test_tags_stand_in_front_of_a_value(void **state)
{
    struct tags in = {.mark_id = 0xfedcba9876543210, .count = 2, .at = {7, UINT64_MAX}}, out;
    char bytes[TIER_TAGS_BYTES_MAX + 1];
    size_t n = tier_write_tags(&in, bytes);
    struct span value = span_of(bytes, n + 1);

    (void)state;
    assert_memory_equal(bytes, "\2\2fedcba98765432100000000000000007ffffffffffffffff", n);
    bytes[n] = 'v';
    assert_true(tier_read_tags(&value, &out) && span_equal(value, span_text("v")));
    assert_memory_equal(&out, &in, sizeof in);
    assert_true(tier_read_tags(&value, &out) && value.bytes == 1 && out.count == 0);
    for (size_t cut = 1; cut < n; cut++) {
        value = span_of(bytes, cut);
        assert_false(tier_read_tags(&value, &out));
    }
    assert_int_equal(tier_write_tags(&(struct tags){.count = 0}, bytes), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stories),
        cmocka_unit_test(test_waiting_ends),
        cmocka_unit_test(test_values),
        cmocka_unit_test(test_hostile_values),
        cmocka_unit_test(test_alone_asks_for_the_lease),
        cmocka_unit_test(test_value_lands),
        cmocka_unit_test(test_no_word_is_a_load),
        cmocka_unit_test(test_owner_with_peers_asks_nothing),
        cmocka_unit_test(test_fallback_asks_for_the_lease),
        cmocka_unit_test(test_backup_looks),
        cmocka_unit_test(test_a_refresh_does_not_look),
        cmocka_unit_test(test_deletes),
        cmocka_unit_test(test_tags_stand_in_front_of_a_value),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

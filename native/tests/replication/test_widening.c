/* A result that has wide names in place of its narrow ones ends with every write to those (store/ledger.h, from step 11). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/collector.h"
#include "sim/fleet.h"

#define NODES 5u
#define SETTLE_MS 5000u
#define FETCH_MS 10u
#define TABLE "tables/note"
#define ROWS 20u

static struct fleet *settled_fleet(void)
{
    struct fleet *f = fleet_new(&(struct fleet_config){.nodes = NODES, .latency_ms = 1, .load_ms = 1, .timeout_ms = 250,
                                                       .load_timeout_ms = 10000, .backup = true, .ledger_names = 100, .seed = 1});

    fleet_run(f, SETTLE_MS);
    return f;
}

static struct cache *cache_at(struct fleet *f, unsigned node) { return node_cache(fleet_node(f, node)); }

/* Begin a run that uses so many rows of the source with this label. */
static void begin_run(struct collector *c, struct cache *s, const char *label, unsigned rows)
{
    char name[64];

    collector_init(c, s);
    c->widening = (struct widening){span_text("tables/"), span_text("#")};
    for (unsigned i = 0; i < rows; i++) {
        snprintf(name, sizeof name, "%s#%u", label, i);
        collector_add_mark(c, s, span_text(name), span_text(label));
    }
}

/* Return the header of a run that goes on for so long after it has widened its source, or NULL if it can't be shared. */
static struct blob *widened_header(struct fleet *f, unsigned maker, unsigned run_ms)
{
    struct replication *r = node_replication(fleet_node(f, maker));
    struct collector c;

    begin_run(&c, cache_at(f, maker), TABLE, ROWS);
    collector_fit(&c, cache_at(f, maker), ROWS / 2);
    assert_true(c.names.count <= ROWS / 2);
    replication_catch_up(r, c.wide_news, fleet_now_ms(f));
    fleet_run(f, run_ms);
    struct blob *header = collector_draft(&c);
    assert_non_null(header);
    if (!replication_catch_up(r, c.wide_news, fleet_now_ms(f)) || !collector_seal(&c, cache_at(f, maker), header, fleet_now_ms(f))) {
        blob_unref(header);
        header = NULL;
    }
    collector_deinit(&c);
    return header;
}

static unsigned count_nodes_that_serve(struct fleet *f, const struct blob *header)
{
    unsigned count = 0;

    for (unsigned i = 0; header && i < NODES; i++)
        count += !dependents_is_outdated(cache_store(cache_at(f, i)), VALUE_PLAIN, blob_span(header), LEDGER_JUST_MADE);
    return count;
}

static void write_row(struct fleet *f, unsigned node, const char *row)
{
    static const char *const wide[] = {TABLE "#", NULL};

    fleet_write(f, node, &(struct fleet_write){.verb = WRITE_DELETE, .key = row, .more = wide, .by_thread = true});
}

static void only_a_source_with_the_prefix_is_widened(void **state)
{
    struct fleet *f = settled_fleet();
    const char *labels[] = {TABLE, "tables/", "pages/note"};

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        struct collector c;
        begin_run(&c, cache_at(f, 0), labels[i], USES_MAX + 1);
        assert_int_equal(c.flaws, i ? FLAW_TOO_MANY : 0);
        collector_deinit(&c);
    }
    fleet_free(f);
}

static void a_widened_result_ends_with_either_wide_name_and_no_other(void **state)
{
    struct fleet *f = settled_fleet();
    const char *names[] = {TABLE, TABLE "#", "tables/tag#"};

    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        struct blob *header = widened_header(f, 0, FETCH_MS);
        assert_int_equal(count_nodes_that_serve(f, header), NODES);
        fleet_delete(f, 1, names[i]);
        fleet_run(f, 100);
        assert_int_equal(count_nodes_that_serve(f, header), i < 2 ? 0 : NODES);
        blob_unref(header);
    }
    fleet_free(f);
}

static bool has_heard_first_write(struct fleet *f, unsigned node)
{
    struct cache *s = cache_at(f, node);

    return ledger_version(dependents_ledger(cache_store(s)), cache_channel_hash(s, span_text(TABLE "#1")), NULL);
}

/* Write two rows, and delay the first write's notice to one node. Return that node, once it has heard the second. */
static unsigned reorder_writes(struct fleet *f, uint32_t delay_ms)
{
    unsigned node = fleet_rank(f, TABLE, 4), first = fleet_rank(f, TABLE, 2), second = fleet_rank(f, TABLE, 3);

    write_row(f, first, TABLE "#1");
    for (unsigned ms = 0; ms < 8; ms++) {
        fleet_run(f, 1);
        fleet_delay_frames(f, first, 1u << node, delay_ms);
    }
    write_row(f, second, TABLE "#2");
    fleet_run(f, 20);
    assert_false(has_heard_first_write(f, node));
    return node;
}

/* The first write may return as soon as the maker has heard it. */
static void no_widened_result_outlives_a_write_that_a_later_one_has_overtaken(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2 * FETCH_MS; i++) {
        struct fleet *f = settled_fleet();
        unsigned maker = reorder_writes(f, i % 2 ? FLEET_FOR_EVER : 25);
        struct blob *header = widened_header(f, maker, i / 2);
        for (unsigned ms = 0; ms < SETTLE_MS && !has_heard_first_write(f, maker); ms++)
            fleet_run(f, 1);
        assert_int_equal(count_nodes_that_serve(f, header), 0);
        blob_unref(header);

        fleet_run(f, 200);
        header = widened_header(f, maker, 0);
        fleet_run(f, SETTLE_MS);
        assert_int_equal(count_nodes_that_serve(f, header), NODES);
        blob_unref(header);
        fleet_free(f);
    }
}

static void a_result_of_a_quiet_table_is_shared_at_once_and_ends_with_a_missed_write(void **state)
{
    struct fleet *f = settled_fleet();
    struct ledger *other = dependents_ledger(cache_store(cache_at(f, 1)));
    struct news missed = {cache_channel_hash(cache_at(f, 1), span_text(TABLE "#1")), other->latest, other->latest, true};

    (void)state;
    write_row(f, 1, TABLE "#2");
    fleet_run(f, LEDGER_UNHEARD_MS + 100);
    struct blob *header = widened_header(f, 0, 0);
    assert_int_equal(count_nodes_that_serve(f, header), NODES);
    ledger_note(other, missed);
    replication_catch_up(node_replication(fleet_node(f, 0)), (struct wide_news){UINT64_MAX, VERSION_MAX}, fleet_now_ms(f));
    fleet_run(f, 200);
    assert_int_equal(count_nodes_that_serve(f, header), 0);
    blob_unref(header);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_source_with_the_prefix_is_widened),
        cmocka_unit_test(a_widened_result_ends_with_either_wide_name_and_no_other),
        cmocka_unit_test(no_widened_result_outlives_a_write_that_a_later_one_has_overtaken),
        cmocka_unit_test(a_result_of_a_quiet_table_is_shared_at_once_and_ends_with_a_missed_write),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

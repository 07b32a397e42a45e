/* A result that has wide names in place of its narrow ones ends with every write to those (step 11 of store/ledger.h). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "core/cache/collector.h"
#include "sim/fleet.h"

#define NODES 5u
#define SETTLE_MS 5000u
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

static struct blob *widened_header(struct fleet *f, unsigned maker)
{
    struct collector c;

    begin_run(&c, cache_at(f, maker), TABLE, ROWS);
    collector_fit(&c, cache_at(f, maker), ROWS / 2);
    assert_true(c.names.count <= ROWS / 2);
    struct blob *header = collector_draft(&c);
    assert_true(header && collector_seal(&c, cache_at(f, maker), header, fleet_now_ms(f)));
    collector_deinit(&c);
    return header;
}

static unsigned count_nodes_that_serve(struct fleet *f, const struct blob *header)
{
    unsigned count = 0;

    for (unsigned i = 0; i < NODES; i++)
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
        struct blob *header = widened_header(f, 0);
        assert_int_equal(count_nodes_that_serve(f, header), NODES);
        fleet_delete(f, 1, names[i]);
        fleet_run(f, 100);
        assert_int_equal(count_nodes_that_serve(f, header), i < 2 ? 0 : NODES);
        blob_unref(header);
    }
    fleet_free(f);
}

/* The first write's notice reaches the maker only after a second write, and after the run. Or it is lost. */
static void a_write_that_a_later_one_has_overtaken_ends_a_widened_result(void **state)
{
    (void)state;
    for (unsigned is_lost = 0; is_lost < 2; is_lost++) {
        struct fleet *f = settled_fleet();
        unsigned maker = fleet_rank(f, TABLE, 4), first = fleet_rank(f, TABLE, 2), second = fleet_rank(f, TABLE, 3);
        const struct ledger *ledger = dependents_ledger(cache_store(cache_at(f, maker)));
        write_row(f, first, TABLE "#1");
        for (unsigned ms = 0; ms < 8; ms++) {
            fleet_run(f, 1);
            fleet_delay_frames(f, first, 1u << maker, is_lost ? FLEET_FOR_EVER : 25);
        }
        write_row(f, second, TABLE "#2");
        fleet_run(f, 20);
        assert_false(ledger_version(ledger, cache_channel_hash(cache_at(f, maker), span_text(TABLE "#1")), NULL));
        struct blob *header = widened_header(f, maker);
        assert_int_equal(count_nodes_that_serve(f, header), NODES);
        fleet_run(f, is_lost ? SETTLE_MS : 200);
        assert_int_equal(count_nodes_that_serve(f, header), 0);
        blob_unref(header);

        header = widened_header(f, maker);
        fleet_run(f, SETTLE_MS);
        assert_int_equal(count_nodes_that_serve(f, header), NODES);
        blob_unref(header);
        fleet_free(f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_source_with_the_prefix_is_widened),
        cmocka_unit_test(a_widened_result_ends_with_either_wide_name_and_no_other),
        cmocka_unit_test(a_write_that_a_later_one_has_overtaken_ends_a_widened_result),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

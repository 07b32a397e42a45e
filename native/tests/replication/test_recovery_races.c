/* Tests that no outdated value is served or restored while the journal is being recovered. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/replication/replication_state.h"
#include "sim/fleet_gossip.h"
#include "sim/fleet_journal.h"
#include "sim/fleet_state.h"

#define KEY "(session"
#define TTL_MS 600000u

static struct fleet_config config_of(unsigned nodes, uint64_t seed)
{
    return (struct fleet_config){.nodes = nodes, .latency_ms = 1, .timeout_ms = 250, .load_timeout_ms = 10000,
                                 .horizon_ms = 60000, .seed = seed};
}

static struct replication *replication_of(struct fleet *f, unsigned i) { return node_replication(fleet_node(f, i)); }

static void set_waits(struct fleet *f, unsigned i, enum view_waits waits)
{
    wal_set_waits(replication_of(f, i), waits, fleet_now_ms(f));
}

/* Return a record of the key with the greatest version so far: an atomic write of `value`, or a delete if that is
 * NULL. */
static struct replica record_of(struct fleet *f, const char *value)
{
    uint64_t now_ms = fleet_now_ms(f);
    struct replica e = {.item = {.key = span_text(KEY), .version = (fleet_wall_ms(f) + 1) << VERSION_TIME_SHIFT,
                                 .bytes = span_text(value ? value : ""), .updated = value != NULL, .stored_ms = now_ms,
                                 .expires_ms = now_ms + TTL_MS, .stale_until_ms = now_ms + TTL_MS},
                        .has_value = value != NULL};

    replica_name(replication_of(f, 0), &e, WRITE_SET);
    return e;
}

/* Let node i recover one record, as if it had read that from the files. */
static void recover(struct fleet *f, unsigned i, struct replica record)
{
    struct page page = {.blob = NULL};
    uint8_t kind = PAGE_OF_REPLICAS;
    struct effects fx;

    page_put(&page, span_of(&kind, 1));
    page_put_replica(&page, &record, fleet_now_ms(f));
    struct blob *bytes = page_take(&page);
    effects_init(&fx);
    wal_recover(replication_of(f, i), &(struct wal_winners){.page = blob_span(bytes)}, fleet_now_ms(f), &fx);
    fleet_apply(f, i, &fx);
    effects_deinit(&fx);
    blob_unref(bytes);
}

/* Node 1 has missed a delete, which only the files have. It leaves their recovery to node 0, which takes the key over.
 * The read begins at node 1 before that change, or at node 0 after it. */
static void a_value_that_a_former_owner_has_kept_waits_for_the_recovery(void **state)
{
    (void)state;
    for (unsigned reader = 0; reader < 2; reader++) {
        struct fleet_config config = config_of(2, 1);
        struct fleet *f = fleet_new(&config);
        fleet_set_members(f, 0, 3, 1);
        fleet_set_members(f, 1, 3, 1);
        fleet_run(f, 1000);
        fleet_set(f, 1, KEY, "logged in", TTL_MS);
        fleet_run(f, 1000);
        set_waits(f, 0, VIEW_ALL_WAIT);
        set_waits(f, 1, VIEW_ALL_WAIT);
        const struct fleet_ask *read = reader == 1 ? fleet_ask(f, 1, KEY, 0, TTL_MS, 0) : NULL;
        fleet_run(f, 10);
        fleet_set_members(f, 0, 3, 2);
        fleet_set_members(f, 1, 3, 2);
        set_waits(f, 1, VIEW_NONE_WAIT);
        read = read ? read : fleet_ask(f, 0, KEY, 0, TTL_MS, 0);
        fleet_run(f, 100);
        assert_false(read->done);
        recover(f, 0, record_of(f, NULL));
        set_waits(f, 0, VIEW_NONE_WAIT);
        fleet_run(f, 1000);
        assert_true(read->done);
        assert_int_equal(read->outcome, OUTCOME_MISS);
        fleet_free(f);
    }
}

/* Return whether the new owner of a count keeps it, although the files have a record of its former owner with a greater
 * version. Just before the recovery, the new owner `has_stalled`, or else another member warns it. */
static bool keeps_its_count(bool has_stalled)
{
    struct fleet_config config = config_of(3, 1);
    struct fleet *f = fleet_new(&config);
    unsigned former = fleet_rank(f, KEY, 0), owner = fleet_rank(f, KEY, 1), other = fleet_rank(f, KEY, 2);
    struct replication *r = replication_of(f, owner);
    struct store_hit hit;

    fleet_run(f, 1000);
    fleet_kill(f, former);
    fleet_set_all_members(f, 7 & ~(1u << former));
    fleet_run(f, 1000);
    fleet_update(f, owner, KEY, WRITE_INCR, 1, 7, TTL_MS);
    fleet_run(f, 1000);
    if (has_stalled) {
        replication_doubt(r, true, fleet_now_ms(f));
    } else {
        partners_warn(replication_of(f, other), partners_find(replication_of(f, other), f->stations[owner].node_id));
        fleet_set(f, other, "(wakes the node", "up", TTL_MS);
    }
    for (unsigned ms = 0; ms < 100 && !r->view->doubts; ms++)
        fleet_run(f, 1);
    assert_true(r->view->doubts);
    recover(f, owner, record_of(f, "from the files"));
    bool keeps = fleet_find(f, owner, KEY, &hit) && fleet_number(hit.bytes) == 7;
    fleet_free(f);
    return keeps;
}

/* A member warns the others after its own recovery, so such a warning often comes just before theirs. */
static void a_warning_does_not_let_a_refused_write_in_through_the_files(void **state)
{
    (void)state;
    assert_true(keeps_its_count(false));
    assert_false(keeps_its_count(true));
}

/* Redis may have come back just after the last write, and its epoch rises only if that write is dated earlier. With
 * some seeds, reading the files takes time. */
static void a_slow_recovery_does_not_postdate_the_last_write(void **state)
{
    static const unsigned hosts[] = {0};

    (void)state;
    for (uint64_t seed = 1; seed <= 100; seed++) {
        struct fleet_config config = config_of(1, seed);
        struct fleet *f = fleet_on_hosts(&config, hosts, NULL);
        fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = 1});
        fleet_boot(f, 1);
        fleet_run(f, 8000);
        fleet_set(f, 0, KEY, "opens the log", TTL_MS);
        fleet_run(f, 1000);
        const struct fleet_change *set = fleet_set(f, 0, KEY, "in", TTL_MS);
        fleet_run(f, 100);
        fleet_crash(f, 1);
        fleet_boot(f, 1);
        fleet_run(f, 8000);
        struct tier_news news = tier_news(replication_of(f, 0));
        assert_int_equal(news.restores, 1);
        assert_in_range(news.files_written_ms, set->done_ms - 10, set->done_ms);
        fleet_free(f);
    }
}

/* On a full disk, a worker may have to remove the files one by one, and the others then see only some of them. */
static void files_that_a_worker_is_removing_are_not_reported_as_missing(void **state)
{
    static const unsigned hosts[] = {0, 0, 0, 0};

    (void)state;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct fleet_config config = config_of(4, seed);
        struct fleet *f = fleet_on_hosts(&config, hosts, NULL);
        fleet_journal_enable(f, &(struct fleet_journal_config){.nodes = 15});
        fleet_boot(f, 15);
        fleet_run(f, 8000);
        fleet_set(f, 0, KEY, "opens the log", TTL_MS);
        fleet_run(f, 2000);
        unsigned owner = fleet_rank(f, KEY, 0);
        fleet_journal_disk(f)->is_full = true;
        fleet_journal_trap(f, 1u << owner, (unsigned)(seed % 5), 1500);
        fleet_set(f, owner, KEY, "finds no room", TTL_MS);
        fleet_run(f, 3000);
        assert_int_not_equal(fleet_journal_news(f, NEWS_FAILED), 0);
        assert_int_equal(fleet_journal_news(f, NEWS_FILE_MISSING), 0);
        fleet_free(f);
    }
}

/* The owner dies when only its backup has heard of a set. The handoff brings that to the new backup before the recovery
 * does, and with the journal nobody drops a copy at a death. */
static void a_recovery_warns_of_a_recent_write_that_it_holds_already(void **state)
{
    static const char key[] = "pages=k";
    struct fleet_config config = config_of(5, 1);
    struct fleet *f = fleet_new(&config);
    unsigned owner = fleet_rank(f, key, 0), backup = fleet_rank(f, key, 1), reader = fleet_rank(f, key, 4);
    uint32_t survivors = 31u & ~(1u << owner);
    struct store_hit hit;

    (void)state;
    for (unsigned i = 0; i < config.nodes; i++)
        wal_set_whole(replication_of(f, i), true);
    fleet_set(f, owner, key, "old", TTL_MS);
    fleet_run(f, 100);
    fleet_ask(f, reader, key, 0, TTL_MS, 0);
    fleet_run(f, 100);
    fleet_set(f, owner, key, "new", TTL_MS);
    fleet_delay_frames(f, owner, ~(1u << backup), FLEET_FOR_EVER);
    fleet_run(f, 1);
    fleet_kill(f, owner);
    fleet_set_all_members(f, survivors);
    fleet_run(f, 1000);
    assert_true(fleet_holds_value(f, reader, key, "old"));

    assert_true(fleet_find(f, backup, key, &hit));
    recover(f, backup, (struct replica){.item = store_item_of_hit(span_text(key), &hit), .has_value = true});
    fleet_run(f, 1000);
    assert_false(fleet_holds(f, reader, key));
    fleet_free(f);
}

/* No append ends here unless the test says so. The caller hands its delete back, the owner answers BUSY, and the caller
 * sends the delete again. */
static void a_delegated_delete_reports_its_value_although_the_disk_is_slow(void **state)
{
    struct fleet_config config = config_of(3, 1);
    struct fleet *f = fleet_new(&config);
    unsigned owner = fleet_rank(f, KEY, 0), caller = fleet_rank(f, KEY, 2);
    struct effects fx;

    (void)state;
    fleet_set(f, owner, KEY, "a code", TTL_MS);
    fleet_run(f, 100);
    for (unsigned i = 0; i < config.nodes; i++)
        wal_set_mode(replication_of(f, i), WAL_ON);
    const struct fleet_change *delete = fleet_write(f, caller, &(struct fleet_write){WRITE_DELETE, KEY, .by_thread = true});
    fleet_run(f, 900);
    assert_false(delete->done);
    effects_init(&fx);
    wal_done(replication_of(f, owner), wal_status(replication_of(f, owner))->ticket, true, fleet_now_ms(f), &fx);
    fleet_apply(f, owner, &fx);
    effects_deinit(&fx);
    fleet_run(f, config.timeout_ms / 2 + 20);       /* the backup waits that long for its own append (wal_answers.c) */
    assert_true(delete->done);
    assert_int_equal(delete->sum, 1);
    fleet_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_value_that_a_former_owner_has_kept_waits_for_the_recovery),
        cmocka_unit_test(a_warning_does_not_let_a_refused_write_in_through_the_files),
        cmocka_unit_test(a_slow_recovery_does_not_postdate_the_last_write),
        cmocka_unit_test(files_that_a_worker_is_removing_are_not_reported_as_missing),
        cmocka_unit_test(a_recovery_warns_of_a_recent_write_that_it_holds_already),
        cmocka_unit_test(a_delegated_delete_reports_its_value_although_the_disk_is_slow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

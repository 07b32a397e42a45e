/* The failure table of one question, a line a case: events in, steps out. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "core/base/limits.h"
#include "core/cache/failover.h"

#define TIMEOUT 250u

static struct failover_rank ranks_of(const char *kinds, struct failover_rank out[RANKS_MAX],
                                  unsigned *count)
{
    *count = 0;
    for (; *kinds; kinds++) {
        struct failover_rank *r = &out[(*count)++];
        memset(r, 0, sizeof *r);
        addr_parse("10.0.0.1:7946", &r->addr);
        r->addr.port = (uint16_t)(7000 + *count);
        r->node_id = *count;
        r->self = *kinds == 's';
        r->busy = *kinds == 'b';
    }
    return out[0];
}

/* o: other node, s: self, b: busy lately. Events: message kinds' letters, lower case for
 * what is no frame. Steps: one letter each, the first from failover_begin. */
struct story {
    const char *name, *ranks;
    bool loads;
    const char *events, *steps;
};

static const struct story stories[] = {
    {"a hit at the owner", "oo", true, "V", "SA"},
    {"the loader raised", "oo", true, "F", "SA"},
    {"no ranks: load here", "", true, "", "L"},
    {"no ranks, no loader", "", false, "", "L"},
    {"this node owns", "s", true, "", "O"},
    {"plain get, the owner has nothing", "oo", false, "M", "SM"},
    {"a silent owner, the backup has it", "oo", true, "tV", "SSA"},
    {"both silent, load here", "oo", true, "tt", "SSL"},
    {"both silent, no loader: look elsewhere", "oo", false, "tt", "SSL"},
    {"the backup is this node", "os", true, "t", "SO"},
    {"a reused connection fails: a new one", "oo", true, "rV", "SSA"},
    {"the new one fails too: the backup", "oo", true, "rrV", "SSSA"},
    {"a fresh connection refuses: the backup", "oo", true, "cV", "SSA"},
    {"not me: the backup", "oo", true, "nV", "SSA"},
    {"busy: its permit", "oo", true, "BP", "SSP"},
    {"busy again: the backup", "oo", true, "BBV", "SSSA"},
    {"accepted, then the value", "oo", true, "aV", "SWA"},
    {"accepted, working, value", "oo", true, "awwV", "SWWWA"},
    {"accepted and closed: the backup", "oo", true, "acV", "SWSA"},
    {"accepted and never answered: the backup, then here", "oo", true, "att", "SWSL"},
    {"a permit", "oo", true, "P", "SP"},
    {"busy lately and again: the backup", "bo", true, "BV", "SSA"},
    {"another node on the port", "oo", true, "dV", "SSA"},
    {"a lost load is asked for again", "oo", true, "lV", "SSA"},
    {"a load that is lost too often: the backup", "oo", true, "lllllV", "SSSSSSA"},
    {"recursion", "oo", true, "R", "SR"},
    {"declared dead while it loads", "oo", true, "adV", "SWSA"},
};

static enum failover_step happen(struct failover *q, char event, uint64_t *now_ms)
{
    switch (event) {
    case 'V':
        return failover_frame(q, MESSAGE_VALUE, *now_ms);
    case 'F':
        return failover_frame(q, MESSAGE_FAILED, *now_ms);
    case 'M':
        return failover_frame(q, MESSAGE_MISS, *now_ms);
    case 'P':
        return failover_frame(q, MESSAGE_PERMIT, *now_ms);
    case 'B':
        return failover_frame(q, MESSAGE_BUSY, *now_ms);
    case 'R':
        return failover_frame(q, MESSAGE_RECURSIVE, *now_ms);
    case 'n':
        return failover_frame(q, MESSAGE_NOT_ME, *now_ms);
    case 'l':
        return failover_frame(q, MESSAGE_LOST, *now_ms);
    case 'a':
        return failover_frame(q, MESSAGE_ACCEPTED, *now_ms);
    case 'w':
        *now_ms += 1000;
        return failover_frame(q, MESSAGE_WORKING, *now_ms);
    case 'r':
        return failover_broken(q, true, *now_ms);
    case 'c':
        return failover_broken(q, false, *now_ms);
    case 'd':
        return failover_gone(q, *now_ms);
    case 't':
        *now_ms = q->due_ms;
        return failover_expired(q, *now_ms);
    }
    fail_msg("no such event: %c", event);
    return FAILOVER_LOAD;
}

static char letter(enum failover_step step)
{
    static const char letters[] = "SWAMPOLR";
    return letters[step];
}

static void test_stories(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(stories); i++) {
        const struct story *s = &stories[i];
        struct failover_rank ranks[RANKS_MAX];
        struct failover q;
        unsigned count;
        uint64_t now_ms = 1000;
        char steps[32] = "";
        size_t n = 0;

        ranks_of(s->ranks, ranks, &count);
        steps[n++] = letter(failover_begin(&q, ranks, count, s->loads, TIMEOUT, now_ms));
        for (const char *e = s->events; *e; e++)
            steps[n++] = letter(happen(&q, *e, &now_ms));
        if (strcmp(steps, s->steps) != 0)
            fail_msg("%s: %s gave %s, wanted %s", s->name, s->events, steps, s->steps);
    }
}

static void begin(struct failover *q, const char *kinds, uint64_t now_ms)
{
    struct failover_rank ranks[RANKS_MAX];
    unsigned count;

    ranks_of(kinds, ranks, &count);
    failover_begin(q, ranks, count, true, TIMEOUT, now_ms);
}

/* One timeout to reach a node, and one for its answer; a node that can't be reached is left in
 * time. */
static void test_reaching_and_asking_have_their_own_time(void **state)
{
    struct failover q;
    struct message m = {0};

    (void)state;
    begin(&q, "oo", 1000);
    assert_int_equal(q.due_ms, 1250);
    assert_int_equal(failover_broken(&q, true, 1100), FAILOVER_SEND);
    assert_int_equal(q.due_ms, 1250);
    failover_fill(&q, 1100, &m);
    assert_int_equal(m.kind, MESSAGE_ASK);
    assert_int_equal(m.budget_ms, TIMEOUT);
    assert_int_equal(q.due_ms, 1350);
    assert_true(m.flags & MESSAGE_LOADS);
    assert_int_equal(failover_expired(&q, 1350), FAILOVER_SEND);
    assert_int_equal(q.due_ms, 1600);
    failover_fill(&q, 1350, &m);
    assert_true(m.flags & MESSAGE_OWNER_SILENT);
}

/* The way there and back comes on top of the peer's own time, three times for a connection. */
static void test_a_far_peer_is_waited_for(void **state)
{
    struct failover q;
    struct message m = {0};

    (void)state;
    begin(&q, "oo", 1000);
    assert_false(failover_is_far(&q, 0, 1250));
    assert_true(failover_is_far(&q, 200, 1250));
    assert_int_equal(q.due_ms, 1000 + TIMEOUT + 3 * 200);
    assert_false(failover_is_far(&q, 200, 1850));
    failover_fill(&q, 1600, &m);
    assert_int_equal(m.budget_ms, TIMEOUT);
    assert_int_equal(q.due_ms, 1600 + TIMEOUT + 200);
}

/* A peer that sends a little now and then is left, and was not silent. */
static void test_a_slow_answer_has_a_budget_in_all(void **state)
{
    struct failover q;
    uint64_t now_ms;

    (void)state;
    begin(&q, "oo", 0);
    for (now_ms = 100; now_ms < q.due_ms; now_ms += 100)
        failover_progress(&q, now_ms);
    assert_int_equal(q.due_ms, 100 + ANSWER_TIMEOUTS * TIMEOUT);
    assert_int_equal(failover_expired(&q, now_ms), FAILOVER_SEND);
    assert_int_equal(q.verdict, PEER_FINE);
    failover_progress(&q, now_ms);
    assert_int_equal(failover_expired(&q, q.due_ms), FAILOVER_LOAD);
    assert_int_equal(q.verdict, PEER_SILENT);       /* it stopped in the middle */
}

/* After the first byte each further timeout must bring some. */
static void test_progress(void **state)
{
    struct failover q;

    (void)state;
    begin(&q, "o", 0);
    failover_progress(&q, 200);
    assert_int_equal(q.due_ms, 450);
    failover_progress(&q, 440);
    assert_int_equal(q.due_ms, 690);
}

/* Callers wait for an accepted load as long as its owner says that it works. If three such messages are
 * missing, the owner is silent. */
static void test_an_accepted_load_may_take_long(void **state)
{
    struct failover q;

    (void)state;
    begin(&q, "oo", 0);
    failover_frame(&q, MESSAGE_ACCEPTED, 100);
    assert_int_equal(q.due_ms, 100 + 750 + TIMEOUT);
    failover_frame(&q, MESSAGE_WORKING, 1000);
    assert_int_equal(q.due_ms, 1000 + 750 + TIMEOUT);
    failover_frame(&q, MESSAGE_WORKING, 95000);
    assert_int_equal(q.due_ms, 95000 + 750 + TIMEOUT);
    assert_int_equal(failover_expired(&q, q.due_ms), FAILOVER_SEND);
    assert_int_equal(q.verdict, PEER_SILENT);
}

/* Only silence makes an owner avoided; busy and "not me" do not. */
static void test_verdicts(void **state)
{
    static const struct {
        const char *events;
        enum peer_verdict verdict;
    } cases[] = {
        {"V", PEER_FINE}, {"t", PEER_SILENT}, {"c", PEER_SILENT}, {"B", PEER_BUSY},
        {"n", PEER_FINE}, {"at", PEER_SILENT}, {"ac", PEER_SILENT},
        {"d", PEER_SILENT}, {"r", PEER_NOTHING}, {"a", PEER_NOTHING},
    };

    (void)state;
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct failover q;
        uint64_t now_ms = 0;
        begin(&q, "oo", 0);
        for (const char *e = cases[i].events; *e; e++)
            happen(&q, *e, &now_ms);
        if (q.verdict != cases[i].verdict)
            fail_msg("%s: verdict %d, wanted %d", cases[i].events, q.verdict, cases[i].verdict);
        if (q.verdict != PEER_NOTHING)
            assert_int_equal(q.verdict_of.port, 7001);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stories),
        cmocka_unit_test(test_reaching_and_asking_have_their_own_time),
        cmocka_unit_test(test_a_far_peer_is_waited_for),
        cmocka_unit_test(test_a_slow_answer_has_a_budget_in_all),
        cmocka_unit_test(test_progress),
        cmocka_unit_test(test_an_accepted_load_may_take_long),
        cmocka_unit_test(test_verdicts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Membership: probes, suspicions and refutations. */
#include "tests/support/swim_desk.h"

/* Accusations. */

static void a_suspicion_is_refuted_at_once(void **state)
{
    struct desk d;
    (void)state;
    desk_with_members(&d, 5);
    uint64_t version = swim_self(d.swim)->version;
    struct member_update accusation = desk_about(1, SWIM_SUSPECT, version), refutation;
    struct swim_message m;
    desk_hear(&d, 2, (struct swim_message){.kind = SWIM_PING, .sequence = 5}, &accusation, 1);
    assert_true(swim_self(d.swim)->version == version + 1);
    assert_false(d.out.news & SWIM_NEWS_SELF_DEAD);     /* only suspected: the store stays */
    assert_true(desk_sent(&d, SWIM_ACK, 0, &m, NULL));
    assert_int_equal(m.sequence, 5);
    assert_true(desk_says_of(&m, 1, &refutation));
    assert_true(refutation.m.version == version + 1);
    assert_int_equal(refutation.m.state, SWIM_ALIVE);
    /* The same accusation again changes nothing. */
    desk_forget(&d);
    desk_gossip(&d, 3, accusation);
    assert_true(swim_self(d.swim)->version == version + 1);
    desk_close(&d);
}

/* A node that hears that it was declared dead drops its store. */
static void a_node_that_was_declared_dead_drops_its_values(void **state)
{
    (void)state;
    for (int disputed = 0; disputed < 2; disputed++) {
        struct desk d;
        desk_with_members(&d, 5);
        uint64_t version = swim_self(d.swim)->version;
        struct member_update u = desk_about(1, disputed ? SWIM_SUSPECT : SWIM_DEAD, version);
        u.disputed = disputed;
        desk_gossip(&d, 2, u);
        assert_true(d.out.news & SWIM_NEWS_SELF_DEAD);
        assert_true(swim_self(d.swim)->version == version + 1);
        assert_int_equal(swim_self(d.swim)->state, SWIM_ALIVE);
        desk_close(&d);
    }
}

/* Two nodes that call each other dead must not accuse each other as fast as the network allows
 * (foca #25). */
static void answers_to_accusations_are_limited(void **state)
{
    struct desk d;
    (void)state;
    desk_with_members(&d, 4);
    desk_gossip(&d, 3, desk_about(2, SWIM_DEAD, 1));
    desk_forget(&d);
    for (int k = 0; k < 1000; k++)
        desk_hear(&d, 2, (struct swim_message){.kind = SWIM_NACK}, NULL, 0);
    assert_true(desk_count_effects(&d, SWIM_SEND) >= 1);
    assert_true(desk_count_effects(&d, SWIM_SEND) <= ANSWERS_MAX);
    desk_close(&d);
}

/* memberlist #311: if a dead member sends something, it hears that it is dead, and so comes
 * back. */
static void a_dead_member_that_speaks_hears_that_it_is_dead(void **state)
{
    struct desk d;
    struct swim_message m;
    struct member_update u;
    (void)state;
    desk_with_members(&d, 4);
    desk_gossip(&d, 3, desk_about(2, SWIM_DEAD, 1));
    desk_forget(&d);
    desk_hear(&d, 2, (struct swim_message){.kind = SWIM_PING, .sequence = 8}, NULL, 0);
    assert_true(desk_sent(&d, SWIM_ACK, 0, &m, NULL));
    assert_true(desk_says_of(&m, 2, &u));
    assert_int_equal(u.m.state, SWIM_DEAD);
    desk_forget(&d);
    u = desk_about(2, SWIM_ALIVE, 1);
    desk_hear(&d, 2, desk_join_message(), &u, 1);
    assert_true(desk_sent(&d, SWIM_GOSSIP, 0, &m, NULL));
    assert_true(desk_says_of(&m, 2, &u));
    assert_int_equal(u.m.state, SWIM_DEAD);
    assert_int_equal(desk_count_effects(&d, SWIM_PROVE), 0);
    desk_close(&d);
}

/* If a death is in a table, or is old, the member may still refute it. A new death by gossip is
 * believed. */
static void an_old_report_of_a_death_is_only_a_suspicion(void **state)
{
    (void)state;
    for (uint32_t age_s = 0; age_s < 20; age_s += 5) {
        struct desk d;
        desk_with_members(&d, 8);
        struct member_update u = desk_about(2, SWIM_DEAD, 1);
        u.age_s = age_s;
        desk_gossip(&d, 3, u);
        assert_int_equal(desk_state_of(&d, 2), age_s < NEWS_S_MAX ? SWIM_DEAD : SWIM_SUSPECT);
        desk_close(&d);
    }
    struct desk d;
    desk_with_members(&d, 8);
    struct swim_message welcome = {.kind = SWIM_WELCOME, .complete = true};
    struct member_update both[2] = {desk_about(3, SWIM_ALIVE, 1), desk_about(2, SWIM_DEAD, 1)};
    desk_hear(&d, 3, welcome, both, 2);
    assert_int_equal(desk_state_of(&d, 2), SWIM_SUSPECT);
    desk_close(&d);
}

/* Ended processes. */

/* If the connection closes and the port refuses a new one, the process is dead, and others are told
 * at once. */
static void an_ended_process_is_dead_at_once(void **state)
{
    struct desk d;
    struct addr a = desk_host(3);
    struct swim_message m;
    struct member_update u;
    (void)state;
    desk_with_members(&d, 8);
    swim_refused(d.swim, d.now_ms, &a, 999, true, &d.out);      /* of an earlier start */
    assert_int_equal(desk_state_of(&d, 3), SWIM_ALIVE);
    swim_refused(d.swim, d.now_ms, &a, 103, true, &d.out);
    assert_int_equal(desk_state_of(&d, 3), SWIM_DEAD);
    size_t told = 0;
    for (size_t k = 0; desk_sent(&d, SWIM_GOSSIP, k, &m, NULL); k++)
        told += desk_says_of(&m, 3, &u) && u.m.state == SWIM_DEAD;
    assert_int_equal(told, 7);          /* the six others, and the member itself */
    desk_close(&d);
}

/* A firewall may refuse TCP. The member still answers probes, so it stays. */
static void a_refused_connection_alone_is_no_death(void **state)
{
    struct desk d;
    struct addr a = desk_host(3);
    (void)state;
    desk_with_members(&d, 8);
    swim_refused(d.swim, d.now_ms, &a, 103, false, &d.out);
    assert_int_equal(desk_state_of(&d, 3), SWIM_ALIVE);
    desk_gossip(&d, 4, desk_about(3, SWIM_SUSPECT, 1));
    swim_refused(d.swim, d.now_ms, &a, 103, false, &d.out);
    assert_int_equal(desk_state_of(&d, 3), SWIM_DEAD);
    desk_close(&d);
}

/* Each member is watched by three others, in whatever order they know each other. */
static void each_member_is_watched_by_others(void **state)
{
    enum { N = 20 };
    uint32_t watchers[N + 1] = {0};
    (void)state;
    for (uint32_t self = 1; self <= N; self++) {
        struct desk d;
        struct swim_config c = desk_config();
        const struct member *watched[SWIM_WATCHED_MAX];
        c.self = desk_host(self);
        desk_open_with(&d, &c);
        assert_int_equal(swim_watched(d.swim, watched), 0);     /* nobody knows it yet */
        desk_pass(&d, 2500);
        for (uint32_t k = N; k >= 1; k--) {
            struct member_update u = desk_about(k, SWIM_ALIVE, 1);
            u.m.node_id = 100 + k;
            if (k != self)
                desk_hear(&d, self == 2 ? 3 : 2, (struct swim_message){.kind = SWIM_GOSSIP}, &u, 1);
        }
        assert_int_equal(swim_watched(d.swim, watched), SWIM_WATCHED_MAX);
        for (size_t k = 0; k < SWIM_WATCHED_MAX; k++)
            watchers[watched[k]->addr.ip[15]]++;
        desk_close(&d);
    }
    for (uint32_t k = 1; k <= N; k++)
        assert_int_equal(watchers[k], SWIM_WATCHED_MAX);
}

/* Probing. */

/* Nobody answers. The node asks the right number of helpers, all different, never the target, and
 * on other hosts than itself and the target if there are enough. */
static void distinct_helpers_on_other_hosts_are_asked(void **state)
{
    (void)state;
    for (uint32_t n = 2; n <= 12; n++) {
        struct desk d;
        desk_with_members(&d, n);
        desk_pass(&d, 520);
        struct swim_message ping, ask;
        const struct swim_effect *to, *helper;
        assert_true(desk_sent(&d, SWIM_PING, 0, &ping, &to));
        struct addr target = to->addr;
        desk_pass(&d, 200);
        size_t want = min_size(3, n - 2);
        assert_int_equal(desk_count_sent(&d, SWIM_PING_REQ), want);
        for (size_t k = 0; k < want; k++) {
            assert_true(desk_sent(&d, SWIM_PING_REQ, k, &ask, &helper));
            assert_true(addr_equal(&ask.target, &target));
            assert_false(addr_equal(&helper->addr, &target));
            for (size_t j = 0; j < k; j++) {
                const struct swim_effect *other;
                assert_true(desk_sent(&d, SWIM_PING_REQ, j, NULL, &other));
                assert_false(addr_equal(&helper->addr, &other->addr));
            }
        }
        desk_close(&d);
    }
}

/* Member 2 answers every ping after `ms`. Returns how many helpers were asked in 20 s. */
static size_t helpers_asked_at(uint32_t ms)
{
    struct desk d;
    struct swim_message ping;
    size_t helpers = 0;
    desk_with_members(&d, 5);
    struct addr far = desk_host(2);
    uint32_t answered = 0;
    for (uint32_t passed = 0; passed < 20000; passed += 10) {
        const struct swim_effect *to;
        desk_pass(&d, 10);
        for (size_t k = 0; desk_sent(&d, SWIM_PING, k, &ping, &to); k++) {
            if (!addr_equal(&to->addr, &far))
                desk_hear(&d, to->addr.ip[15],
                          (struct swim_message){.kind = SWIM_ACK, .sequence = ping.sequence}, NULL, 0);
            else
                answered = ping.sequence;
        }
        for (size_t k = 0; desk_sent(&d, SWIM_PING_REQ, k, &ping, &to); k++)
            helpers += ping.sequence == d.swim->probe.sequence;     /* else it checks the host */
        desk_forget(&d);
        if (answered && d.swim->probe.sequence == answered && d.now_ms - d.swim->probe.began_ms >= ms) {
            desk_hear(&d, 2, (struct swim_message){.kind = SWIM_ACK, .sequence = answered}, NULL, 0);
            answered = 0;
        }
    }
    assert_int_equal(desk_state_of(&d, 2), SWIM_ALIVE);
    desk_close(&d);
    return helpers;
}

/* Before the first ack, the node does not know that the host is far. */
static void a_far_host_gets_more_time(void **state)
{
    (void)state;
    assert_int_equal(helpers_asked_at(20), 0);
    assert_int_equal(helpers_asked_at(200), 3);
}

/* DAOS PR 10378: a member is suspected only at the end of the period, when the helpers have had
 * their time. */
static void a_silent_member_becomes_suspect_when_the_period_ends(void **state)
{
    struct desk d;
    const struct swim_effect *to;
    (void)state;
    desk_with_members(&d, 6);
    while (!desk_sent(&d, SWIM_PING, 0, NULL, &to))
        desk_pass(&d, 1);
    struct addr target = to->addr;
    desk_pass(&d, 480);
    assert_int_equal(swim_find(d.swim, &target)->state, SWIM_ALIVE);
    /* A helper got no answer either, so this node is not cut off. */
    struct swim_message ask;
    assert_true(desk_sent(&d, SWIM_PING_REQ, 0, &ask, &to));
    desk_hear(&d, to->addr.ip[15],
              (struct swim_message){.kind = SWIM_NACK, .sequence = ask.sequence}, NULL, 0);
    desk_pass(&d, 20);
    assert_int_equal(swim_find(d.swim, &target)->state, SWIM_SUSPECT);
    assert_int_equal(d.out.news, SWIM_NEWS_SUSPECTS);   /* the list of members stays as it is */
    desk_close(&d);
}

/* A node that receives nothing accuses nobody for ten seconds. */
static void a_node_that_hears_nothing_accuses_nobody(void **state)
{
    struct desk d;
    (void)state;
    desk_with_members(&d, 6);
    desk_pass(&d, 9000);
    for (uint32_t k = 2; k <= 6; k++)
        assert_int_equal(desk_state_of(&d, k), SWIM_ALIVE);
    desk_pass(&d, 20000);
    uint32_t accused = 0;
    for (uint32_t k = 2; k <= 6; k++)
        accused += desk_state_of(&d, k) != SWIM_ALIVE;
    assert_true(accused > 0);           /* but later it does: all others may be gone */
    desk_close(&d);
}

/* The process stood still for three seconds. It reads the ack from the socket first, accuses
 * nobody, moves its deadlines, and counts itself as slow. */
static void a_late_node_accuses_nobody(void **state)
{
    struct desk d;
    struct swim_message ping;
    const struct swim_effect *to;
    struct swim_stats stats;
    (void)state;
    desk_with_members(&d, 6);
    while (!desk_sent(&d, SWIM_PING, 0, &ping, &to))
        desk_pass(&d, 1);
    struct addr target = to->addr;
    desk_forget(&d);
    d.now_ms += 3000;
    struct swim_message ack = {.kind = SWIM_ACK, .sequence = ping.sequence};
    desk_hear(&d, target.ip[15], ack, NULL, 0);
    swim_tick(d.swim, d.now_ms, &d.out);
    assert_int_equal(swim_find(d.swim, &target)->state, SWIM_ALIVE);
    swim_stats(d.swim, &stats);
    assert_int_equal(stats.late_wakeups, 1);
    assert_int_equal(stats.health, 1);
    assert_int_equal(stats.probes_failed, 0);

    /* Even without the ack, the target keeps the rest of its time. */
    desk_forget(&d);
    while (!desk_sent(&d, SWIM_PING, 0, &ping, &to))
        desk_pass(&d, 1);
    target = to->addr;
    d.now_ms += 3000;
    swim_tick(d.swim, d.now_ms, &d.out);
    assert_int_equal(swim_find(d.swim, &target)->state, SWIM_ALIVE);
    desk_close(&d);
}

/* The deadline of a suspicion moves as well. */
static void a_late_node_declares_nobody_dead(void **state)
{
    struct desk d;
    (void)state;
    desk_with_members(&d, 3);
    desk_gossip(&d, 3, desk_about(2, SWIM_SUSPECT, 1));
    desk_pass(&d, 100);
    d.now_ms += 60000;
    swim_tick(d.swim, d.now_ms, &d.out);
    assert_int_equal(desk_state_of(&d, 2), SWIM_SUSPECT);
    desk_pass(&d, 3000);
    assert_int_equal(desk_state_of(&d, 2), SWIM_DEAD);
    desk_close(&d);
}

/* A queue that fills after a quiet time is not late, and a probe asked of us is
 * made with the answer going to whoever asked. */
static void a_helper_pings_for_another_node(void **state)
{
    struct desk d;
    struct swim_message ping, m;
    const struct swim_effect *to;
    struct swim_stats stats;
    (void)state;
    desk_with_members(&d, 4);
    struct swim_message ask = {.kind = SWIM_PING_REQ, .sequence = 55, .target = desk_host(3),
                               .target_id = 103};
    desk_hear(&d, 2, ask, NULL, 0);
    assert_true(desk_sent(&d, SWIM_PING, 0, &ping, &to));
    assert_true(to->node_id == 103);
    assert_true(ping.sequence != 55);
    desk_forget(&d);
    desk_hear(&d, 3, (struct swim_message){.kind = SWIM_ACK, .sequence = ping.sequence}, NULL, 0);
    assert_true(desk_sent(&d, SWIM_REACHED, 0, &m, &to));
    assert_true(to->node_id == 102);
    assert_int_equal(m.sequence, 55);

    /* No ack: a nack says that we are here, and it is not. */
    ask.sequence = 56;
    desk_hear(&d, 2, ask, NULL, 0);
    desk_forget(&d);
    desk_pass(&d, 160);
    assert_true(desk_sent(&d, SWIM_NACK, 0, &m, &to));
    assert_int_equal(m.sequence, 56);
    assert_true(to->node_id == 102);
    swim_stats(d.swim, &stats);
    assert_int_equal(stats.late_wakeups, 0);
    desk_close(&d);
}

/* Somebody else's ack, or one for another probe, is none. */
static void only_the_target_can_ack_its_ping(void **state)
{
    struct desk d;
    struct swim_message ping;
    const struct swim_effect *to;
    (void)state;
    desk_with_members(&d, 3);
    while (!desk_sent(&d, SWIM_PING, 0, &ping, &to))
        desk_pass(&d, 1);
    uint8_t target = to->addr.ip[15], other = target == 2 ? 3 : 2;
    desk_hear(&d, other, (struct swim_message){.kind = SWIM_ACK, .sequence = ping.sequence},
              NULL, 0);
    desk_hear(&d, target, (struct swim_message){.kind = SWIM_ACK, .sequence = ping.sequence + 1},
              NULL, 0);
    desk_hear(&d, other, (struct swim_message){.kind = SWIM_REACHED, .sequence = ping.sequence},
              NULL, 0);
    desk_pass(&d, 500);
    assert_int_equal(desk_state_of(&d, target), SWIM_SUSPECT);
    desk_close(&d);
}

/* If a node hears of a suspicion, it probes that member next. In a small fleet all do, so
 * witnesses come at once. It does not do so for a disputed death. */
static void witnesses_probe_a_suspect_next(void **state)
{
    (void)state;
    for (uint32_t k = 3; k <= 8; k++) {
        struct desk d;
        const struct swim_effect *to;
        desk_with_members(&d, 8);
        desk_gossip(&d, 2, desk_about(k, SWIM_SUSPECT, 1));
        while (!desk_sent(&d, SWIM_PING, 0, NULL, &to))
            desk_pass(&d, 1);
        assert_int_equal(to->addr.ip[15], k);
        desk_close(&d);
    }
}

/* Nobody answers here, so this node seems cut off, and its own probes accuse and dial nobody. */
static void a_disputed_suspect_that_does_not_refute_is_dialed(void **state)
{
    (void)state;
    for (int disputed = 0; disputed < 2; disputed++) {
        struct desk d;
        struct member_update u = desk_about(3, SWIM_SUSPECT, 1);
        u.disputed = disputed;
        desk_with_members(&d, 9);
        desk_gossip(&d, 2, u);
        desk_pass(&d, 2900);
        assert_int_equal(desk_count_effects(&d, SWIM_PROVE), 0);
        desk_pass(&d, 5000);
        assert_int_equal(desk_count_effects(&d, SWIM_PROVE) > 0, disputed);
        desk_close(&d);
    }
}

static void only_a_joining_node_may_miss_a_goodbye(void **state)
{
    (void)state;
    struct desk d;
    struct addr member = desk_host(2);
    struct member_update draining = desk_about(2, SWIM_ALIVE, 2);
    draining.m.flags |= SWIM_DRAINING;

    desk_open(&d);
    desk_gossip(&d, 2, desk_about(2, SWIM_ALIVE, 1));
    assert_false(swim_may_miss_goodbye(d.swim, &member, false));        /* nobody could pass it on */
    desk_gossip(&d, 3, desk_about(3, SWIM_ALIVE, 1));
    assert_true(swim_may_miss_goodbye(d.swim, &member, false));
    assert_false(swim_may_miss_goodbye(d.swim, &member, true));
    desk_gossip(&d, 3, draining);
    assert_true(swim_may_miss_goodbye(d.swim, &member, true));
    desk_close(&d);

    desk_with_members(&d, 3);
    assert_false(swim_may_miss_goodbye(d.swim, &member, false));
    desk_close(&d);
}

/* Hints from TCP move a member to the front, and greet who sits in its place. */
static void a_hint_chooses_the_next_probe(void **state)
{
    (void)state;
    for (uint32_t k = 2; k <= 9; k++) {
        struct desk d;
        const struct swim_effect *to;
        struct addr a = desk_host(k);
        desk_with_members(&d, 9);
        swim_hint_silent(d.swim, &a);
        while (!desk_sent(&d, SWIM_PING, 0, NULL, &to))
            desk_pass(&d, 1);
        assert_true(addr_equal(&to->addr, &a));
        desk_forget(&d);
        swim_hint_replaced(d.swim, d.now_ms, &a, 100 + k);      /* the very one we know */
        desk_pass(&d, 1);
        assert_int_equal(desk_count_sent(&d, SWIM_JOIN), 0);
        swim_hint_replaced(d.swim, d.now_ms, &a, 4711);
        desk_pass(&d, 1);
        assert_true(desk_sent(&d, SWIM_JOIN, 0, NULL, &to));
        assert_true(addr_equal(&to->addr, &a));
        assert_true(to->node_id == 0);
        desk_close(&d);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_suspicion_is_refuted_at_once),
        cmocka_unit_test(a_node_that_was_declared_dead_drops_its_values),
        cmocka_unit_test(answers_to_accusations_are_limited),
        cmocka_unit_test(a_dead_member_that_speaks_hears_that_it_is_dead),
        cmocka_unit_test(an_old_report_of_a_death_is_only_a_suspicion),
        cmocka_unit_test(an_ended_process_is_dead_at_once),
        cmocka_unit_test(a_refused_connection_alone_is_no_death),
        cmocka_unit_test(each_member_is_watched_by_others),
        cmocka_unit_test(distinct_helpers_on_other_hosts_are_asked),
        cmocka_unit_test(a_far_host_gets_more_time),
        cmocka_unit_test(a_silent_member_becomes_suspect_when_the_period_ends),
        cmocka_unit_test(a_node_that_hears_nothing_accuses_nobody),
        cmocka_unit_test(a_late_node_accuses_nobody),
        cmocka_unit_test(a_late_node_declares_nobody_dead),
        cmocka_unit_test(a_helper_pings_for_another_node),
        cmocka_unit_test(only_the_target_can_ack_its_ping),
        cmocka_unit_test(witnesses_probe_a_suspect_next),
        cmocka_unit_test(a_disputed_suspect_that_does_not_refute_is_dialed),
        cmocka_unit_test(only_a_joining_node_may_miss_a_goodbye),
        cmocka_unit_test(a_hint_chooses_the_next_probe),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* Tests of nodes that start while nobody owns keys. Lookups wait for the end of discovery, and go on at that very
 * step. So a node must then know an owner, and all nodes the same one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "core/membership/swim_state.h"
#include "sim/sim.h"

#define NODES 4u

static uint32_t in_phase(const struct sim *sim, enum swim_phase phase)
{
    uint32_t count = 0;

    for (uint32_t k = 0; k < sim->count; k++)
        count += sim->nodes[k].swim && swim_phase(sim->nodes[k].swim) == phase;
    return count;
}

static void start(struct sim *sim, uint64_t seed, uint32_t count, uint64_t gap_ms)
{
    sim_init(sim, seed, 1);
    for (uint32_t k = 0; k < count; k++)
        sim_add(sim, 0, k);
    for (uint32_t k = 0; k < count; k++) {
        sim_run(sim, k ? gap_ms : 0);
        sim_start(sim, k, NULL, 0);
    }
}

static void one_node_owns_before_any_other_ends_discovery(void **state)
{
    (void)state;
    for (uint32_t count = 2; count <= NODES; count++) {
        for (uint64_t gap_ms = 0; gap_ms * (count - 1) < DISCOVERING_MS; gap_ms += 1 + gap_ms / 8) {
            struct sim sim;
            start(&sim, gap_ms + 1, count, gap_ms);
            while (in_phase(&sim, SWIM_PHASE_DISCOVERING)) {
                assert_true(sim_step(&sim));
                assert_true(in_phase(&sim, SWIM_PHASE_READY) || !in_phase(&sim, SWIM_PHASE_JOINING));
                if (gap_ms * (count - 1) < DISCOVERING_MS / 4)
                    assert_in_range(in_phase(&sim, SWIM_PHASE_READY), 0, 1);
            }
            assert_true(sim_run_until_agreed(&sim, 3000, NULL));
            sim_deinit(&sim);
        }
    }
}

/* The first worker of a host has the first port, and so waits only briefly for an answer (loop_start.c). */
static void a_short_wait_for_the_first_answer_leaves_one_founder(void **state)
{
    (void)state;
    for (uint64_t gap_ms = 0; gap_ms < DISCOVERING_MS; gap_ms += 1 + gap_ms / 8) {
        struct sim sim;
        start(&sim, gap_ms + 1, 1, 0);
        sim.nodes[0].swim->p.unanswered_ms = DISCOVERING_MS / 4;
        sim_run(&sim, gap_ms);
        if (gap_ms >= DISCOVERING_MS / 3)
            assert_int_equal(in_phase(&sim, SWIM_PHASE_READY), 1);
        for (uint32_t k = 1; k < NODES; k++) {
            sim_add(&sim, 0, k);
            sim_start(&sim, k, NULL, 0);
        }
        while (in_phase(&sim, SWIM_PHASE_DISCOVERING)) {
            assert_true(sim_step(&sim));
            assert_in_range(in_phase(&sim, SWIM_PHASE_READY), 0, 1);
        }
        assert_true(sim_run_until_agreed(&sim, 3000, NULL));
        sim_deinit(&sim);
    }
}

static void a_stalled_founder_is_not_waited_for(void **state)
{
    struct sim sim;

    (void)state;
    start(&sim, 1, 2, 10);
    sim_run(&sim, 100);
    sim_stall(&sim, 0, 60000);
    sim_run(&sim, DISCOVERING_MS);
    assert_int_equal(swim_phase(sim.nodes[1].swim), SWIM_PHASE_READY);
    sim_deinit(&sim);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_node_owns_before_any_other_ends_discovery),
        cmocka_unit_test(a_short_wait_for_the_first_answer_leaves_one_founder),
        cmocka_unit_test(a_stalled_founder_is_not_waited_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

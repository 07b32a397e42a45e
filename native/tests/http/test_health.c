/* Tests the health verdict on a kind of request, which is made from the facts of two workers. */
#include "heads.h"

#include <math.h>

#include "core/http/health.h"

#define NO_RUNS {.failed_ago_s = INFINITY, .succeeded_ago_s = INFINITY}
#define IDLE .heard_ago_s = INFINITY, .refused_ago_s = INFINITY

/* Each letter of `fetches` is a quick, slow or rejected fetch. The latest comes first, and they ended 3 s apart. */
static struct health_verdict judge(const char *fetches, struct health_view view)
{
    struct health_sample samples[64];
    struct health_runs runs[] = {NO_RUNS, NO_RUNS};
    size_t count = strlen(fetches);

    view.has_had_good = strpbrk(fetches, "qs");
    view.slowest_s = strchr(fetches, 's') ? 45 : 0.1;
    for (size_t i = 0; i < count; i++) {
        double wait_s = fetches[i] == 's' ? 45 : 0.1;
        samples[i] = (struct health_sample){50 + 3 * (double)i - wait_s, wait_s, fetches[i] == 'r' ? HTTP_FATE_REJECTED : HTTP_FATE_GOOD, i % 2};
    }
    struct health_view views[] = {{IDLE}, view};
    return health_judge_kind(&(struct health_facts){2, count, runs, views, samples, .is_model = true, .hang_s = 4}, &arena);
}

static struct health_view waiting(double count, double seconds)
{
    return (struct health_view){IDLE, .waiting = count, .oldest_s = seconds, .silent_s = seconds};
}

static void failures_count_in_a_row_only_since_the_last_success_of_any_worker(void **state)
{
    struct health_runs runs[] = {{2, 2, 2, 1, INFINITY}, {2, 1, 1, 4, 9}};

    (void)state;
    assert_true(health_judge_runs(runs, 2).share == 1 && health_judge_runs(runs, 2).ago_s == 1);
    runs[1] = (struct health_runs){2, 1, 0, 4, 2};
    assert_true(health_judge_runs(runs, 2).share == 0);
    runs[1] = (struct health_runs){38, 8, 0, 4, 0};
    assert_true(health_judge_runs(runs, 2).share == 0.25);
    assert_true(health_judge_runs(runs, 0).share == 0);
}

static void stray_rejections_make_more_necessary_but_an_earlier_outage_does_not(void **state)
{
    struct health_view idle = {IDLE};

    (void)state;
    assert_true(judge("rrq", idle).failing.share == 0);
    assert_true(judge("rrrqqrrrrrqq", idle).cause == HEALTH_REJECTION);
    assert_true(judge("rrrqqrqqqrqq", idle).failing.share == 0);
    assert_true(judge("rrrrrrrrqqrqqqrqq", idle).failing.share == 1);
}

static void stray_slow_answers_make_more_waiters_necessary_but_an_earlier_hang_does_not(void **state)
{
    static const char *const after_hang = "qqqqqqqqqqqqqqqqqqqqqqssssss", *const uneven = "qqqqqqqqqqqqqqqqqqqqqqsqqsqs";

    (void)state;
    assert_true(judge(after_hang, waiting(2, 5)).hang.is_serious);
    assert_true(judge(after_hang, waiting(1, 5)).hang.seconds == 0);
    assert_true(judge(uneven, waiting(3, 8)).hang.seconds == 0);
    assert_true(judge(uneven, waiting(6, 15)).hang.is_serious);
    assert_true(judge("sssss", waiting(30, 100)).hang.seconds == 0);
}

static void a_model_that_has_never_answered_may_be_slow(void **state)
{
    (void)state;
    assert_true(judge("", waiting(2, 60)).hang.seconds == 0);
    assert_true(judge("", waiting(3, 60)).hang.seconds == 60 && !judge("", waiting(3, 60)).hang.is_serious);
    assert_true(judge("", waiting(3, 90)).hang.is_serious);
}

static void refusals_name_the_worker_that_knows_their_reason(void **state)
{
    struct health_verdict verdict = judge("q", (struct health_view){.heard_ago_s = 50, .refused_in_a_row = 3, .refused_ago_s = 1});

    (void)state;
    assert_true(verdict.cause == HEALTH_REFUSAL && verdict.witness == 1 && verdict.failing.ago_s == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(failures_count_in_a_row_only_since_the_last_success_of_any_worker),
        cmocka_unit_test(stray_rejections_make_more_necessary_but_an_earlier_outage_does_not),
        cmocka_unit_test(stray_slow_answers_make_more_waiters_necessary_but_an_earlier_hang_does_not),
        cmocka_unit_test(a_model_that_has_never_answered_may_be_slow),
        cmocka_unit_test(refusals_name_the_worker_that_knows_their_reason),
    };

    return cmocka_run_group_tests(tests, NULL, free_arena);
}

/* How long a waiting thread polls before it sleeps, and what it learns from that. In these tests it
 * finds something at once or never, so none depends on time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <stdbool.h>
#include <unistd.h>

#include "shell/connection/busy_poll.h"

struct pipe {
    int read, write;
    struct busy_poll busy_poll;
};

static int set_up(void **state)
{
    static struct pipe p;
    int fds[2];

    if (pipe(fds) < 0)
        return -1;
    p = (struct pipe){fds[0], fds[1], {.max_ns = 20000}};
    *state = &p;
    return 0;
}

static int tear_down(void **state)
{
    struct pipe *p = *state;

    close(p->read);
    close(p->write);
    return 0;
}

/* Wait once, with or without something to find. */
static enum busy_poll_result wait_once(struct pipe *p, bool there)
{
    struct pollfd fd = {.fd = p->read, .events = POLLIN};
    enum busy_poll_result result;
    char byte = 0;

    if (there)
        assert_int_equal(write(p->write, &byte, 1), 1);
    int found = busy_poll_run(&p->busy_poll, 1, &fd, 1, &result);
    assert_int_equal(found, result == BUSY_POLL_FOUND);
    assert_int_equal(fd.revents, found ? POLLIN : 0);
    if (there)
        assert_int_equal(read(p->read, &byte, 1), 1);
    return result;
}

static void rest(struct pipe *p)
{
    for (int i = 0; i < 64; i++)
        assert_int_equal(wait_once(p, i % 2), BUSY_POLL_SKIPPED);
}

static void what_is_there_is_found_at_once(void **state)
{
    for (int i = 0; i < 300; i++)
        assert_int_equal(wait_once(*state, true), BUSY_POLL_FOUND);
}

static void a_thread_that_finds_nothing_stops_polling_for_a_while(void **state)
{
    for (int i = 0; i < 3; i++) {
        assert_int_equal(wait_once(*state, false), BUSY_POLL_EMPTY);
        rest(*state);
    }
}

static void polling_goes_on_if_one_wait_in_five_finds_nothing(void **state)
{
    for (int i = 0; i < 100; i++)
        assert_int_equal(wait_once(*state, i % 5 != 4), i % 5 == 4 ? BUSY_POLL_EMPTY : BUSY_POLL_FOUND);
}

static void earlier_finds_make_up_for_two_waits_that_find_nothing(void **state)
{
    for (int i = 0; i < 300; i++)
        assert_int_equal(wait_once(*state, true), BUSY_POLL_FOUND);
    for (int i = 0; i < 3; i++)
        assert_int_equal(wait_once(*state, false), BUSY_POLL_EMPTY);
    rest(*state);
    assert_int_equal(wait_once(*state, true), BUSY_POLL_FOUND);
}

static void without_a_time_to_poll_a_thread_never_polls(void **state)
{
    struct pipe *p = *state;

    p->busy_poll.max_ns = 0;
    for (int i = 0; i < 100; i++)
        assert_int_equal(wait_once(p, i % 2), BUSY_POLL_SKIPPED);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(what_is_there_is_found_at_once),
        TEST(a_thread_that_finds_nothing_stops_polling_for_a_while),
        TEST(polling_goes_on_if_one_wait_in_five_finds_nothing),
        TEST(earlier_finds_make_up_for_two_waits_that_find_nothing),
        TEST(without_a_time_to_poll_a_thread_never_polls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

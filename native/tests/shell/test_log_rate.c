/* Tests of log lines above the rate limit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "shell/runtime/notices.h"

static void dropped_lines_are_counted_at_their_own_level(void **state)
{
    struct notices n;
    struct peerage_notice said;

    (void)state;
    notice_init(&n);
    n.line_ms = UINT64_MAX / 2;     /* far above the rate */
    notice_log(&n, LOG_INFO, "joined");
    notice_log(&n, LOG_INFO, "joined");
    notice_log(&n, LOG_ERROR, "full");
    n.line_ms = 0;
    notice_log(&n, LOG_WARNING, "silent");

    assert_int_equal(notice_take(&n, 0, &said), 1);
    assert_string_equal(said.line, "2 log lines left out");
    assert_int_equal(said.level, LOG_INFO);
    assert_int_equal(notice_take(&n, 0, &said), 1);
    assert_string_equal(said.line, "1 log lines left out");
    assert_int_equal(said.level, LOG_ERROR);
    assert_int_equal(notice_take(&n, 0, &said), 1);
    assert_string_equal(said.line, "silent");
    notice_deinit(&n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dropped_lines_are_counted_at_their_own_level),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

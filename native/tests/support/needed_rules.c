/* The search for a seed that fails without a rule (see needed_rules.h). */
#include "tests/support/needed_rules.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "tests/support/seeds.h"

#define TRIES_MAX 200u

void assert_rule_is_needed(uint64_t first_seed, struct write_options options)
{
    uint32_t rule = options.broken_rules | options.broken_journal_rules | options.broken_torn_rules |
                    options.broken_window_rules | options.broken_post_rules | options.broken_ledger_rules;
    uint64_t seed = first_seed;

    if (!BREAKS_RULES)
        skip();
    options.out = tmpfile();
    assert_non_null(options.out);
    while (write_chaos(seed, 1, &options)) {
        if (++seed == first_seed + TRIES_MAX)
            fail_msg("none of %u seeds from %" PRIu64 " needs rule %u", TRIES_MAX, first_seed, rule);
    }
    if (seed != first_seed)
        print_message("the search for rule %u can begin at seed %" PRIu64 "\n", rule, seed);
    options.broken_rules = options.broken_journal_rules = options.broken_torn_rules = 0;
    options.broken_window_rules = options.broken_post_rules = options.broken_ledger_rules = 0;
    assert_true(write_chaos(seed, 1, &options));
    fclose(options.out);
}

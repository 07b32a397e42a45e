/* A simulation takes several times as long with sanitizers. So that build runs a quarter of the seeds, and leaves it to
 * the plain build to prove that the checkers notice a broken rule. PEERAGE_TEST_BRIEF does the same to the plain build. */
#ifndef PEERAGE_TESTS_SUPPORT_SEEDS_H
#define PEERAGE_TESTS_SUPPORT_SEEDS_H

#include <stdlib.h>

#ifdef __SANITIZE_ADDRESS__
#define IS_SANITIZED 1
#else
#define IS_SANITIZED 0
#endif

#define IS_BRIEF (IS_SANITIZED || getenv("PEERAGE_TEST_BRIEF"))
#define BREAKS_RULES (!IS_BRIEF)
#define SEEDS_OF(all) (IS_BRIEF ? (all) / 4 : (all))

#endif

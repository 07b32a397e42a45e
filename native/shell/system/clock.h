/* The clocks.
 *
 * Times are milliseconds of CLOCK_BOOTTIME. It goes on while the machine sleeps, so entries expire
 * meanwhile. A local hit reads a cheaper clock: MONOTONIC_COARSE, which is a few ms late, plus its
 * difference to BOOTTIME. The difference changes only while the machine sleeps. Each reading of the
 * exact clock renews it.
 */
#ifndef PEERAGE_SHELL_SYSTEM_CLOCK_H
#define PEERAGE_SHELL_SYSTEM_CLOCK_H

#include <stdint.h>

uint64_t clock_now_ms(void);
uint64_t clock_wall_ms(void);
uint64_t clock_real_ms(void);           /* clock_now_ms without clock_advance */
/* For durations of less than a millisecond. Its zero means nothing. */
uint64_t clock_now_ns(void);
/* For hits. */
uint64_t clock_coarse_ms(void);
/* For tests: all clocks but clock_now_ns and clock_real_ms go forward by `ms`. */
void clock_advance(uint64_t ms);
uint64_t clock_advanced_ms(void);       /* all such steps together */

/* Return a number that is equal in processes of this host whose clock_real_ms is the same clock. 0: it is unknown. */
uint64_t clock_namespace(void);

#endif

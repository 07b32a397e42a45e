/* Visitors call, refresh and invalidate one key of a cached function, whose runs hang, fail and end late. Meanwhile
 * workers crash, leave and join. A seed draws all of that, and the function's options.
 *
 * This only records what happens. The judges are in scripts/shielding, where they serve real workers too.
 */
#ifndef PEERAGE_SIM_FUNCTION_CHAOS_H
#define PEERAGE_SIM_FUNCTION_CHAOS_H

#include <stdint.h>
#include <stdio.h>

/* Run a seed, and print its history as one line of JSON (scripts/shielding/simulated.py reads it). `trace` gets the
 * key's messages, unless it is NULL. */
void function_chaos(uint64_t seed, FILE *out, FILE *trace);

#endif

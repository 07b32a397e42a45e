/* Matches the patterns in the options. Both functions match the whole text, and respect case. */
#ifndef PEERAGE_HTTP_PATTERNS_H
#define PEERAGE_HTTP_PATTERNS_H

#include "core/base/base.h"

/* Match a pattern of `ttl` or `throttle`, whose only wildcard is `*`.
 *
 * The text may be another pattern. Only a wildcard then matches that one's `*`, so a match means that this pattern
 * covers all that the other does. */
bool http_path_fits(struct span pattern, struct span text);

/* Match a pattern of `ignore_headers` or `ignore_cookies`, which may also have the shell's `?`, `[a-z]` and `[!a-z]`. */
bool http_name_fits(struct span pattern, struct span name);

#endif

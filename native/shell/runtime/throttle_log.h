/* The log lines of throttles. */
#ifndef PEERAGE_SHELL_RUNTIME_THROTTLE_LOG_H
#define PEERAGE_SHELL_RUNTIME_THROTTLE_LOG_H

#include "core/cache/effects.h"
#include "shell/runtime/notices.h"

/* Log an EFFECT_THROTTLE_NEWS. */
void throttle_log(struct notices *, const struct effect *);

#endif

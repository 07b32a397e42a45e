/* A node's messages to its application: log lines, changed members, a wish for more loader threads.
 * They wait in a bounded queue for the callback thread, so native threads never call the
 * application.
 *
 * The rate of log lines is bounded, so that hostile packets can't fill the log. A line says how
 * many were left out.
 */
#ifndef PEERAGE_SHELL_RUNTIME_NOTICES_H
#define PEERAGE_SHELL_RUNTIME_NOTICES_H

#include <pthread.h>

#include "core/base/base.h"
#include "peerage.h"

enum { LOG_DEBUG = 10, LOG_INFO = 20, LOG_WARNING = 30, LOG_ERROR = 40 };

struct notices {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    struct list lines;              /* struct line, in order */
    unsigned count;
    unsigned pool_wanted;           /* threads to start */
    bool closed;
    bool is_woken;                  /* notice_take is to return, also without a notice */
    uint64_t line_ms;               /* when the last line would be due at an even rate */
    uint64_t left_out[LOG_ERROR / 10 + 1];      /* by level / 10 */
};

void notice_init(struct notices *);
void notice_deinit(struct notices *);

/* One line for the log, at a bounded rate. */
void notice_log(struct notices *, int level, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for an event that others may cause again and again: at most one line in 10 s for each
 * limit. The line says how many there were. A limit begins as zeros and belongs to one thread. */
struct log_limit {
    uint64_t logged_ms, left_out;
};
void notice_limited(struct notices *, struct log_limit *, int level, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The newest replaces one of its kind that still waits. */
void notice_latest(struct notices *, int kind, const char *line);
void notice_pool(struct notices *);
/* End the present or next wait of notice_take. */
void notice_wake(struct notices *);
void notice_asked(struct notices *, struct span what, const struct peerage_asker *);
void notice_given_up(struct notices *, struct span loader);
/* Nothing is added any more; what waits is still given. */
void notice_close(struct notices *);

/* See peerage_next_notice. */
int notice_take(struct notices *, uint32_t timeout_ms, struct peerage_notice *out);

#endif

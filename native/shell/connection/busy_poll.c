/* Polling before sleeping (see busy_poll.h). */
#include "shell/connection/busy_poll.h"

#include "shell/system/clock.h"

#define SCORE_MAX 8
#define SCORE_EMPTY 4           /* so one poll in five may find nothing */
#define REST_WAITS 64           /* so polls of 100 us that find nothing cost under 2 us a wait */

uint64_t busy_poll_begin(struct busy_poll *s)
{
    if (!s->rest)
        return s->max_ns ? clock_now_ns() + s->max_ns : 0;
    s->rest--;
    return 0;
}

enum busy_poll_result busy_poll_end(struct busy_poll *s, bool found)
{
    if (found) {
        if (s->score < SCORE_MAX)
            s->score++;
        return BUSY_POLL_FOUND;
    }
    if (s->score >= SCORE_EMPTY) {
        s->score -= SCORE_EMPTY;
    } else {
        s->score = 0;
        s->rest = REST_WAITS;
    }
    return BUSY_POLL_EMPTY;
}

int busy_poll_run(struct busy_poll *s, unsigned hops, struct pollfd *fds, nfds_t count,
                  enum busy_poll_result *result)
{
    uint64_t until_ns = busy_poll_begin(s);
    int rc = 0;

    *result = BUSY_POLL_SKIPPED;
    if (until_ns) {
        until_ns += (uint64_t)(hops - 1) * s->max_ns;
        do
            rc = poll(fds, count, 0);
        while (!rc && clock_now_ns() < until_ns);
        *result = busy_poll_end(s, rc > 0);
    }
    return *result == BUSY_POLL_FOUND ? rc : 0;     /* a signal may have ended the last poll */
}

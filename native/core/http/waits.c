/* See waits.h. */
#include "core/http/waits.h"

#include <math.h>

#define FLEET_SHARE 0.25
#define WAIT_S_MAX 86400.0

static double or_unlimited(double timeout_s) { return timeout_s != 0 ? timeout_s : INFINITY; }

void http_count_wait(struct http_patience *p, double took_s)
{
    if (!http_is_brief(took_s) && p->read_s != 0)
        p->waited_s += took_s;
}

double http_capped_s(const struct http_patience *p, double timeout_s)
{
    return p->cap_s != 0 ? fmin(or_unlimited(timeout_s), p->cap_s) : timeout_s;
}

double http_fleet_s(const struct http_patience *p)
{
    return p->read_s != 0 ? fmax(p->read_s * FLEET_SHARE - p->waited_s, HTTP_LOOKUP_S_MIN) : 0;
}

double http_queue_s(const struct http_patience *p, double left_s, double share)
{
    return fmax(fmin(left_s, or_unlimited(p->read_s) * share - p->waited_s), 0);
}

double http_silence_s(const struct http_patience *p) { return p->read_s != 0 ? p->read_s + HTTP_PROGRESS_EVERY_S : p->unlimited_s; }

double http_waiting_s(const struct http_patience *p)
{
    double left_s = http_silence_s(p) - p->waited_s;

    /* Only another caller's fetch may time a request out before it is sent. */
    return p->has_awaited_fetch ? left_s : fmax(left_s, HTTP_LOOKUP_S_MIN);
}

bool http_has_unnoted_wait(const struct http_patience *p, double total_s)
{
    return p->read_s != 0 && total_s - p->waited_s > HTTP_PROGRESS_EVERY_S;
}

double http_fetch_s(const struct http_patience *p, const struct http_lateness *l) { return fmax(p->all_s + l->queues_s, p->unlimited_s); }

double http_hang_s(const struct http_patience *p, const struct http_lateness *l)
{
    return fmin(fmax(l->load_timeout_s, 2 * l->slowest_s), http_fetch_s(p, l));
}

double http_late_s(const struct http_patience *p, const struct http_lateness *l)
{
    bool ends_soon = or_unlimited(http_capped_s(p, p->read_s)) <= p->unlimited_s;

    return ends_soon || l->is_scarce ? http_fetch_s(p, l) : http_hang_s(p, l);
}

uint32_t http_wait_ms(double wait_s) { return wait_s == 0 ? 0 : (uint32_t)fmax(ceil(fmin(wait_s, WAIT_S_MAX) * 1000), 1); }

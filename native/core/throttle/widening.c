/* Lets the log and the statistics count a widened pause as one (see widening.h). */
#include "core/throttle/widening.h"

#define USER_MARK "#credentials-"
#define ROUTE_MARK "#route-"
#define CORE_BUCKET "#bucket-core"
#define NAME_DIGEST_BYTES 12u
#define GATES_MAX 1024u         /* each change scans all gates, so above this number each pause counts separately */

enum scope { SCOPE_OTHER, SCOPE_ROUTE, SCOPE_WIDE };

/* Remove `mark` and the `further_bytes` after it from the end of a name. Returns whether the name had them. */
static bool cut_end(struct span *name, const char *mark, size_t further_bytes)
{
    size_t bytes = strlen(mark) + further_bytes;

    if (name->bytes < bytes || memcmp(name->at + name->bytes - bytes, mark, strlen(mark)) != 0)
        return false;
    name->bytes -= bytes;
    return true;
}

static enum scope scope_of(const struct throttle_gate *g, struct span *credentials)
{
    struct span name = gate_name(g);
    bool is_route = cut_end(&name, ROUTE_MARK, NAME_DIGEST_BYTES);

    if (!is_route)
        cut_end(&name, CORE_BUCKET, 0);
    *credentials = name;
    if (!cut_end(&name, USER_MARK, NAME_DIGEST_BYTES))
        return SCOPE_OTHER;
    return is_route ? SCOPE_ROUTE : SCOPE_WIDE;
}

/* Return a gate's scope if the gate is paused and belongs to these credentials, and SCOPE_OTHER otherwise. */
static enum scope paused_scope_of(const struct throttle_gate *g, struct span credentials)
{
    struct span own;
    enum scope scope = g->is_paused ? scope_of(g, &own) : SCOPE_OTHER;

    return scope && span_equal(own, credentials) ? scope : SCOPE_OTHER;
}

static void set_covered(struct throttles *t, struct throttle_gate *g, bool is_covered)
{
    t->stats.covered = t->stats.covered - g->is_covered + is_covered;
    g->is_covered = is_covered;
}

enum widening_news widening_note(struct throttles *t, struct throttle_gate *changed)
{
    struct span credentials;
    enum scope scope = scope_of(changed, &credentials);
    unsigned paused[SCOPE_WIDE + 1] = {0};

    set_covered(t, changed, false);
    if (!scope || t->gates.count - t->retired_count > GATES_MAX)
        return WIDENING_ALONE;
    LIST_FOREACH(&t->gates.all, l)
        paused[paused_scope_of(MAP_ELEMENT(l, struct throttle_gate, of_name), credentials)]++;
    LIST_FOREACH(&t->gates.all, l) {
        struct throttle_gate *g = MAP_ELEMENT(l, struct throttle_gate, of_name);
        if (paused_scope_of(g, credentials) == SCOPE_ROUTE)
            set_covered(t, g, paused[SCOPE_WIDE] > 0);
    }
    if (paused[SCOPE_ROUTE] + paused[SCOPE_WIDE] == changed->is_paused)
        return WIDENING_ALONE;
    return scope == SCOPE_WIDE && changed->is_paused ? WIDENING_WIDENED : WIDENING_NO_NEWS;
}

/* The trace of one key: the frames that may concern it, and its changes in each store. */
#include "fleet_state.h"

#include <inttypes.h>

void fleet_trace(struct fleet *f, const char *key, FILE *out)
{
    f->traced_key = key;
    f->trace = out;
}

static const char *kind_name(uint8_t kind)
{
    static const char *const names[UINT8_MAX + 1] = {
#define X(name, number) [number] = #name,
        MESSAGE_KINDS(X)
#undef X
    };
    return names[kind] ? names[kind] : "?";
}

void fleet_trace_event(struct fleet *f, const struct event *e)
{
    const struct message *m = &e->frame.message;
    bool is_request = e->kind == EVENT_REQUEST;

    if (!f->trace || (!is_request && e->kind != EVENT_REPLY))
        return;
    struct sim_connection *c = fleet_conn(f, e->conn);
    if (is_request && !c->requested)    /* a tag has no `=`, and repair names no key */
        c->traced = m->kind != MESSAGE_COUNTER &&
                    (!m->key.bytes || !memchr(m->key.at, '=', m->key.bytes) ||
                     span_equal(m->key, span_text(f->traced_key)));
    c->requested = true;
    if (c->traced)
        fprintf(f->trace, "[%" PRIu64 "] n%u > n%u %s #%" PRIu64 " flags %u, version %" PRIx64
                ", %zu bytes%s\n", f->now_ms, is_request ? c->from : c->to, e->node,
                kind_name(m->kind), e->conn, m->flags, m->delete_id,
                blob_span(e->frame.value).bytes, c->closed ? ", given up" : "");
}

void fleet_trace_store(struct fleet *f, unsigned i)
{
    struct station *at = &f->stations[i];
    char state[sizeof at->traced_state] = "";
    struct store_hit hit;

    if (!f->trace)
        return;
    if (fleet_find(f, i, f->traced_key, &hit))
        snprintf(state, sizeof state, "%" PRId64 "%s%s", fleet_number(hit.bytes),
                 hit.is_set ? "" : " (loaded)", hit.is_copy ? " as a copy" : "");
    if (strcmp(state, at->traced_state) != 0)
        fprintf(f->trace, "[%" PRIu64 "] n%u HOLDS %s\n", f->now_ms, i, state[0] ? state : "nothing");
    memcpy(at->traced_state, state, sizeof state);
}

/* Gateways: a write sends one notice to each other host. The rule numbers refer to gateways.h. */
#include "core/replication/gateways.h"

#include "core/cache/windows.h"
#include "core/store/mirror.h"

#define request_at(l) CONTAINER_OF(l, struct request_sent, of_owner)

bool gateways_keep_rule(const struct replication *r, enum posts_rule rule)
{
    const struct posts *posts = windows_posts(r->config.cache);

    return !posts || posts_apply_rule(posts, rule);
}

/* Choosing gateways. */

/* Return the gateway of a member's host, or NULL if no gateway can act for that member (rule 1). The list is ordered by
 * address, so the members of a host are adjacent. */
static const struct partner *find_gateway(const struct replication *r, uint64_t hash, const struct listed_member *m)
{
    const struct member_list *list = r->view->list;
    const struct listed_member *at = m, *best = NULL;
    unsigned candidates = 0;

    if (!r->view->settled || !m->candidate || !member_list_is_elsewhere(list, m))
        return NULL;
    while (at > list->members && addr_same_host(&at[-1].addr, &m->addr))
        at--;
    for (; at < list->members + list->count && addr_same_host(&at->addr, &m->addr); at++) {
        candidates += at->candidate;
        if (at->candidate && (!best || rendezvous_score(hash, at->hash) > rendezvous_score(hash, best->hash)))
            best = at;
    }
    const struct posts *posts = windows_posts(r->config.cache);
    if (!best || candidates < 2 || (posts && posts_has_neighbour(posts, best->node_id)))
        return NULL;
    return partners_find(r, best->node_id);
}

bool gateways_exist(const struct replication *r)
{
    FOREACH_PARTNER(r, p) {
        if (find_gateway(r, 0, p->member))
            return true;
    }
    return false;
}

/* An unreachable member counts as having missed the write, as it does on the writer's own host. */
static enum gateway_role role_of(const struct replication *r, uint64_t hash, const struct listed_member *m)
{
    const struct partner *gateway = m->standing.unreachable ? NULL : find_gateway(r, hash, m);

    if (!gateway || gateway->member->standing.unreachable)
        return GATEWAY_NONE;
    if (gateway->member == m)
        return gateway->acts_for_host ? GATEWAY_RELIED_ON : GATEWAY_ASKED;
    return gateway->acts_for_host ? GATEWAY_BEHIND : GATEWAY_NONE;
}

enum gateway_role gateways_role_in_call(const struct replication *r, const struct listed_member *m)
{
    return role_of(r, r->caller_id, m);
}

enum gateway_role gateways_role_in_run(const struct replication *r, const struct run *w, const struct listed_member *m)
{
    return w->shortcut ? gateways_role_in_call(r, m) : role_of(r, w->items[0].it.item.channel_hash, m);
}

unsigned gateways_to_tell_all(const struct replication *r)
{
    unsigned count = 0;

    if (*r->config.has_tier || !posting_has_told_host(r))
        return 0;
    FOREACH_PARTNER(r, p) {
        if (!partner_holds(p) || member_list_is_near_candidate(r->view->list, p->member))
            continue;
        enum gateway_role role = gateways_role_in_call(r, p->member);
        if (role != GATEWAY_RELIED_ON && role != GATEWAY_BEHIND)
            return 0;
        count += role == GATEWAY_RELIED_ON;
    }
    return count;
}

/* Requests and their answers. */

static bool is_to_gateway(const struct request_sent *q) { return q->role == GATEWAY_ASKED || q->role == GATEWAY_RELIED_ON; }

void gateways_prepare_request(struct replication *r, const struct request_sent *q, struct message *m)
{
    if (!is_to_gateway(q))
        return;
    m->flags |= MESSAGE_FOR_HOST;
    m->digest = r->members_digest;
    if (q->role == GATEWAY_RELIED_ON)
        tick_by(r, q->sent_ms + prompt_answer_ms(r));
}

bool gateways_has_acted(const struct request_sent *q, const struct message *m)
{
    return is_to_gateway(q) && m && m->flags & MESSAGE_FOR_HOST;
}

bool gateways_has_failed(const struct request_sent *q, const struct message *m)
{
    return q->role == GATEWAY_RELIED_ON && !gateways_has_acted(q, m);
}

void gateways_note_answer(struct replication *r, const struct request_sent *q, const struct message *m)
{
    struct partner *gateway = is_to_gateway(q) ? partners_find(r, q->node_id) : NULL;

    if (gateway)
        gateway->acts_for_host = gateways_has_acted(q, m);
}

/* Report nothing if the placement has changed meanwhile, because another round then makes its own report. */
void gateways_report(const struct replication *r, const struct addr *host, struct report *out)
{
    FOREACH_PARTNER(r, p) {
        if (r->view->settled && p->member->candidate && addr_same_host(&p->member->addr, host))
            report_note(out, &p->member->addr, true);
    }
}

bool gateways_are_slow(struct replication *r, const struct run *w)
{
    bool are_slow = false;

    LIST_FOREACH((struct list *)&w->requests, l) {
        const struct request_sent *q = request_at(l);
        uint64_t due_ms = q->sent_ms + prompt_answer_ms(r);
        if (q->role != GATEWAY_RELIED_ON)
            continue;
        if (r->now_ms < due_ms) {
            tick_by(r, due_ms);
        } else {
            gateways_note_answer(r, q, NULL);
            are_slow = true;
        }
    }
    return are_slow;
}

void gateways_give_up(struct run *w)
{
    LIST_FOREACH(&w->requests, l) {
        if (request_at(l)->role == GATEWAY_RELIED_ON)
            request_at(l)->role = GATEWAY_ASKED;
    }
}

/* At the gateway. */

static bool is_asked(const struct replication *r, const struct message *m)
{
    return m->flags & MESSAGE_FOR_HOST && (m->digest == r->members_digest || !gateways_keep_rule(r, GATEWAYS_RULE_MEMBERS));
}

static void record_deletes(struct replication *r, struct span records)
{
    struct reader in = reader_of(records);
    struct replica e;

    while (r->wal.mode && replica_decode(&in, r->now_ms, 0, &e))
        wal_record_state(r, &e);
}

/* The check before the post only avoids a useless post. Correctness rests on the check after it (cache/posts.h). */
uint8_t gateways_post(struct replication *r, const struct message *m, struct span records)
{
    enum post_kind kind = m->flags & MESSAGE_FOR_REPLICAS ? POST_DELETES : POST_NOTICES;

    if (!is_asked(r, m) || !posting_has_room(r, 0) || !posting_has_told_host(r) || !posting_post_records(r, kind, records))
        return 0;
    struct posts *posts = windows_posts(r->config.cache);
    if (kind == POST_DELETES) {
        record_deletes(r, records);
        posts->deletes_passed_on++;
    } else {
        posts->notices_passed_on++;
    }
    return posting_has_told_host(r) ? MESSAGE_FOR_HOST : 0;
}

uint8_t gateways_collect(struct replication *r, const struct message *m)
{
    return is_asked(r, m) && posting_hear_host(r) ? MESSAGE_FOR_HOST : 0;
}

/* At a replica. */

/* A dead caller leaves the member list within SUSPICION_MS, and its removal moves keys. */
bool gateways_may_have_missed(const struct replication *r, const struct partner *p, const struct replica *e)
{
    const struct view *v = r->view;
    bool is_recent_delete = !e->has_value && v->moves && e->item.stored_ms + SUSPICION_MS > v->moved_ms;

    return is_recent_delete && mirror_is_claimable(e->item.key) && member_list_is_elsewhere(v->list, p->member) &&
           gateways_keep_rule(r, GATEWAYS_RULE_HANDOFF);
}

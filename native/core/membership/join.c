/* Joins, from both sides.
 *
 *     joiner                       the node that it asks
 *       | --- JOIN, open, padded --> |       the joiner's record, how many members it knows
 *       | <-- CHALLENGE, token ----- |       to the advertised address
 *       | --- PROOF, token --------> |       reached both ways over UDP
 *       | <== TCP: who are you? ==== |       and over TCP
 *       | <-- WELCOME, table ------- |       admitted, and gossiped to all
 *
 * A node behind a one-way firewall would be suspected for ever, so only a joiner that is reached
 * both ways gets in. All other nodes believe the gossip. If the joiner is a live member already, it
 * is welcomed at once. If it is dead by the table, it hears so, and refutes it.
 */
#include "core/base/memory.h"
#include "core/membership/swim_state.h"

#define ROUND_MS 300u               /* between two rounds of joins while discovering */
#define ANSWERED_FACTOR 5u          /* after an answer, wait longer for the table */
#define UNLISTED_POLL_MS 20u        /* between two checks whether all members know this node */

void swim_join_send(struct swim *s, const struct addr *to)
{
    if (addr_equal(to, &s->config.self) || !swim_allows(s, to))
        return;
    struct swim_message m = {.kind = SWIM_JOIN};
    swim_send(s, to, 0, &m, MEMBER_SELF, WITH_NOTHING);
}

/* Phases. */

/* Does this member own keys, now or after its joining? A worker does not count guests. */
static bool will_own(const struct swim *s, const struct member *m)
{
    unsigned never = SWIM_DRAINING | SWIM_OBSERVER | (self_of(s)->flags & SWIM_GUEST ? 0 : SWIM_GUEST);
    return member_is_live(m) && !(m->flags & never);
}

/* While a node joins, the owners of the keys get to know it. If nobody owns any, because the node
 * is the first or all others leave, it owns at once. */
static uint64_t joining_end_ms(const struct swim *s)
{
    const struct members *t = &s->members;
    if (s->joining_until_ms == NEVER_MS)
        return NEVER_MS;
    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        const struct member *m = members_at(t, i);
        if (will_own(s, m) && !(m->flags & SWIM_JOINING))
            return s->joining_until_ms;
    }
    return 0;
}

void swim_hold_joining(struct swim *s, const _Atomic bool *is_unlisted) { s->is_unlisted = is_unlisted; }

/* A member that has missed the gossip about this node tells it of no write. So time alone does not end the joining,
 * during which this node owns nothing and keeps no copies. */
static void end_joining_if_due(struct swim *s)
{
    uint64_t end_ms = joining_end_ms(s);

    if (s->now_ms < end_ms)
        return;
    if (end_ms && s->is_unlisted && *s->is_unlisted) {
        s->joining_until_ms = s->now_ms + UNLISTED_POLL_MS;
        return;
    }
    s->joining_until_ms = NEVER_MS;
    swim_renew(s, self_of(s)->flags & (uint16_t)~SWIM_JOINING);
    swim_tell_at_once(s, MEMBER_SELF);      /* it owns from now on: nobody else shall load */
    if (s->phase == SWIM_PHASE_JOINING)
        swim_set_phase(s, SWIM_PHASE_READY);
}

static bool founds_before(const struct member *a, const struct member *b)
{
    if ((a->flags ^ b->flags) & SWIM_GUEST)
        return b->flags & SWIM_GUEST;
    if (a->started_ms != b->started_ms)
        return a->started_ms < b->started_ms;
    return addr_compare(&a->addr, &b->addr) < 0;
}

/* Workers that start together admit each other before a running fleet on other hosts has answered.
 * If they began to own at once, they would miss its values. And only the first of them founds the
 * fleet: lookups wait for the end of discovery, so each founder would load the same keys. */
static uint64_t founding_ms(const struct swim *s)
{
    const struct members *t = &s->members;
    bool has_fleet = false, follows = false;
    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        const struct member *m = members_at(t, i);
        bool joined = member_is_live(m) && !(m->flags & SWIM_JOINING);
        if (joined && will_own(s, m))
            return 0;
        has_fleet |= joined;
        follows |= will_own(s, m) && founds_before(m, self_of(s));
    }
    if (follows && will_own(s, self_of(s)))
        return s->discovering_since_ms + s->p.discovering_ms;
    return has_fleet ? 0 : s->discovering_since_ms + s->p.discovering_ms / 4;
}

void swim_have_table(struct swim *s)
{
    if (s->phase != SWIM_PHASE_DISCOVERING)
        return;
    s->founds = s->now_ms < founding_ms(s);
    if (s->founds)
        return;
    /* By the wall clock, so that nodes which start together also begin to own together. A key
     * then moves once, and not with each of them. */
    uint64_t wall_ms = s->config.started_ms + s->now_ms - s->discovering_since_ms;
    s->joining_until_ms = s->now_ms + s->p.joining_ms / 2 + s->p.joining_ms
        - (wall_ms + s->p.joining_ms / 2) % s->p.joining_ms;
    s->rejoin_ms = s->now_ms + prng_below(&s->prng, s->p.rejoin_every_ms) + 1;
    s->alone_ms = s->now_ms + s->p.alone_every_ms;
    swim_set_phase(s, self_of(s)->flags & SWIM_DRAINING ? SWIM_PHASE_DRAINING
                                                        : SWIM_PHASE_JOINING);
    end_joining_if_due(s);      /* in this step: a joining node stores nothing that it loads */
}

static uint64_t discovering_end_ms(const struct swim *s)
{
    if (s->founds)
        return founding_ms(s);
    return s->rounds < 2 ? NEVER_MS
        : s->discovering_since_ms
            + (s->answered ? (uint64_t)s->p.discovering_ms * ANSWERED_FACTOR : s->p.unanswered_ms);
}

static void discover(struct swim *s)
{
    if (s->now_ms >= discovering_end_ms(s)) {
        swim_have_table(s);
        return;
    }
    if (s->now_ms < s->round_ms)
        return;
    s->rounds++;
    s->round_ms = s->now_ms + ROUND_MS;
    swim_ask_all_seeds(s);
    if (s->admitted && s->members.order_count > 0) {    /* the pull failed: ask another member */
        uint32_t i = s->members.order[prng_below(&s->prng, s->members.order_count)];
        const struct member *m = members_at(&s->members, i);
        swim_pull_start(s, &m->addr, m->node_id);
    }
}

static void expire_admissions(struct swim *s)
{
    for (uint32_t k = 0; k < s->admission_count;) {
        struct admission *a = &s->admissions[k];
        if (s->now_ms < a->end_ms) {
            k++;
            continue;
        }
        bool slow = a->proven_udp && 3 * a->round_trip_ms >= SWIM_PROVE_MS;
        swim_log(s, slow ? SWIM_LOG_REFUSED_SLOW : SWIM_LOG_REFUSED_UNPROVEN, &a->joiner.m.addr,
                 a->joiner.m.node_id, 0, a->round_trip_ms);
        *a = s->admissions[--s->admission_count];
    }
}

void swim_join_tick(struct swim *s)
{
    expire_admissions(s);
    if (s->now_ms >= s->replaced_ms) {
        s->replaced_ms = NEVER_MS;
        swim_join_send(s, &s->replaced);
    }
    if (s->phase == SWIM_PHASE_DISCOVERING)
        discover(s);
    if (s->phase == SWIM_PHASE_DISCOVERING)
        return;
    end_joining_if_due(s);
    swim_seeds_tick(s);
}

uint64_t swim_join_due_ms(const struct swim *s)
{
    uint64_t due_ms = s->replaced_ms;
    for (uint32_t k = 0; k < s->admission_count; k++)
        due_ms = min_u64(due_ms, s->admissions[k].end_ms);
    if (s->phase == SWIM_PHASE_DISCOVERING)
        return min_u64(due_ms, min_u64(s->round_ms, discovering_end_ms(s)));
    return min_u64(due_ms, min_u64(joining_end_ms(s), swim_seeds_due_ms(s)));
}

/* Being joined. */

static struct admission *find_admission(struct swim *s, const struct addr *a)
{
    for (uint32_t k = 0; k < s->admission_count; k++) {
        if (addr_equal(&s->admissions[k].joiner.m.addr, a))
            return &s->admissions[k];
    }
    return NULL;
}

static struct admission *add_admission(struct swim *s)
{
    struct admission *at;
    if (s->admission_count == ADMISSIONS_MAX
        || !(at = mem_room(s->admissions, s->admission_count, &s->admission_capacity, sizeof *at)))
        return NULL;
    s->admissions = at;
    return &s->admissions[s->admission_count++];
}

static void welcome(struct swim *s, const struct addr *to, uint64_t node_id)
{
    struct swim_message m = {.kind = SWIM_WELCOME};
    swim_send(s, to, node_id, &m, MEMBER_SELF, WITH_NOTHING);
}

static void admit_if_proven(struct swim *s, struct admission *a)
{
    if (!a->proven_udp || !a->proven_tcp)
        return;
    struct admission it = *a;
    struct sender from = {.source = it.source, .node_id = it.joiner.m.node_id};
    *a = s->admissions[--s->admission_count];
    swim_merge(s, &it.joiner, &from);
    uint32_t i = members_find(&s->members, &it.joiner.m.addr);
    if (i == MEMBER_NONE || !member_is_live(members_at(&s->members, i)))
        return;
    welcome(s, &it.joiner.m.addr, it.joiner.m.node_id);
    /* A node from the other side of a split brings a table of its own. */
    if (it.live > 1 && it.digest != s->members.digest)
        swim_pull_start(s, &it.joiner.m.addr, it.joiner.m.node_id);
}

/* Ask the joiner for proof. If there is no room, it asks again later. */
static void challenge(struct swim *s, const struct member_update *u, const struct swim_message *m,
                      const struct sender *from)
{
    struct admission *a = find_admission(s, &u->m.addr);
    bool fresh = a == NULL || a->joiner.m.node_id != u->m.node_id;
    if (a == NULL && !(a = add_admission(s)))
        return;
    if (fresh)
        *a = (struct admission){.token = prng_next(&s->prng), .end_ms = s->now_ms + SWIM_PROVE_MS};
    a->joiner = *u;
    a->source = from->source;
    a->live = m->live;
    a->digest = m->digest;
    if (!a->proven_udp) {
        struct swim_message ask = {.kind = SWIM_CHALLENGE, .token = a->token};
        swim_send(s, &u->m.addr, u->m.node_id, &ask, MEMBER_NONE, WITH_NOTHING);
    }
    if (fresh)
        swim_effect(s, SWIM_PROVE, &u->m.addr, u->m.node_id, SPAN_NONE);
}

void swim_join_heard(struct swim *s, const struct swim_message *m, struct sender *from)
{
    struct reader r = reader_of(m->updates);
    struct member_update u;
    if (!member_update_take(&r, &u) || r.failed || !addr_equal(&u.m.addr, &m->sender)
        || u.m.node_id != from->node_id || u.m.state != SWIM_ALIVE) {
        return;
    }
    if (u.m.started_ms > s->wall_ms + FUTURE_MS_MAX) {
        swim_log(s, SWIM_LOG_REFUSED_FUTURE, &u.m.addr, u.m.node_id, 0,
                 u.m.started_ms - s->wall_ms);
        return;
    }
    uint32_t i = members_find(&s->members, &u.m.addr);
    if (i != MEMBER_NONE) {
        const struct member *known = members_at(&s->members, i);
        int newer = start_compare(u.m.started_ms, u.m.node_id, known);
        if (newer < 0
            || (newer == 0 && (u.m.version < known->version
                               || (u.m.version == known->version && known->state != SWIM_ALIVE)))) {
            struct swim_message accusation = {.kind = SWIM_GOSSIP};
            swim_send(s, &from->source, from->node_id, &accusation, i, WITH_SELF);
            return;
        }
        if (newer == 0 && member_is_live(known)) {
            swim_merge(s, &u, from);
            welcome(s, &from->source, from->node_id);
            return;
        }
    }
    challenge(s, &u, m, from);
}

void swim_challenge_heard(struct swim *s, const struct swim_message *m, const struct sender *from)
{
    struct swim_message proof = {.kind = SWIM_PROOF, .token = m->token};
    s->stats.challenged++;
    s->answered = true;
    swim_send(s, &from->source, from->node_id, &proof, MEMBER_NONE, WITH_NOTHING);
}

void swim_proof_heard(struct swim *s, const struct swim_message *m, const struct sender *from)
{
    struct admission *a = find_admission(s, &m->sender);
    if (a == NULL || a->joiner.m.node_id != from->node_id || a->token != m->token)
        return;
    if (!a->proven_udp)
        a->round_trip_ms = (uint32_t)(s->now_ms - (a->end_ms - SWIM_PROVE_MS));
    a->proven_udp = true;
    admit_if_proven(s, a);
}

void swim_proven(struct swim *s, uint64_t now_ms, uint64_t wall_ms, const struct addr *addr,
                 uint64_t node_id, bool proven, struct swim_out *out)
{
    struct admission *a = find_admission(s, addr);
    if (!swim_begin(s, now_ms, out) || a == NULL || a->joiner.m.node_id != node_id)
        return;
    s->wall_ms = wall_ms;
    a->proven_tcp = proven;
    if (!proven)
        a->end_ms = now_ms;         /* refused, and logged, by the next tick */
    admit_if_proven(s, a);
    swim_set_due(s);
}

void swim_welcome_heard(struct swim *s, const struct swim_message *m, const struct sender *from)
{
    s->answered = s->admitted = true;
    if (m->complete) {
        swim_table_shared(s, &m->sender);
        swim_have_table(s);
    } else {
        swim_pull_start(s, &m->sender, from->node_id);
    }
}

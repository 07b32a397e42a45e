/* Silent hosts: declaring all workers of a lost host dead at once.
 *
 * SWIM accuses one member in each period, and Lifeguard slows a node down whose probes keep failing. A
 * worker that has lost a large host would take most of a minute to declare it dead. So a failed probe also
 * starts a check of the member's host. In each period, this node pings all members there, and asks a
 * witness to ping one of them: a member of a third host, or else a sibling.
 *
 * Any sign of life ends the check: a datagram, a refutation, a witness that gets through. Else all members
 * of the host are dead after
 *
 *     `host_silence_ms`                        if witnesses agree, or there are none
 *     `cut_off_ms`                             if the witnesses are silent too, but siblings answer
 *     `cut_off_ms` and the longest suspicion   if nobody answers: this node may only be deaf
 *
 * The first of these is twice the shortest suspicion, so a host that stalls for a few seconds fares as in
 * SWIM. Without a third host's word, this node may be the one that is cut off. It then tells only its
 * siblings, so that its verdict kills nobody on the other side when the network heals.
 */
#include "core/membership/swim_state.h"

#define QUIET_PERIODS 2u        /* a check waits so many periods for its first round, since most end by themselves */
#define ROUNDS_MIN 5u           /* a check has at least so many rounds, however long the probe took */
#define ANSWERS_MIN 3u          /* a witness counts after so many answers; the first may come just as the network returns */

static struct silent_host *find(struct swim *s, const struct addr *host)
{
    for (uint32_t k = 0; k < s->silent_host_count; k++) {
        if (addr_same_host(&s->silent_hosts[k].host, host))
            return &s->silent_hosts[k];
    }
    return NULL;
}

static void end_check(struct swim *s, struct silent_host *h)
{
    *h = s->silent_hosts[--s->silent_host_count];
}

void swim_host_silent(struct swim *s, const struct addr *host, uint64_t since_ms)
{
    if (addr_same_host(host, &s->config.self) || find(s, host) || s->silent_host_count == SILENT_HOSTS_MAX)
        return;
    s->silent_hosts[s->silent_host_count++] = (struct silent_host){
        .host = *host, .sequence = ++s->sequence, .since_ms = since_ms,
        .round_ms = s->now_ms + QUIET_PERIODS * (uint64_t)s->p.period_ms};
}

void swim_host_heard(struct swim *s, const struct addr *host)
{
    struct silent_host *h = find(s, host);
    if (h)
        end_check(s, h);
    if (s->probe.active && addr_same_host(host, &members_at(&s->members, s->probe.target)->addr))
        s->probe.host_heard = true;
}

void swim_witness_heard(struct swim *s, const struct swim_message *m)
{
    for (uint32_t k = 0; k < s->silent_host_count; k++) {
        struct silent_host *h = &s->silent_hosts[k];
        if (h->sequence != m->sequence)
            continue;
        h->nacks += m->kind == SWIM_NACK;
        h->echoes += m->kind == SWIM_ACK;
        if (m->kind == SWIM_REACHED)
            end_check(s, h);
        return;
    }
}

/* The members that take part in a round, each drawn at random: one on the silent host, one on a third host, and one
 * on this host. Each is NULL if there is none. */
struct parties {
    const struct member *accused, *third, *sibling;
};

static struct parties draw_parties(struct swim *s, const struct silent_host *h)
{
    const struct members *t = &s->members;
    struct parties p = {NULL, NULL, NULL};
    uint32_t start = t->order_count ? (uint32_t)prng_below(&s->prng, t->order_count) : 0;
    for (uint32_t k = 0; k < t->order_count; k++) {
        const struct member *m = members_at(t, t->order[(start + k) % t->order_count]);
        if (addr_same_host(&m->addr, &h->host))
            p.accused = m;
        else if (!(m->flags & SWIM_OBSERVER))
            *(addr_same_host(&m->addr, &s->config.self) ? &p.sibling : &p.third) = m;
    }
    return p;
}

/* Return whether the host has been silent for long enough to be declared dead. */
static bool is_lost(const struct swim *s, const struct silent_host *h, const struct parties *p)
{
    uint64_t silent_ms = s->now_ms - h->since_ms;
    if (h->rounds < ROUNDS_MIN || silent_ms < s->p.host_silence_ms)
        return false;
    if (h->nacks >= ANSWERS_MIN || (!p->third && !p->sibling))
        return true;
    uint64_t longest_ms = (uint64_t)s->p.suspicion_max_factor * s->p.suspicion_periods * s->p.period_ms;
    return silent_ms >= s->p.cut_off_ms + (h->echoes >= ANSWERS_MIN ? 0 : longest_ms);
}

/* Send one round of pings to the silent host, and ask a witness. These pings carry no gossip, which would count as
 * sent. */
static void ask(struct swim *s, struct silent_host *h, const struct parties *p)
{
    const struct members *t = &s->members;
    const struct member *witness = p->third ? p->third : p->sibling;
    h->rounds++;
    h->round_ms = s->now_ms + s->p.period_ms;
    for (uint32_t k = 0; k < t->order_count; k++) {
        const struct member *m = members_at(t, t->order[k]);
        struct swim_message ping = {.kind = SWIM_PING, .sequence = h->sequence};
        if (addr_same_host(&m->addr, &h->host) || (p->sibling && p->third && m == p->sibling))
            swim_send(s, &m->addr, m->node_id, &ping, MEMBER_NONE, WITH_NOTHING);
    }
    struct swim_message request = {.kind = SWIM_PING_REQ, .sequence = h->sequence,
                                   .target_id = p->accused->node_id, .target = p->accused->addr};
    if (witness)
        swim_send(s, &witness->addr, witness->node_id, &request, MEMBER_NONE, WITH_NOTHING);
    if (p->third && h->rounds > ANSWERS_MIN && !h->nacks)  /* check the witness's host too; probes are too slow by now */
        swim_host_silent(s, &p->third->addr, s->now_ms);
}

static void tell_siblings(struct swim *s, uint32_t about)
{
    const struct members *t = &s->members;
    for (uint32_t k = 0; k < t->order_count; k++) {
        if (addr_same_host(&members_at(t, t->order[k])->addr, &s->config.self))
            swim_gossip(s, t->order[k], about, WITH_NOTHING);
    }
}

/* Declare all members of a host dead. Unless a third host has confirmed that, only this node's siblings are told. */
static void declare_host_dead(struct swim *s, const struct addr *host, bool is_confirmed)
{
    const struct members *t = &s->members;
    for (uint32_t i = members_from(t, 1); i != MEMBER_NONE; i = members_from(t, i + 1)) {
        if (!member_is_live(members_at(t, i)) || !addr_same_host(&members_at(t, i)->addr, host))
            continue;
        swim_declare_dead(s, i);
        if (!is_confirmed) {
            gossip_drop(&s->gossip, i);
            tell_siblings(s, i);
        }
    }
    s->health = 0;      /* the failed probes were not this node's fault */
}

void swim_silent_hosts_tick(struct swim *s)
{
    for (uint32_t k = s->silent_host_count; k-- > 0;) {
        struct silent_host *h = &s->silent_hosts[k];
        if (s->now_ms < h->round_ms)
            continue;
        struct parties p = draw_parties(s, h);
        if (p.accused && !is_lost(s, h, &p)) {
            ask(s, h, &p);
            continue;
        }
        if (p.accused)
            declare_host_dead(s, &h->host, h->nacks >= ANSWERS_MIN && p.third);
        end_check(s, h);
    }
}

uint64_t swim_silent_hosts_due_ms(const struct swim *s)
{
    uint64_t due_ms = NEVER_MS;
    for (uint32_t k = 0; k < s->silent_host_count; k++)
        due_ms = min_u64(due_ms, s->silent_hosts[k].round_ms);
    return due_ms;
}

void swim_silent_hosts_shift(struct swim *s, uint64_t by_ms)
{
    for (uint32_t k = 0; k < s->silent_host_count; k++) {
        s->silent_hosts[k].since_ms = min_u64(s->silent_hosts[k].since_ms + by_ms, s->now_ms);
        s->silent_hosts[k].round_ms += by_ms;
    }
}

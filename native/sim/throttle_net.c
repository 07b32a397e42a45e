/* Messages, gossip and timers between the throttles of simulated nodes (see throttle_net.h). */
#include "sim/throttle_net.h"

#include "core/base/memory.h"

#define LOSS_EVERY_MS 1000u
#define NOISE_MS 10u

enum call_leg { LEG_REQUEST, LEG_ANSWER, LEG_FAILURE };

/* One call, from its request to its end. */
struct throttle_packet {
    struct list of;
    enum call_leg leg;
    unsigned caller, callee;
    uint64_t caller_id, callee_id, call_id;
    uint64_t timeout_at_ms, due_ms;
    uint8_t kind;
    bool is_given_up;           /* its caller has had a timeout, but the request still lies in a stalled node */
    struct blob *value;
};

static unsigned place_of(const struct throttle_net *net, const struct throttle_node *node) { return (unsigned)(node - net->nodes); }
static bool are_apart(const struct throttle_net *net, unsigned a, unsigned b) { return (net->cut_off >> a ^ net->cut_off >> b) & 1; }

void throttle_net_init(struct throttle_net *net, uint64_t seed, unsigned broken_rules)
{
    *net = (struct throttle_net){.now_ms = 1, .broken_rules = broken_rules};
    prng_seed(&net->prng, seed);
    list_init(&net->packets);
    effects_init(&net->effects);
}

static void free_packet(struct throttle_packet *p)
{
    list_remove(&p->of);
    blob_unref(p->value);
    mem_free(p);
}

void throttle_net_deinit(struct throttle_net *net)
{
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        throttle_net_stop(net, &net->nodes[i]);
    LIST_FOREACH_SAFE(&net->packets, l)
        free_packet(CONTAINER_OF(l, struct throttle_packet, of));
    effects_deinit(&net->effects);
}

/* Messages. */

static void send_leg(struct throttle_net *net, struct throttle_packet *p, enum call_leg leg, const struct effect *e)
{
    uint64_t *lost_ms = &net->lost_ms[min_u64(p->caller, p->callee)][max_u64(p->caller, p->callee)];
    bool is_unlucky = net->now_ms > *lost_ms + LOSS_EVERY_MS && prng_below(&net->prng, 100) < net->loss_percent;

    blob_unref(p->value);
    p->value = blob_ref(e->value);
    p->kind = e->message.kind;
    p->leg = leg;
    p->due_ms = net->now_ms + prng_below(&net->prng, THROTTLE_NET_LATENCY_MS);
    bool is_walled = leg == LEG_REQUEST && net->nodes[p->callee].takes_no_calls;
    if (!is_unlucky && !is_walled && !are_apart(net, p->caller, p->callee))
        return;
    p->leg = LEG_FAILURE;
    p->due_ms = p->timeout_at_ms;
    *lost_ms = net->now_ms;
    net->disturbed_ms = net->now_ms;
    net->lost++;
}

void throttle_net_carry(struct throttle_net *net, struct throttle_node *node)
{
    for (size_t i = 0; i < net->effects.count; i++) {
        const struct effect *e = &net->effects.at[i];
        if (e->kind != EFFECT_CALL)
            continue;
        struct throttle_packet *p = mem_alloc(sizeof *p);
        assert(p);
        *p = (struct throttle_packet){.caller = place_of(net, node), .callee = e->addr.port - 1u, .call_id = e->call_id,
                                      .caller_id = node->member.node_id, .callee_id = e->node_id,
                                      .timeout_at_ms = net->now_ms + e->timeout_ms};
        list_add_tail(&net->packets, &p->of);
        send_leg(net, p, LEG_REQUEST, e);
        net->calls++;
    }
    LIST_FOREACH_SAFE(&net->effects.completed, l)
        list_remove(l);
    effects_clear(&net->effects);
}

/* Return how long a message has lain in a stalled node. A real node measures that with the same limit (transit.c). */
static uint32_t age_ms(const struct throttle_net *net, const struct throttle_packet *p)
{
    uint64_t lain_ms = net->now_ms - p->due_ms;

    return lain_ms < NOISE_MS ? 0 : (uint32_t)lain_ms;
}

static void deliver_request(struct throttle_net *net, struct throttle_packet *p)
{
    struct throttle_node *node = &net->nodes[p->callee];
    struct message m = {.kind = p->kind, .sender_id = p->caller_id, .age_ms = age_ms(net, p)};

    p->leg = LEG_FAILURE;
    if (node->member.node_id != p->callee_id)
        return;
    bool is_understood = throttles_frame(node->core, 1, &m, p->value, throttle_net_clock(net, node), &net->effects);
    assert(is_understood);
    for (size_t i = 0; i < net->effects.count; i++) {
        if (net->effects.at[i].kind == EFFECT_ANSWER)
            send_leg(net, p, LEG_ANSWER, &net->effects.at[i]);
    }
    throttle_net_carry(net, node);
}

static void deliver_end(struct throttle_net *net, struct throttle_packet *p)
{
    struct throttle_node *node = &net->nodes[p->caller];
    struct message m = {.kind = p->kind, .age_ms = age_ms(net, p)};

    if (node->member.node_id == p->caller_id && !p->is_given_up) {
        throttles_reply(node->core, p->call_id, p->leg == LEG_ANSWER ? &m : NULL, p->value, throttle_net_clock(net, node),
                        &net->effects);
        throttle_net_carry(net, node);
    }
    free_packet(p);
}

/* Let a call to a stalled node time out, and keep its request for when that node wakes. */
static void give_up(struct throttle_net *net, struct throttle_packet *p)
{
    struct throttle_packet *failure = mem_alloc(sizeof *failure);

    assert(failure);
    *failure = *p;
    failure->leg = LEG_FAILURE;
    failure->value = NULL;
    list_add_tail(&net->packets, &failure->of);
    p->is_given_up = true;
}

static void deliver_packet(struct throttle_net *net, struct throttle_packet *p)
{
    if (p->leg != LEG_REQUEST) {
        if (!net->nodes[p->caller].is_stalled)
            deliver_end(net, p);
    } else if (!net->nodes[p->callee].is_stalled) {
        deliver_request(net, p);
    } else if (!p->is_given_up && net->now_ms >= p->timeout_at_ms) {
        give_up(net, p);
    }
}

void throttle_net_tear(struct throttle_net *net, const struct throttle_node *node)
{
    LIST_FOREACH_SAFE(&net->packets, l) {
        struct throttle_packet *p = CONTAINER_OF(l, struct throttle_packet, of);
        if (p->caller_id == node->member.node_id)
            free_packet(p);
    }
}

bool throttle_net_is_calling(const struct throttle_net *net, const struct throttle_node *node)
{
    LIST_FOREACH(&net->packets, l) {
        if (CONTAINER_OF(l, struct throttle_packet, of)->caller_id == node->member.node_id)
            return true;
    }
    return false;
}

/* Members. */

static void hear_gossip(struct throttle_net *net, struct throttle_node *node)
{
    unsigned self = place_of(net, node);
    bool has_news = false;

    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        if (!node->hears_ms[i] || node->hears_ms[i] > net->now_ms)
            continue;
        node->hears_ms[i] = 0;
        bool seems_dead = are_apart(net, i, self) || (i != self && net->nodes[i].is_declared_dead);
        node->known[i] = seems_dead ? (struct listed_member){0} : net->nodes[i].member;
        node->known[i].self = i == self;
        has_news = true;
    }
    if (!has_news)
        return;
    mem_free(node->list);
    node->list = member_list_new(THROTTLE_NET_NODES);
    assert(node->list);
    node->list->phase = PHASE_READY;
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        if (node->known[i].node_id)
            node->list->members[node->list->count++] = node->known[i];
    }
    member_list_finish(node->list);
    throttles_set_members(node->core, node->list, throttle_net_clock(net, node), &net->effects);
    throttle_net_carry(net, node);
}

void throttle_net_gossip(struct throttle_net *net, struct throttle_node *node)
{
    unsigned about = place_of(net, node);

    net->disturbed_ms = net->now_ms;
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++) {
        if (!net->nodes[i].hears_ms[about])
            net->nodes[i].hears_ms[about] = net->now_ms + (i == about ? 0 : prng_below(&net->prng, THROTTLE_NET_GOSSIP_MS));
    }
    if (node->core && !node->is_stalled)
        hear_gossip(net, node);
}

void throttle_net_start(struct throttle_net *net, struct throttle_node *node, bool is_guest)
{
    static const uint8_t hash_key[16];
    struct throttle_config config = {
        .hash_key = hash_key,
        .channel_hash = 1,
        .wall_ms = UINT64_C(1800000000000) + net->now_ms + prng_below(&net->prng, CLOCK_SKEW_MS_MAX),
        .timeout_ms = THROTTLE_NET_TIMEOUT_MS,
        .due_ms = &node->due_ms,
        .broken_rules = net->broken_rules,
    };

    *node = (struct throttle_node){.due_ms = NEVER_MS, .boot_ms = prng_below(&net->prng, 1000000)};
    node->member = (struct listed_member){.addr.port = (uint16_t)(place_of(net, node) + 1),
                                          .joining = true, .guest = is_guest};
    node->member.node_id = prng_next(&net->prng) | 1;
    node->member.hash = prng_next(&net->prng) | 1;
    node->core = throttles_new(&config, throttle_net_clock(net, node));
    assert(node->core);
    for (unsigned i = 0; i < THROTTLE_NET_NODES; i++)
        node->hears_ms[i] = net->now_ms;
    throttle_net_gossip(net, node);
}

void throttle_net_stop(struct throttle_net *net, struct throttle_node *node)
{
    effects_clear(&net->effects);
    throttles_free(node->core);
    mem_free(node->list);
    *node = (struct throttle_node){0};
    throttle_net_gossip(net, node);
}

void throttle_net_step(struct throttle_net *net)
{
    net->now_ms++;
    LIST_FOREACH_SAFE(&net->packets, l) {
        struct throttle_packet *p = CONTAINER_OF(l, struct throttle_packet, of);
        if (p->due_ms <= net->now_ms)
            deliver_packet(net, p);
    }
    for (struct throttle_node *node = net->nodes; node < net->nodes + THROTTLE_NET_NODES; node++) {
        if (!node->core || node->is_stalled)
            continue;
        hear_gossip(net, node);
        if (node->due_ms <= throttle_net_clock(net, node)) {
            node->due_ms = NEVER_MS;
            throttles_tick(node->core, throttle_net_clock(net, node), &net->effects);
            throttle_net_carry(net, node);
        }
    }
}

/* Loads that wait for each other: the function for `a` gets `b`, while the function for `b` gets
 * `a`.
 *
 *     load a --asks for--> b          every question names the loads that ask it: its chain
 *       ^                  |
 *       '---- asks for ----'          a: "I wait for b", b: "I wait for a"
 *
 * From the questions that wait here, a node knows a part of the wait-for graph. It learns the rest
 * from others: with every WORKING an owner says for which loads this one waits, and the holder of a
 * permit says so when its owner pings it. If a question waits for a load that waits for the
 * question's own load, there is a circle. The idea is that of D. P. Mitchell and M. J. Merritt, "A
 * distributed algorithm for deadlock detection and resolution" (PODC 1984). They send one label; we
 * send keys, because a load may wait for several others at once.
 *
 * The question then goes on without that load: its caller asks the next node, or runs the function
 * itself. This second load ends the circle with a value, or it asks for a key of its own chain and
 * gets a RecursiveLoadError. News from other nodes may be out of date. So a circle that depends on
 * it must be seen twice in a row.
 */
#include "core/cache/cache_state.h"

/* As many loads are found for which one load waits. A message holds the first CHAIN_MAX. */
#define WAITS_MAX 64u

/* So many full chains are followed back to the first load. */
#define CHAINS_MAX 64u

/* The graph may be this old when all waiters of a load are checked. */
#define GRAPH_MS 50u

static void add_wait(struct cache *s, uint64_t load, uint64_t for_load, bool told)
{
    if (s->wait_count < ARRAY_COUNT(s->waits))
        s->waits[s->wait_count++] = (struct load_wait){load, for_load, told};
}

static void draw_flight(struct cache *s, const struct flight *f)
{
    uint64_t load = rendezvous_channel(&s->rendezvous, f->key);

    for (unsigned i = 0; i < f->told_count; i++)
        add_wait(s, load, f->told[i], true);
    for (unsigned i = 0; f->state == FLIGHT_ASKING && i < f->chain_count; i++)
        add_wait(s, f->chain[i], load, false);
    FOREACH_WAITER(f, w) {
        for (unsigned i = 0; !w->leads && i < w->chain_count; i++)
            add_wait(s, w->chain[i], load, false);
    }
}

static void draw_graph(struct cache *s, uint64_t now_ms)
{
    s->waits_ms = now_ms;
    s->wait_count = 0;
    for (struct flight *f = NULL; (f = flights_next(s->flights, f));)
        draw_flight(s, f);
}

static bool among(const uint64_t *loads, unsigned count, uint64_t load)
{
    for (unsigned i = 0; i < count; i++) {
        if (loads[i] == load)
            return true;
    }
    return false;
}

static const struct flight *running(const struct cache *s, uint64_t load)
{
    for (struct flight *f = NULL; (f = flights_next(s->flights, f));) {
        if (f->state == FLIGHT_RUNNING && rendezvous_channel(&s->rendezvous, f->key) == load)
            return f;
    }
    return NULL;
}

/* The chain names the keys for which the caller's loader runs. If it asks for one of them again, it
 * would wait for itself. A full chain has lost the oldest: the flight of the first that is left
 * knows them, if it runs here. */
bool recursive(const struct cache *s, const struct message *ask)
{
    const uint64_t *chain = ask->chain;
    unsigned count = ask->chain_count;

    uint64_t load = rendezvous_channel(&s->rendezvous, ask->key);
    for (unsigned i = 0; i < CHAINS_MAX; i++) {
        if (among(chain, count, load))
            return true;
        const struct flight *f = count == CHAIN_MAX ? running(s, chain[0]) : NULL;
        if (!f)
            return false;
        chain = f->chain;
        count = f->chain_count;
    }
    return false;
}

/* The loads for which this one waits, the nearest first; told_too: also by what others said.
 * Returns how many. */
static unsigned waits_of(const struct cache *s, struct span key, bool told_too,
                         uint64_t out[WAITS_MAX])
{
    uint64_t load = rendezvous_channel(&s->rendezvous, key);
    unsigned count = 0, next = 0;

    do {
        for (unsigned i = 0; i < s->wait_count && count < WAITS_MAX; i++) {
            const struct load_wait *wait = &s->waits[i];
            if (wait->load == load && (told_too || !wait->told) &&
                !among(out, count, wait->for_load))
                out[count++] = wait->for_load;
        }
        load = next < count ? out[next] : 0;
    } while (next++ < count);
    return count;
}

void tell_waits(struct cache *s, struct span key, uint64_t now_ms, struct message *m)
{
    uint64_t waits[WAITS_MAX];

    if (now_ms >= s->waits_ms + GRAPH_MS)
        draw_graph(s, now_ms);
    m->waits_count = (uint8_t)min_u64(waits_of(s, key, true, waits), CHAIN_MAX);
    memcpy(m->waits, waits, m->waits_count * sizeof waits[0]);
}

/* The waiter runs the function itself, in a flight that nobody else finds. */
static void load_apart(struct cache *s, const struct flight *f, struct waiter *w, uint64_t now_ms,
                       struct effects *fx)
{
    struct message ask = {
        .key = f->key, .channel = f->channel, .loader = f->loader, .ttl_ms = f->ttl_ms,
        .stale_ms = f->stale_ms, .load_timeout_ms = f->load_timeout_ms,
        .chain_count = w->chain_count,
    };
    memcpy(ask.chain, w->chain, sizeof ask.chain);
    struct flight *apart = begin_flight(s, FLIGHT_OWNS, &ask, now_ms);

    if (!apart)
        return;         /* tried again with the next WORKING */
    flight_detach(apart);
    list_remove(&w->link);
    join(s, apart, w, now_ms, fx);
    load_by_waiter(s, apart, w, now_ms, fx);
}

static void go_on_without(struct cache *s, struct flight *f, struct waiter *w, uint64_t now_ms,
                          struct effects *fx)
{
    struct answer none = {.outcome = w->remote ? OUTCOME_NOT_ME : OUTCOME_MISS};

    s->stats.deadlocks++;
    if (!w->remote && w->loads)
        load_apart(s, f, w, now_ms, fx);
    else
        complete(s, w, &none, now_ms, fx);
}

static bool is_circular(const struct waiter *w, const uint64_t *waits, unsigned count)
{
    for (unsigned i = 0; !w->leads && i < w->chain_count; i++) {
        if (among(waits, count, w->chain[i]))
            return true;
    }
    return false;
}

void break_circle_of(struct cache *s, struct flight *f, struct waiter *w, uint64_t now_ms,
                     struct effects *fx)
{
    uint64_t waits[WAITS_MAX];

    if (w->chain_count == 0)
        return;
    draw_graph(s, now_ms);
    if (is_circular(w, waits, waits_of(s, f->key, false, waits)))
        go_on_without(s, f, w, now_ms, fx);
}

void break_circles(struct cache *s, struct flight *f, uint64_t now_ms, struct effects *fx)
{
    uint64_t sure[WAITS_MAX], told[WAITS_MAX];

    if (now_ms >= s->waits_ms + GRAPH_MS)
        draw_graph(s, now_ms);
    unsigned sure_count = waits_of(s, f->key, false, sure);
    unsigned told_count = waits_of(s, f->key, true, told);
    FOREACH_WAITER(f, w) {
        bool again = w->circular;
        w->circular = is_circular(w, told, told_count);
        if ((again && w->circular) || is_circular(w, sure, sure_count))
            go_on_without(s, f, w, now_ms, fx);
    }
}

void told_waits(struct cache *s, struct flight *f, const struct message *m, uint64_t now_ms,
                struct effects *fx)
{
    if (f->told_count == 0 && m->waits_count == 0)
        return;
    f->told_count = m->waits_count;
    memcpy(f->told, m->waits, sizeof f->told);
    draw_graph(s, now_ms);
    break_circles(s, f, now_ms, fx);
}

/* The resolver threads (see dns.h). A resolver's owner, its threads and each answer on its way share
 * one block; the last that lets go frees it. */
#include "shell/runtime/dns.h"

#include <netdb.h>
#include <pthread.h>

#include "core/base/memory.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"
#include "shell/system/fork.h"
#include "shell/system/sockets.h"
#include "shell/system/thread.h"

#define EVERY_MS 30000u
#define ALONE_EVERY_MS 2000u
#define LOOKUP_MS 500u              /* a lookup that takes longer waits for a name server */
#define ADDRESSES_MAX 1024u         /* of one name */

struct resolver {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned refs;
    bool again, alone;
    struct peerage *peerage;        /* NULL: stopped */
    resolver_done *done;
    void *owner;
    bool failed[SEEDS_MAX];         /* the owner knows that the name does not resolve */
    unsigned taken;                 /* the names before this seed have their threads */
    struct peer_seed seeds[];
};

/* One name's addresses on their way to the loop thread. */
struct found {
    struct mail mail;
    struct resolver *resolver;
    unsigned index;
    int error;                      /* of getaddrinfo */
    size_t count;
    struct addr addrs[];
};

static void unref(struct resolver *r)
{
    pthread_mutex_lock(&r->lock);
    bool last = --r->refs == 0;
    pthread_mutex_unlock(&r->lock);
    if (!last)
        return;
    pthread_cond_destroy(&r->changed);
    pthread_mutex_destroy(&r->lock);
    mem_free(r);
}

static void deliver(struct mail *mail, struct loop *loop)
{
    struct found *f = CONTAINER_OF(mail, struct found, mail);
    struct resolver *r = f->resolver;

    if (loop && r->peerage)
        r->done(r->owner, f->index, f->addrs, f->count,
                    f->count ? NULL : gai_strerror(f->error ? f->error : EAI_NONAME));
    unref(r);
    mem_free(f);
}

static void look_up(struct resolver *r, unsigned i)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *list = NULL;
    struct fork_delay delay;

    fork_delay_begin(&delay, LOOKUP_MS);
    int error = getaddrinfo(r->seeds[i].host, NULL, &hints, &list);
    fork_delay_end(&delay);
    bool known = error && r->failed[i];
    struct found *f = known ? NULL : mem_zalloc(sizeof *f + ADDRESSES_MAX * sizeof f->addrs[0]);

    r->failed[i] = error;
    for (struct addrinfo *a = list; f && a && f->count < ADDRESSES_MAX; a = a->ai_next) {
        struct sockaddr_storage at = {0};
        memcpy(&at, a->ai_addr, min_size(a->ai_addrlen, sizeof at));
        f->count += sockets_to_addr(&at, &f->addrs[f->count]);
    }
    if (list)
        freeaddrinfo(list);
    if (!f)
        return;
    f->mail.run = deliver;
    f->resolver = r;
    f->index = i;
    f->error = error;
    pthread_mutex_lock(&r->lock);
    bool posted = r->peerage && mailbox_post(&r->peerage->mailbox, &f->mail);
    r->refs += posted;
    pthread_mutex_unlock(&r->lock);
    if (!posted)
        mem_free(f);
}

/* Return the index of the next name that has no thread yet. */
static unsigned take_name(struct resolver *r)
{
    pthread_mutex_lock(&r->lock);
    while (!r->seeds[r->taken].host[0])
        r->taken++;
    unsigned index = r->taken++;
    pthread_mutex_unlock(&r->lock);
    return index;
}

static void *run(void *argument)
{
    struct resolver *r = argument;
    unsigned index = take_name(r);
    bool again = true;

    while (again) {
        uint64_t began_ms = clock_now_ms();     /* a lookup that timed out has waited already */
        look_up(r, index);
        pthread_mutex_lock(&r->lock);
        while (r->again && r->peerage &&
               wait_until(&r->changed, &r->lock, began_ms + (r->alone ? ALONE_EVERY_MS : EVERY_MS)))
            ;
        again = r->again && r->peerage;
        pthread_mutex_unlock(&r->lock);
    }
    unref(r);
    return NULL;
}

static bool add_thread(struct resolver *r)
{
    pthread_mutex_lock(&r->lock);
    bool has_started = thread_start(NULL, run, r) == 0;
    r->refs += has_started;
    pthread_mutex_unlock(&r->lock);
    return has_started;
}

struct resolver *resolve_hosts(struct peerage *p, const struct peer_seed *seeds, unsigned count,
                                bool again, resolver_done *done, void *owner)
{
    struct resolver *r = mem_zalloc(sizeof *r + count * sizeof *seeds);

    if (!r)
        return NULL;
    pthread_mutex_init(&r->lock, NULL);
    wait_init(&r->changed);
    r->refs = 1;
    r->again = again;
    r->alone = true;
    r->peerage = p;
    r->done = done;
    r->owner = owner;
    memcpy(r->seeds, seeds, count * sizeof *seeds);
    for (unsigned i = 0; i < count; i++) {
        if (seeds[i].host[0] && !add_thread(r)) {
            resolve_stop(r);
            return NULL;
        }
    }
    return r;
}

void resolve_stop(struct resolver *r)
{
    if (!r)
        return;
    pthread_mutex_lock(&r->lock);
    r->peerage = NULL;
    pthread_cond_broadcast(&r->changed);
    pthread_mutex_unlock(&r->lock);
    unref(r);
}

void resolve_alone(struct resolver *r, bool alone)
{
    if (!r)
        return;
    pthread_mutex_lock(&r->lock);
    if (r->alone != alone)
        pthread_cond_broadcast(&r->changed);
    r->alone = alone;
    pthread_mutex_unlock(&r->lock);
}

/* PEERS. */

size_t resolve_spread(const struct settings *s, const struct addr *host, uint16_t port,
                      struct addr *out, size_t room)
{
    size_t count = min_size(port ? 1 : s->port_range, room);

    for (size_t i = 0; i < count; i++) {
        out[i] = *host;
        out[i].port = port ? port : (uint16_t)(s->port + i);
    }
    return count;
}

static void set_seed(void *owner, unsigned i, const struct addr *hosts, size_t count,
                     const char *why)
{
    struct peerage *p = owner;
    const struct peer_seed *seed = &p->settings.seeds[i];
    struct addr addrs[ADDRESSES_MAX];
    size_t n = 0;

    if (why) {
        notice_log(&p->notices, LOG_WARNING,
                   "PEERS: %s does not resolve yet (%s); it is tried again", seed->host, why);
        if (node_swim(p->node))
            swim_seed_unresolved(node_swim(p->node), i + 1);
        return;
    }
    for (size_t h = 0; h < count; h++)
        n += resolve_spread(&p->settings, &hosts[h], seed->port, addrs + n, ADDRESSES_MAX - n);
    if (node_swim(p->node))
        swim_set_seed(node_swim(p->node), i + 1, addrs, n);     /* 0 is this host's own range */
}

struct resolver *resolve_start(struct peerage *p)
{
    return resolve_hosts(p, p->settings.seeds, p->settings.seed_count, true, set_seed, p);
}

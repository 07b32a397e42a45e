/* The thread that looks at the cards (see roster_thread.h). */
#include "shell/roster/roster_thread.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "shell/journal/files.h"
#include "shell/loop/loop.h"
#include "shell/roster/cards.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"
#include "shell/system/sockets.h"
#include "shell/system/thread.h"

#define RETRY_MS 250u
/* A process of another side is logged after this short time, because a command may end as soon as it is apart. */
#define TELL_AFTER_MS (ROSTER_GRACE_MS - 200)

struct roster_thread {
    struct rostering shared;
    struct peerage *peerage;
    struct card_files files;
    pthread_t thread;
    bool ends;                  /* the thread must end; guarded by the node's lock */
    bool was_apart;             /* the node has been apart since it last had access */
    uint64_t told_id;           /* the last card of another side that was logged */
    char folder[];
};

/* Membership. */

struct cards_mail {
    struct mail mail;
    struct card_list ended;
    unsigned count;
    struct addr living[];
};

static void tell_membership(struct mail *mail, struct loop *loop)
{
    struct cards_mail *m = CONTAINER_OF(mail, struct cards_mail, mail);
    struct swim *swim = loop ? node_swim(loop->peerage->node) : NULL;

    if (swim) {
        swim_set_roster(swim, clock_now_ms(), m->living, m->count, &loop->out);
        /* A container's network ends with it, so nobody is left to refuse a connection. */
        for (unsigned i = 0; i < m->ended.count; i++)
            swim_refused(swim, clock_now_ms(), &m->ended.at[i].addr, m->ended.at[i].node_id, true, &loop->out);
        loop_carry_membership(loop);
    }
    mem_free(m->ended.at);
    mem_free(m);
}

/* Send the addresses of living and ended nodes to membership, on the loop thread. This frees `ended`. */
static void mail_cards(struct peerage *p, const struct card_list *living, struct card_list ended)
{
    struct cards_mail *m = mem_zalloc(sizeof *m + living->count * sizeof m->living[0]);

    if (!m) {
        mem_free(ended.at);
        return;
    }
    m->mail.run = tell_membership;
    m->ended = ended;
    for (unsigned i = 0; i < living->count; i++) {
        if (living->at[i].addr.port)
            m->living[m->count++] = living->at[i].addr;
    }
    if (!mailbox_post(&p->mailbox, &m->mail))
        tell_membership(&m->mail, NULL);
}

/* Log lines. These functions run under the node's lock. */

static void follow_access(struct roster_thread *c, struct view *v, uint64_t now_ms)
{
    struct peerage *p = c->peerage;
    char rival[ADDR_TEXT_MAX], own[ADDR_TEXT_MAX];

    if (v->directory.access != (c->was_apart ? ACCESS_GRANTED : ACCESS_APART))
        return;
    c->was_apart = !c->was_apart;
    if (c->was_apart) {
        notice_log(&p->notices, LOG_WARNING, "This process (%s) can't join %s, which uses the same PEER_STATE_DIR: its "
                   "reads miss, its writes don't reach the workers, and its atomic writes fail. Give both one network, "
                   "PEER_SECRET and PEER_ENCRYPTION, and each an address of its own",
                   addr_format(&c->shared.core.own.addr, own),
                   addr_format(&v->directory.rivals.at[0], rival));
        return;
    }
    notice_log(&p->notices, LOG_INFO, "This process uses PEER_STATE_DIR now: the others there have ended, or it has joined them");
    /* The processes that have ended may have left snapshots, so catch up on those. */
    if (p->catches_up && v->list && v->list->self >= 0 && v->list->members[v->list->self].candidate) {
        p->paused_epoch = v->list->epoch;
        v->paused_until_ms = now_ms + CATCH_UP_MS_MAX;
    }
}

static void tell_of_parted(struct roster_thread *c, const struct view *v)
{
    const struct roster *r = &c->shared.core;
    const struct card *newest = NULL;
    char text[ADDR_TEXT_MAX];

    for (unsigned i = 0; v->directory.access == ACCESS_GRANTED && i < r->count; i++) {
        const struct card *card = &r->cards[i];
        if (!card_serves(card) && card->addr.port && roster_is_foreign(r, v->list, card) &&
            clock_now_ms() >= card->since_ms + TELL_AFTER_MS && (!newest || card->since_ms > newest->since_ms))
            newest = card;
    }
    if (newest && newest->node_id != c->told_id && v->list && v->list->phase == PHASE_READY)
        notice_log(&c->peerage->notices, LOG_WARNING, "A process at %s uses the same PEER_STATE_DIR, but can't join this "
                   "one: its writes don't arrive here", addr_format(&newest->addr, text));
    c->told_id = newest ? newest->node_id : 0;
}

/* Looking at the cards. */

/* Write this node's card, read the others, and decide its access. Returns when to look again. A failure to write the
 * card is not logged, because the journal then fails too, and says so. */
static uint64_t look(struct roster_thread *c)
{
    struct card_list living = {.at = NULL}, ended = {.at = NULL};
    struct peerage *p = c->peerage;
    struct roster *r = &c->shared.core;
    struct locked t;

    shell_lock(p);
    struct card own = r->own;
    pthread_mutex_unlock(&p->lock);
    if (!p->settings.observer)
        cards_post(&c->files, &own);
    bool is_whole = cards_read(&c->files, &living, &ended);
    mail_cards(p, &living, ended);
    if (!is_whole || p->settings.observer) {
        mem_free(living.at);
        return clock_now_ms() + RETRY_MS;
    }
    locked_begin(p, &t);
    r->journal = p->journaling.core;
    uint64_t due_ms = roster_look(r, living.at, living.count, t.now_ms);
    follow_access(c, cache_view(node_cache(p->node)), t.now_ms);
    tell_of_parted(c, cache_view(node_cache(p->node)));
    bool has_changed = own.state != r->own.state;
    own = r->own;
    locked_end(p, &t);
    if (has_changed)
        cards_post(&c->files, &own);
    return due_ms;
}

/* Wait until the next look is due. Returns false if the thread must end. */
static bool await_look(struct roster_thread *c, uint64_t until_ms)
{
    shell_lock(c->peerage);
    while (!c->ends && !c->shared.is_due && wait_until(&c->shared.due, &c->peerage->lock, until_ms))
        ;
    c->shared.is_due = false;
    bool goes_on = !c->ends;
    pthread_mutex_unlock(&c->peerage->lock);
    return goes_on;
}

static void *run(void *thread)
{
    for (uint64_t due_ms = 0; await_look(thread, due_ms);)
        due_ms = look(thread);
    return NULL;
}

static bool is_own_address(const struct addr *a)
{
    struct addr own[OWN_HOSTS_MAX];
    bool is_own = addr_is_loopback(a);

    for (size_t i = sockets_own_hosts(own, OWN_HOSTS_MAX); !is_own && i-- > 0;)
        is_own = addr_same_host(&own[i], a);
    return is_own;
}

/* Return a digest of all that can keep two processes of one machine from reaching each other. Siblings have the same
 * digest. Behind address translation a node has no sibling, because its port may not be published. */
static uint64_t find_place(const struct peerage *p)
{
    const struct settings *s = &p->settings;
    uint8_t digest[crypto_generichash_BYTES_MIN];
    char text[3 * ADDR_TEXT_MAX], listen[ADDR_TEXT_MAX], advertised[ADDR_TEXT_MAX], unused[PEERAGE_LINE_MAX];
    struct addr self = {.port = 0};

    settings_advertise(s, &self, unused, unused);
    if (!is_own_address(&self))
        return p->node_id;
    snprintf(text, sizeof text, "%llx %d %u %s %s", sockets_network(), (int)s->seal.mode, (unsigned)s->port,
             addr_format(&s->listen, listen), addr_format(&self, advertised));
    crypto_generichash(digest, sizeof digest, (const uint8_t *)text, strlen(text), s->seal.keys[0].redis,
                       sizeof s->seal.keys[0].redis);
    struct reader first = reader_of(span_of(digest, sizeof digest));
    return take_u64(&first);
}

static void free_thread(struct roster_thread *c)
{
    shell_lock(c->peerage);
    c->peerage->rostering = NULL;
    pthread_mutex_unlock(&c->peerage->lock);
    cards_withdraw(&c->files);
    roster_deinit(&c->shared.core);
    pthread_cond_destroy(&c->shared.due);
    mem_free(c);
}

int roster_thread_open(struct peerage *p, const char *folder)
{
    if (p->rostering)           /* an earlier start has opened it, and then failed */
        return 0;
    if (p->loop || p->closed || !p->settings.enabled)
        return ERR_SETTING;
    uint64_t boot_id = files_boot_id();
    if (!boot_id)
        return ERR_SYSTEM;
    struct card own = {.node_id = p->node_id, .place = find_place(p), .since_ms = clock_now_ms(),
                       .is_guest = p->settings.guest};
    struct roster_thread *c = mem_zalloc(sizeof *c + strlen(folder) + 1);
    if (!c)
        return ERR_NOMEM;
    memcpy(c->folder, folder, strlen(folder) + 1);
    c->peerage = p;
    c->files = (struct card_files){.folder = c->folder, .node_id = p->node_id, .boot_id = boot_id, .fd = -1};
    wait_init(&c->shared.due);
    shell_lock(p);
    if (!p->settings.observer)
        roster_init(&c->shared.core, p->node, &own);
    p->rostering = &c->shared;
    pthread_mutex_unlock(&p->lock);
    look(c);
    look(c);                    /* the second look grants access, unless there are rivals */
    int rc = thread_start(&c->thread, run, c);
    if (rc == 0)
        return 0;
    free_thread(c);
    errno = rc;
    return ERR_SYSTEM;
}

void roster_thread_announce(struct peerage *p)
{
    if (!p->rostering)
        return;
    shell_lock(p);
    p->rostering->core.own.addr = p->self;
    rostering_wake(p->rostering);
    pthread_mutex_unlock(&p->lock);
}

void roster_thread_close(struct peerage *p)
{
    if (!p->rostering)
        return;
    struct roster_thread *c = CONTAINER_OF(p->rostering, struct roster_thread, shared);
    shell_lock(p);
    c->ends = true;
    rostering_wake(p->rostering);
    pthread_mutex_unlock(&p->lock);
    pthread_join(c->thread, NULL);
    free_thread(c);
}

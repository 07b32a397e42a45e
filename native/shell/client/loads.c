/* The loads that this process runs: taking them, and reporting what came of them.
 *
 * If the owner of a key lets a caller in this process run its function, that caller has a permit. The
 * value goes back over the connection that brought the permit. An event loop's client sends it when
 * it runs next. A thread's client runs only while a thread waits with it. So the thread that reports
 * the value waits until it is written.
 */
#include "core/base/errors.h"
#include "core/base/memory.h"
#include "core/protocol/seal.h"
#include "core/replication/outside_clock.h"
#include "shell/client/client.h"
#include "shell/client/owner_runs.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"
#include "shell/system/clock.h"
#include "shell/system/condition.h"

/* Loads for other nodes, by registered functions. */

static bool read_load(struct peerage *p, const struct flight *f, struct peerage_load *out)
{
    uint8_t *text = mem_alloc(f->key.bytes + f->channel.bytes + f->loader.bytes);

    if (!text)
        return false;
    struct span key = span_copy(f->key, &text), channel = span_copy(f->channel, &text);
    struct span loader = span_copy(f->loader, &text);
    *out = (struct peerage_load){
        .load_id = f->id,
        .key = key.at,
        .key_bytes = key.bytes,
        .channel = channel.at,
        .channel_bytes = channel.bytes,
        .loader = loader.at,
        .loader_bytes = loader.bytes,
        .ttl_ms = f->ttl_ms,
        .stale_ms = f->stale_ms,
        .load_timeout_ms = f->load_timeout_ms ? f->load_timeout_ms : p->settings.load_timeout_ms,
    };
    out->chain_count = cache_chain(node_cache(p->node), f->id, out->chain);
    memcpy(out->trace, f->trace, sizeof out->trace);
    return true;
}

void peerage_load_free(struct peerage_load *load)
{
    mem_free((void *)(uintptr_t)load->key);     /* the others lie behind it */
    *load = (struct peerage_load){0};
}

bool load_take(struct peerage *p, struct completions *loop, struct locked *t,
               struct peerage_load *out)
{
    struct cache *s = node_cache(p->node);
    const struct flight *f = cache_take(s, loop != NULL, loop, t->now_ms, &t->effects);

    if (f && read_load(p, f, out))
        return true;
    if (f)
        cache_lose(s, f->id, t->now_ms, &t->effects);
    return false;
}

int peerage_take(peerage *p, struct peerage_load *out)
{
    struct locked t;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    locked_begin(p, &t);
    bool taken = load_take(p, NULL, &t, out);
    locked_end(p, &t);
    return taken;
}

int peerage_wait_for_load(peerage *p, uint32_t timeout_ms)
{
    uint64_t until_ms = clock_now_ms() + timeout_ms;
    bool in_time = true;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    shell_lock(p);
    while (!p->closed && in_time && p->takes_owed == 0 && !cache_loads_wait(node_cache(p->node), clock_now_ms())) {
        p->takers_parked++;
        in_time = wait_until(&p->take, &p->lock, until_ms);
        p->takers_parked--;
    }
    if (p->takes_owed > 0)      /* a wakeup is owed to one thread, and this is it */
        p->takes_owed--;
    int rc = p->closed ? ERR_CLOSED : in_time;
    pthread_mutex_unlock(&p->lock);
    return rc;
}

unsigned owner_runs_size_pool(peerage *p, unsigned pool_threads)
{
    if (shell_is_foreign(p))
        return 0;
    shell_lock(p);
    cache_set_pool(node_cache(p->node), pool_threads);
    unsigned threads = cache_threads_wanted(node_cache(p->node), clock_now_ms());
    pthread_mutex_unlock(&p->lock);
    return threads;
}

bool owner_runs_hides_failure(peerage *p, uint64_t load_id)
{
    if (shell_is_foreign(p))
        return false;
    shell_lock(p);
    bool hides = cache_hides_failure(node_cache(p->node), load_id, clock_now_ms());
    pthread_mutex_unlock(&p->lock);
    return hides;
}

int peerage_register(peerage *p, const void *loader, size_t bytes, int is_async, uint32_t early_ms)
{
    struct span name = span_of(loader, bytes);
    struct locked t;

    if (shell_is_foreign(p))
        return ERR_FORKED;
    if (bytes < 1 || bytes > LOADER_BYTES_MAX)
        return ERR_TOO_BIG;
    locked_begin(p, &t);
    int rc = cache_register(node_cache(p->node), name, is_async);
    if (rc == 0)
        cache_set_early(node_cache(p->node), name, early_ms);
    locked_end(p, &t);
    return rc;
}

/* Permits. */

struct permit {
    struct map_link of_load;    /* in peerage.permits, by the load's id ... */
    struct list of;             /* ... then in client.permits */
    struct client *client;      /* outlives its permits */
    uint64_t request_id, delete_id, stamp;
    uint64_t connection_id;     /* in client.connections */
    uint8_t kind;               /* the result: LOADED, RAISED, RETURNED */
    uint8_t flags;              /* of a RAISED */
    struct bundle *items;       /* LOADED */
    uint64_t clock;             /* LOADED: when the function returned */
    struct blob *error;         /* RAISED */
    uint32_t error_ttl_ms;
    struct tags error_tags;
    struct span key, channel;   /* into text */
    uint8_t text[];
};

struct permit *permit_new(struct client_question *q)
{
    const struct message *ask = &q->question.ask;
    struct connection *k = q->request.on;
    struct permit *m = mem_zalloc(sizeof *m + ask->key.bytes + ask->channel.bytes);

    if (!m)
        return NULL;
    list_init(&m->of);
    m->client = q->client;
    m->request_id = q->request.id;
    m->delete_id = q->delete_id;
    m->stamp = ask->stamp;
    m->connection_id = k->id;
    m->kind = MESSAGE_RETURNED;
    m->flags = q->permit_flags & MESSAGE_SECOND;
    k->permits++;
    uint8_t *at = m->text;
    m->key = span_copy(ask->key, &at);
    m->channel = span_copy(ask->channel, &at);
    return m;
}

static void free_permit(struct permit *m)
{
    map_remove(&m->client->peerage->permits, &m->of_load);
    list_remove(&m->of);
    bundle_unref(m->items);
    blob_unref(m->error);
    mem_free(m);
}

void permit_add(struct permit *m, uint64_t load_id)
{
    m->client->users++;
    map_add(&m->client->peerage->permits, &m->of_load, load_id);
}

static struct permit *find_permit(struct peerage *p, uint64_t load_id)
{
    struct map_link *l = map_find(&p->permits, load_id);

    return l ? CONTAINER_OF(l, struct permit, of_load) : NULL;
}

void permit_return(struct permit *m)
{
    list_add_tail(&m->client->permits, &m->of);
}

void permit_drop_client(struct client *c)
{
    LIST_FOREACH_SAFE(&c->peerage->permits.all, l) {
        struct permit *m = MAP_ELEMENT(l, struct permit, of_load);
        if (m->client == c)
            free_permit(m);
    }
    while (!list_empty(&c->permits))
        free_permit(CONTAINER_OF(c->permits.next, struct permit, of));
}

static bool queue(const struct permit *m, struct stream *stream)
{
    unsigned count = bundle_count(m->items);
    struct message base = {
        .kind = m->kind,
        .flags = m->kind == MESSAGE_RAISED ? m->flags : m->flags & MESSAGE_DECLINED,
        .request_id = m->request_id,
        .delete_id = m->delete_id,
        .value_type = m->kind == MESSAGE_RAISED ? VALUE_ERROR : 0,
        .stamp = m->kind == MESSAGE_RAISED ? m->stamp : 0,
        .ttl_ms = m->error_ttl_ms,
        .key = m->key,
        .channel = m->channel,
    };

    if (m->kind == MESSAGE_RAISED)
        message_set_tags(&base, &m->error_tags);
    if (!count)
        return stream_queue(stream, &base, m->error, clock_wall_ms()) == 0;
    for (unsigned i = 0; i < count; i++) {
        const struct loaded *item = bundle_at(m->items, i);
        struct message frame = base;
        loaded_describe(item, &frame);
        frame.clock = m->clock;
        if (i > 0)
            frame.key = item->key;
        if (i + 1 < count)
            frame.flags = MESSAGE_MORE;
        if (stream_queue(stream, &frame, item->blob, clock_wall_ms()) < 0)
            return false;
    }
    return true;
}

void permit_send_all(struct list *permits)
{
    while (!list_empty(permits)) {
        struct permit *m = CONTAINER_OF(permits->next, struct permit, of);
        struct connection *k = connections_find(&m->client->connections, m->connection_id);
        if (k) {
            k->permits--;
            if (!queue(m, k->stream))
                connection_end(k, CONNECTION_BROKEN);   /* the owner then takes the permit back */
            connection_flush_later(k);
        }
        free_permit(m);
    }
}

/* Results of loads. */

static _Atomic(void (*)(void *)) release_object;

void peerage_set_release(void (*release)(void *object))
{
    atomic_store(&release_object, release);
}

void item_release(void *object)
{
    void (*release)(void *) = atomic_load(&release_object);

    if (object && release)
        release(object);
}

/* Takes the object, even if it fails. NULL: out of memory. */
static struct blob *blob_with(struct span bytes, void *object)
{
    struct blob *b = object ? blob_alias(bytes, object, item_release) : blob_copy(bytes);

    if (!b)
        item_release(object);
    return b;
}

/* False: there are too many. */
static bool read_tags(struct peerage *p, const struct peerage_item *item, struct tags *out)
{
    const char *at = item->tags, *end = item->tags_bytes ? at + item->tags_bytes : at;

    while (at < end) {
        const char *comma = memchr(at, ',', (size_t)(end - at)), *stop = comma ? comma : end;
        if (out->count == TAGS_MAX)
            return false;
        out->at[out->count++] = cache_channel_hash(node_cache(p->node),
                                                   span_of(at, (size_t)(stop - at)));
        at = comma ? comma + 1 : end;
    }
    return true;
}

int item_read(struct peerage *p, const struct peerage_item *item, struct loaded *out)
{
    *out = (struct loaded){
        .key = span_of(item->key, item->key_bytes),
        .value_type = (uint8_t)item->value_type,
        .stale_ms = item->stale_ms,
    };
    out->ttl_ms = message_split_ttl(item->ttl_ms == UINT32_MAX ? NEVER_MS : item->ttl_ms, &out->ttl_more_s);
    if (item->key_bytes > KEY_BYTES_MAX || item->value_type < 0 ||
        item->value_type >= VALUE_TYPE_COUNT || !read_tags(p, item, &out->tags)) {
        item_release(item->object);
        return ERR_TOO_BIG;
    }
    out->blob = blob_with(span_of(item->at, item->bytes), item->object);
    return out->blob ? 0 : ERR_NOMEM;
}

/* Under the lock: the permit's client sends this result to the node that gave the permit. Out of
 * memory: the next waiter there loads. */
static void report(struct permit *m, const struct loaded *items, unsigned count, struct blob *error,
                   uint32_t error_ttl_ms)
{
    m->items = items ? bundle_new(items, count) : NULL;
    m->error = blob_ref(error);
    m->error_ttl_ms = error_ttl_ms;
    m->kind = m->items ? MESSAGE_LOADED : error ? MESSAGE_RAISED : MESSAGE_RETURNED;
    map_remove(&m->client->peerage->permits, &m->of_load);
    permit_return(m);
}

/* A load has ended with items, an error, or nothing. */
struct ending {
    uint64_t load_id;
    struct loaded *items;
    unsigned count;
    struct blob *error;
    uint32_t negative_ttl_ms;
    struct client *to_drive;    /* afterwards: it has the result and no thread, so call client_return */
};

/* Under the lock: the client has a result to send. True: this thread must drive it. */
static bool alert(struct client *c, struct locked *t)
{
    if (!c->is_loop && !c->is_driven) {
        c->is_driven = true;
        return true;
    }
    c->users--;
    locked_wake(t, &c->queue);
    return false;
}

/* Under the lock: tell core, and the owner if it gave the permit; but not if another caller of this
 * process now tries by the same permit. ERR_TOO_BIG: the items stay in this process. */
static int tell_end(struct peerage *p, struct ending *e, struct locked *t)
{
    struct cache *s = node_cache(p->node);
    bool goes_on = false, too_big = false;

    for (unsigned i = 0; i < e->count; i++)
        too_big |= e->items[i].blob->bytes > FRAME_BYTES_MAX - HEAD_BYTES_MAX;
    cache_stamp_load(s, e->load_id, e->items, e->count);
    if (e->items)
        cache_finish(s, e->load_id, e->items, e->count, t->now_ms, &t->effects);
    else if (e->error)
        goes_on = cache_fail(s, e->load_id, e->error, e->negative_ttl_ms, t->now_ms, &t->effects);
    else
        goes_on = cache_lose(s, e->load_id, t->now_ms, &t->effects);
    struct permit *permit = find_permit(p, e->load_id);
    if (permit && goes_on) {
        permit->flags &= (uint8_t)~MESSAGE_DECLINED;
        permit->flags |= e->error ? MESSAGE_SECOND : 0;
    } else if (permit) {
        permit->clock = cache_clock(s, t->now_ms);
        report(permit, too_big ? NULL : e->items, e->count, e->error, e->negative_ttl_ms);
        e->to_drive = alert(permit->client, t) ? permit->client : NULL;
    }
    return too_big ? ERR_TOO_BIG : 0;
}

static int end_loads(struct peerage *p, struct ending *endings, unsigned count)
{
    struct locked t;
    int rc = 0;

    locked_begin(p, &t);
    for (unsigned i = 0; i < count; i++)
        rc = tell_end(p, &endings[i], &t) < 0 ? ERR_TOO_BIG : rc;
    locked_end(p, &t);
    for (unsigned i = 0; i < count; i++) {
        if (endings[i].to_drive)
            client_return(endings[i].to_drive);
    }
    return rc;
}

int peerage_finish(peerage *p, uint64_t load_id, const struct peerage_item *items, unsigned count)
{
    bool foreign = shell_is_foreign(p);
    struct loaded *loaded = foreign || !count ? NULL : mem_zalloc(count * sizeof *loaded);
    int rc = foreign ? ERR_FORKED : !count ? ERR_MISSING : loaded ? 0 : ERR_NOMEM;

    for (unsigned i = 0; i < count; i++) {
        if (rc < 0)
            item_release(items[i].object);
        else
            rc = item_read(p, &items[i], &loaded[i]);
    }
    if (rc == 0)
        rc = end_loads(p, &(struct ending){.load_id = load_id, .items = loaded, .count = count}, 1);
    else
        peerage_lose(p, load_id);
    for (unsigned i = 0; loaded && i < count; i++)
        blob_unref(loaded[i].blob);
    mem_free(loaded);
    return rc;
}

/* So many loads end under one lock, with values that a connection's queue can hold. */
#define ENDINGS_MAX 128u
#define ENDINGS_BYTES (1u << 20)

int peerage_finish_batch(peerage *p, const uint64_t *load_ids, const struct peerage_item *items, unsigned count)
{
    struct ending endings[ENDINGS_MAX];
    struct loaded loaded[ENDINGS_MAX];
    int first_rc = 0;

    if (shell_is_foreign(p)) {
        for (unsigned i = 0; i < count; i++)
            item_release(items[i].object);
        return ERR_FORKED;
    }
    for (unsigned at = 0; at < count;) {
        unsigned taken = 0;
        for (size_t bytes = 0; at < count && taken < ENDINGS_MAX && bytes < ENDINGS_BYTES; at++, taken++) {
            int rc = item_read(p, &items[at], &loaded[taken]);
            endings[taken] = (struct ending){.load_id = load_ids[at], .items = rc ? NULL : &loaded[taken], .count = !rc};
            first_rc = first_rc ? first_rc : rc;
            bytes += items[at].bytes;
        }
        int rc = end_loads(p, endings, taken);
        first_rc = first_rc ? first_rc : rc;
        while (taken > 0)
            blob_unref(loaded[--taken].blob);
    }
    return first_rc;
}

void peerage_expect_error(peerage *p, uint64_t load_id)
{
    if (shell_is_foreign(p))
        return;
    shell_lock(p);
    cache_expect_error(node_cache(p->node), load_id);
    struct permit *permit = find_permit(p, load_id);
    if (permit)
        permit->flags |= MESSAGE_EXPECTED | MESSAGE_SECOND;
    pthread_mutex_unlock(&p->lock);
}

void owner_runs_decline(peerage *p, uint64_t load_id)
{
    if (shell_is_foreign(p))
        return;
    shell_lock(p);
    cache_decline(node_cache(p->node), load_id);
    struct permit *permit = find_permit(p, load_id);
    if (permit)
        permit->flags |= MESSAGE_DECLINED;
    pthread_mutex_unlock(&p->lock);
}

void peerage_tag_error(peerage *p, uint64_t load_id, const char *tags, size_t tags_bytes)
{
    struct tags hashed = {.count = 0};

    if (shell_is_foreign(p) || !read_tags(p, &(struct peerage_item){.tags = tags, .tags_bytes = tags_bytes}, &hashed))
        return;
    shell_lock(p);
    cache_tag_error(node_cache(p->node), load_id, &hashed);
    struct permit *permit = find_permit(p, load_id);
    if (permit)
        permit->error_tags = hashed;
    pthread_mutex_unlock(&p->lock);
}

int peerage_has_older(peerage *p, uint64_t load_id)
{
    struct locked t;

    if (shell_is_foreign(p))
        return 0;
    locked_begin(p, &t);
    bool has_older = cache_has_older(node_cache(p->node), load_id, t.now_ms);
    locked_end(p, &t);
    return has_older;
}

static_assert(sizeof(struct basis) == sizeof(struct peerage_basis), "struct peerage_basis");

int peerage_basis_of(peerage *p, uint64_t load_id, struct peerage_basis *out)
{
    struct basis basis = {.version = 0};
    struct locked t;

    if (shell_is_foreign(p))
        return 0;
    locked_begin(p, &t);
    bool is_known = cache_basis(node_cache(p->node), load_id, t.now_ms, &basis);
    locked_end(p, &t);
    memcpy(out, &basis, sizeof basis);
    return is_known;
}

int peerage_basis_holds(peerage *p, uint64_t load_id, const struct peerage_basis *then, const char *tags,
                        size_t tags_bytes)
{
    struct tags hashed = {.count = 0};
    struct basis basis;
    struct locked t;

    if (shell_is_foreign(p) || !read_tags(p, &(struct peerage_item){.tags = tags, .tags_bytes = tags_bytes}, &hashed))
        return 0;
    memcpy(&basis, then, sizeof basis);
    locked_begin(p, &t);
    bool holds = cache_basis_holds(node_cache(p->node), load_id, &basis, hashed, t.now_ms);
    locked_end(p, &t);
    return holds;
}

/* The time in the versions that this node would make now. */
static uint64_t clock_ms(peerage *p, const struct locked *t)
{
    return t->now_ms + replication_ahead_ms(node_replication(p->node));
}

uint64_t peerage_moment(peerage *p)
{
    struct locked t;

    if (shell_is_foreign(p))
        return 0;
    locked_begin(p, &t);
    struct cache *s = node_cache(p->node);
    uint64_t moment = max_u64(cache_last_invalidation(s), replication_version_at(clock_ms(p, &t) - cache_unheard_ms(s)));
    locked_end(p, &t);
    return moment;
}

int peerage_invalidated_since(peerage *p, uint64_t moment, const struct peerage_ask *name, uint64_t load_id,
                              const char *tags, size_t tags_bytes)
{
    struct span key = span_of(name->key, name->key_bytes);
    struct since since = {.key = key, .channel = name->channel_bytes ? span_of(name->channel, name->channel_bytes) : key,
                          .version = moment};
    struct locked t;

    if (shell_is_foreign(p) || !read_tags(p, &(struct peerage_item){.tags = tags, .tags_bytes = tags_bytes}, &since.tags))
        return 1;
    locked_begin(p, &t);
    since.age_ms = clock_ms(p, &t) - min_u64(clock_ms(p, &t), replication_version_ms(moment));
    bool is_invalidated = cache_invalidated_since(node_cache(p->node), &since, load_id, t.now_ms);
    locked_end(p, &t);
    return is_invalidated;
}

int peerage_fail(peerage *p, uint64_t load_id, const void *error, size_t bytes, void *object,
                 uint32_t negative_ttl_ms)
{
    if (shell_is_foreign(p) || bytes > FRAME_BYTES_MAX - HEAD_BYTES_MAX) {
        item_release(object);
        int rc = peerage_lose(p, load_id);
        return rc < 0 ? rc : ERR_TOO_BIG;
    }
    struct blob *blob = blob_with(span_of(error, bytes), object);
    struct ending ending = {.load_id = load_id, .error = blob, .negative_ttl_ms = negative_ttl_ms};
    end_loads(p, &ending, 1);       /* out of memory: the load is lost */
    blob_unref(blob);
    return blob ? 0 : ERR_NOMEM;
}

int peerage_lose(peerage *p, uint64_t load_id)
{
    return shell_is_foreign(p) ? ERR_FORKED : end_loads(p, &(struct ending){.load_id = load_id}, 1);
}

uint64_t peerage_last_invalidations(peerage *p, const struct peerage_ask *names, size_t count, uint64_t *versions)
{
    struct locked t;

    if (shell_is_foreign(p)) {
        memset(versions, 0, count * sizeof *versions);
        return 0;
    }
    locked_begin(p, &t);
    for (size_t i = 0; i < count; i++) {
        struct span key = span_of(names[i].key, names[i].key_bytes);
        struct span channel = names[i].channel_bytes ? span_of(names[i].channel, names[i].channel_bytes) : key;
        versions[i] = cache_last_invalidation_of(node_cache(p->node), key, channel, t.now_ms);
    }
    uint64_t applied = replication_writes_applied(node_replication(p->node));
    locked_end(p, &t);
    return applied;
}

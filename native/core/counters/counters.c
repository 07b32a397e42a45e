/* Counters (see counters.h): a table of records, and a list of them in the order of their last
 * change. Each change takes the next version and moves its record to the end. So if a node was told
 * everything up to version v, the news for it lies behind v.
 */
#include "core/counters/counters.h"

#include "core/base/errors.h"
#include "core/base/map.h"
#include "core/base/memory.h"
#include "core/base/siphash.h"

#define TICK_STEPS 64u          /* records that a tick checks, at least */
#define ADD_STEPS 2u            /* and a new record */
#define FULL_STEPS 16u          /* and a new record without room */
#define PAGE_STEPS 4096u        /* records that one page may walk */
#define FLAG_ANSWER 1u
#define RECORD_FIXED_BYTES 17u

struct count {
    uint64_t node_id, count;
};

/* The total is `own` + the higher of `others` and `owner_sum`. */
struct counter_record {
    struct map_link link;
    struct list changed;        /* in counter_table.changed */
    struct list route;          /* in counter_table.routed or counter_table.unrouted */
    uint64_t version;           /* of the last change */
    uint64_t own_version;       /* of the last change of `own`, 0: none */
    uint64_t handoff_version;   /* since when a new owner needs the others' counts, 0: none */
    uint64_t window, own;
    uint64_t others;            /* the sum of `counts` */
    uint64_t owner_sum;         /* the highest sum of all others that an owner told */
    uint64_t owners[2];         /* the key's owner and its backup, 0: none */
    struct count *counts;       /* of other nodes, by rising node id */
    uint32_t count, room;
    uint32_t window_ms;
    uint16_t key_bytes;
    uint8_t name_bytes;
    bool routed;                /* `owners` are known */
    uint8_t text[];             /* name, key */
};

/* Keys for which the table has no room share a count-min sketch (Cormode and Muthukrishnan, "An
 * Improved Data Stream Summary", J. Algorithms 2005). A key has a cell in each row, and its count
 * is that of the lowest. An add raises only cells that are below the new count (Estan and Varghese,
 * "New Directions in Traffic Measurement", SIGCOMM 2002). So a count may be too high, by one for
 * each 65,536 adds of others or less, but never too low: for a limit that is the safe side. A cell
 * begins anew when the last window that was counted in it has ended. */
#define ROWS 4u
#define ROW_BITS 16u            /* of the hash for each row */

/* 32 bits each, because there are many. A count that does not fit is above every limit. */
struct cell {
    uint32_t count;
    uint32_t end_s;             /* rounded up */
};

struct counter_table {
    struct siphash_key hash_key;
    uint64_t node_id, version;
    struct map records;
    size_t remote;              /* records without a count of this node */
    struct list changed;        /* struct counter_record, by rising version */
    struct list routed, unrouted;       /* are `owners` those of these members? */
    struct list *sweep;         /* the next record to check for its end, or &changed */
    bool through_owners;
    uint64_t members_version;
    uint64_t refused, misplaced, shared;
    struct cell (*sketch)[1u << ROW_BITS];      /* of keys without a record; NULL: none so far */
};

static uint64_t add_up(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

static struct counter_record *record_of(struct list *l)
{
    return CONTAINER_OF(l, struct counter_record, changed);
}

static struct counter_name name_of(const struct counter_record *r)
{
    return (struct counter_name){span_of(r->text, r->name_bytes),
                                 span_of(r->text + r->name_bytes, r->key_bytes), r->window_ms};
}

struct counter_name counter_name_copy(const struct counter_name *n, uint8_t *to)
{
    struct span name = span_copy(n->name, &to), key = span_copy(n->key, &to);

    return (struct counter_name){name, key, n->window_ms};
}

static uint64_t total_of(const struct counter_record *r)
{
    return add_up(r->own, max_u64(r->others, r->owner_sum));
}

static bool has_ended(uint64_t window, uint32_t window_ms, uint64_t wall_ms)
{
    return window < wall_ms / window_ms;
}

struct counter_table *counter_new(uint64_t node_id, const uint8_t hash_key[16])
{
    struct counter_table *t = mem_zalloc(sizeof *t);

    if (!t)
        return NULL;
    map_init(&t->records);
    t->node_id = node_id;
    t->hash_key = siphash_key_of(hash_key);
    list_init(&t->changed);
    list_init(&t->routed);
    list_init(&t->unrouted);
    t->sweep = &t->changed;
    return t;
}

static void free_record(struct counter_record *r)
{
    mem_free(r->counts);
    mem_free(r);
}

void counter_free(struct counter_table *t)
{
    if (!t)
        return;
    LIST_FOREACH_SAFE(&t->changed, l)
        free_record(record_of(l));
    map_deinit(&t->records);
    mem_free(t->sketch);
    mem_free(t);
}

static uint64_t hash(const struct counter_table *t, const struct counter_name *n, uint64_t window)
{
    struct siphash_state s = siphash_begin(&t->hash_key);

    siphash_word(&s, siphash_span(&t->hash_key, n->name));
    siphash_word(&s, siphash_span(&t->hash_key, n->key));
    siphash_word(&s, n->window_ms);
    siphash_word(&s, window);
    return siphash_end(&s);
}

static struct counter_record *find(const struct counter_table *t, const struct counter_name *n,
                                   uint64_t window, uint64_t h)
{
    MAP_FOREACH(&t->records, h, l) {
        struct counter_record *r = CONTAINER_OF(l, struct counter_record, link);
        struct counter_name own = name_of(r);
        if (r->window == window && r->window_ms == n->window_ms &&
            span_equal(own.name, n->name) && span_equal(own.key, n->key))
            return r;
    }
    return NULL;
}

static bool is_remote(const struct counter_record *r) { return r->own == 0; }

static void leave_changed(struct counter_table *t, struct counter_record *r)
{
    if (t->sweep == &r->changed)
        t->sweep = r->changed.next;
    list_remove(&r->changed);
}

static void remove_record(struct counter_table *t, struct counter_record *r)
{
    map_remove(&t->records, &r->link);
    leave_changed(t, r);
    list_remove(&r->route);
    t->remote -= is_remote(r);
    free_record(r);
}

static void remove_ended(struct counter_table *t, uint64_t wall_ms, size_t steps)
{
    for (; steps > 0 && t->records.count; steps--) {
        if (t->sweep == &t->changed)
            t->sweep = t->changed.next;
        struct counter_record *r = record_of(t->sweep);
        if (has_ended(r->window, r->window_ms, wall_ms))
            remove_record(t, r);
        else
            t->sweep = t->sweep->next;
    }
}

/* A quarter of the table is for keys that this node counts itself. */
static bool has_room(const struct counter_table *t, bool remote)
{
    return t->records.count < COUNTER_KEYS_MAX && (!remote || t->remote < COUNTER_KEYS_MAX / 4 * 3);
}

/* The record has news: give it the next version. */
static void touch(struct counter_table *t, struct counter_record *r)
{
    r->version = ++t->version;
    leave_changed(t, r);
    list_add_tail(&t->changed, &r->changed);
}

static void set_own(struct counter_table *t, struct counter_record *r, uint64_t own)
{
    t->remote -= is_remote(r);
    r->own = own;
    t->remote += is_remote(r);
}

static struct cell *cell_of(const struct counter_table *t, uint64_t h, unsigned row)
{
    return &t->sketch[row][h >> row * ROW_BITS & ((1u << ROW_BITS) - 1)];
}

/* The sketch's count of a key without a record. */
static uint64_t shared_count(const struct counter_table *t, uint64_t h, uint64_t wall_ms)
{
    uint32_t count = UINT32_MAX;

    for (unsigned row = 0; t->sketch && row < ROWS; row++) {
        const struct cell *c = cell_of(t, h, row);
        count = (uint32_t)min_u64(count, wall_ms / 1000 < c->end_s ? c->count : 0);
    }
    return !t->sketch ? 0 : count == UINT32_MAX ? UINT64_MAX : count;
}

/* Find or make. `remote`: this node has nothing to add to it now. */
static int obtain(struct counter_table *t, const struct counter_name *n, uint64_t window,
                  bool remote, uint64_t wall_ms, struct counter_record **out)
{
    uint64_t h = hash(t, n, window);
    struct counter_record *r = find(t, n, window, h);

    *out = r;
    if (r)
        return ERR_OK;
    remove_ended(t, wall_ms, has_room(t, remote) ? ADD_STEPS : FULL_STEPS);
    if (!has_room(t, remote))
        return ERR_FULL;
    r = mem_zalloc(sizeof *r + n->name.bytes + n->key.bytes);
    if (!r)
        return ERR_NOMEM;
    r->window = window;
    r->window_ms = n->window_ms;
    r->name_bytes = (uint8_t)n->name.bytes;
    r->key_bytes = (uint16_t)n->key.bytes;
    counter_name_copy(n, r->text);
    list_init(&r->changed);
    list_add_tail(t->through_owners ? &t->unrouted : &t->routed, &r->route);
    map_add(&t->records, &r->link, h);
    t->remote++;
    touch(t, r);
    set_own(t, r, shared_count(t, h, wall_ms));     /* there was no room for it until now */
    r->own_version = r->own ? r->version : 0;
    *out = r;
    return ERR_OK;
}

static bool is_valid(const struct counter_name *n)
{
    return n->window_ms > 0 && n->name.bytes <= COUNTER_NAME_BYTES_MAX &&
           n->key.bytes <= KEY_BYTES_MAX;
}

static bool is_above(uint64_t total, uint64_t amount, uint64_t limit)
{
    return limit != UINT64_MAX && add_up(total, amount) > limit;
}

/* As counter_add, for a key without a record. */
static int add_shared(struct counter_table *t, const struct counter_name *n, uint64_t amount,
                      uint64_t limit, uint64_t wall_ms, uint64_t *total, bool *added)
{
    uint64_t window = counter_window(n, wall_ms), h = hash(t, n, window);

    if (!t->sketch && !(t->sketch = mem_zalloc(ROWS * sizeof *t->sketch)))
        return ERR_NOMEM;
    *total = shared_count(t, h, wall_ms);
    *added = !is_above(*total, amount, limit);
    if (!*added || amount == 0)
        return ERR_OK;
    t->shared++;
    *total = add_up(*total, amount);
    for (unsigned row = 0; row < ROWS; row++) {
        struct cell *c = cell_of(t, h, row);
        uint64_t here = wall_ms / 1000 < c->end_s ? c->count : 0;
        uint64_t end_s = here ? c->end_s : 0;
        c->count = (uint32_t)min_u64(max_u64(here, *total), UINT32_MAX);
        c->end_s = (uint32_t)max_u64(end_s, (window + 1) * n->window_ms / 1000 + 1);
    }
    return ERR_OK;
}

int counter_add(struct counter_table *t, const struct counter_name *n, uint64_t amount,
                uint64_t limit, uint64_t wall_ms, uint64_t *total, bool *added)
{
    struct counter_record *r;

    *total = 0;
    *added = false;
    if (!is_valid(n))
        return ERR_TOO_BIG;
    int rc = obtain(t, n, counter_window(n, wall_ms), false, wall_ms, &r);
    if (rc == ERR_FULL)
        return add_shared(t, n, amount, limit, wall_ms, total, added);
    if (rc)
        return rc;
    touch(t, r);        /* even if the request is refused, this node needs to know the key's sum */
    *added = !is_above(total_of(r), amount, limit);
    if (*added && amount > 0) {
        set_own(t, r, add_up(r->own, amount));
        r->own_version = r->version;
    }
    *total = total_of(r);
    return ERR_OK;
}

uint64_t counter_total(struct counter_table *t, const struct counter_name *n, uint64_t window,
                       uint64_t wall_ms)
{
    struct counter_record *r;

    if (!is_valid(n) || has_ended(window, n->window_ms, wall_ms))
        return 0;
    if (!t->through_owners)
        r = find(t, n, window, hash(t, n, window));
    else if (obtain(t, n, window, true, wall_ms, &r) == ERR_OK)
        touch(t, r);
    return r ? total_of(r) : shared_count(t, hash(t, n, window), wall_ms);
}

void counter_visit(const struct counter_table *t, const struct counter_name *n, uint64_t window,
                   counter_visitor *visit, void *context)
{
    LIST_FOREACH(&t->records.all, l) {
        const struct counter_record *r = MAP_ELEMENT(l, struct counter_record, link);
        struct counter_name own = name_of(r);
        if (r->window == window && r->window_ms == n->window_ms && span_equal(own.name, n->name))
            visit(context, own.key, total_of(r));
    }
}

static bool is_owner(const struct counter_record *r, uint64_t node_id)
{
    return r->routed && (r->owners[0] == node_id || r->owners[1] == node_id);
}

/* Set a record's owners, or none if its counts go to everyone. New receivers need each node's own
 * count, and the others' counts from a former owner. */
static void route(struct counter_table *t, struct counter_record *r, counter_owners_of *owners_of,
                  void *context)
{
    uint64_t owners[2] = {0, 0};
    bool was_ours = is_owner(r, t->node_id), moved = !r->routed || !owners_of;

    if (owners_of)
        owners_of(context, name_of(r).key, owners);
    for (unsigned i = 0; i < 2; i++)
        moved |= owners[i] != 0 && !is_owner(r, owners[i]);
    r->routed = owners_of != NULL;
    memcpy(r->owners, owners, sizeof owners);
    if (!moved)
        return;
    touch(t, r);
    if (was_ours)
        r->handoff_version = r->version;
    if (!owners_of)
        r->own_version = r->version;
}

bool counter_route(struct counter_table *t, uint64_t members_version, counter_owners_of *owners_of,
                   void *context, unsigned steps)
{
    bool through_owners = owners_of != NULL;

    if (through_owners != t->through_owners ||
        (through_owners && members_version != t->members_version))
        list_move_all(&t->unrouted, &t->routed);
    t->through_owners = through_owners;
    t->members_version = members_version;
    for (; steps > 0 && !list_empty(&t->unrouted); steps--) {
        struct counter_record *r = CONTAINER_OF(t->unrouted.next, struct counter_record, route);
        list_remove(&r->route);
        list_add_tail(&t->routed, &r->route);
        route(t, r, owners_of, context);
    }
    return !list_empty(&t->unrouted);
}

/* Write a record's head, if there is room for it and its counts. */
static bool put_head(struct writer *w, const struct counter_name *n, uint64_t window, size_t counts)
{
    if (writer_room(w) < RECORD_FIXED_BYTES + n->name.bytes + n->key.bytes +
                             counts * sizeof(struct count))
        return false;
    put_u8(w, (uint8_t)n->name.bytes);
    put_u16(w, (uint16_t)n->key.bytes);
    put_u32(w, n->window_ms);
    put_u64(w, window);
    put_u16(w, (uint16_t)counts);
    put_span(w, n->name);
    put_span(w, n->key);
    return true;
}

static void put_count(struct writer *w, uint64_t node_id, uint64_t count)
{
    put_u64(w, node_id);
    put_u64(w, count);
}

/* Does this page carry the others' counts of the record? */
static bool needs_others(const struct counter_record *r, const struct counter_page *p)
{
    return p->of_all || r->handoff_version > p->since;
}

/* Does this page carry the record? *counts: how many counts of it. */
static bool needs(const struct counter_table *t, const struct counter_record *r,
                  const struct counter_page *p, size_t *counts)
{
    *counts = (r->own > 0) + (needs_others(r, p) ? r->count : 0);
    if (t->through_owners && !p->of_all)
        return is_owner(r, p->receiver);    /* a record without a count asks for the sum */
    return *counts > 0 && (needs_others(r, p) || r->own_version > p->since);
}

/* The first record that changed after `since`. */
static struct list *first_after(struct counter_table *t, uint64_t since)
{
    struct list *at = since ? &t->changed : t->changed.next;

    while (since && at->prev != &t->changed && record_of(at->prev)->version > since)
        at = at->prev;
    return at;
}

uint64_t counter_encode(struct counter_table *t, const struct counter_page *p, uint64_t wall_ms,
                        struct writer *w, bool *more)
{
    bool asks = t->through_owners && !p->of_all;
    struct list *head = &t->changed, *at = first_after(t, p->since);
    uint64_t upto = p->since;

    assert(writer_bytes(w) == 0 && writer_room(w) >= COUNTER_PAGE_BYTES);
    put_u8(w, asks ? FLAG_ANSWER : 0);
    for (unsigned steps = 0; at != head && steps < PAGE_STEPS; steps++, at = at->next) {
        const struct counter_record *r = record_of(at);
        struct counter_name n = name_of(r);
        size_t counts;
        if (!has_ended(r->window, r->window_ms, wall_ms) && needs(t, r, p, &counts)) {
            if (!put_head(w, &n, r->window, counts))
                break;
            if (r->own > 0)
                put_count(w, t->node_id, r->own);
            for (uint32_t i = 0; needs_others(r, p) && i < r->count; i++)
                put_count(w, r->counts[i].node_id, r->counts[i].count);
        }
        upto = r->version;
    }
    if (writer_bytes(w) == 1)
        w->at = w->begin;       /* nothing to tell */
    *more = at != head;
    return *more ? upto : t->version;
}

/* Read one record's head. False: malformed. */
static bool take_head(struct reader *in, struct counter_name *n, uint64_t *window, uint16_t *counts)
{
    size_t name_bytes = take_u8(in), key_bytes = take_u16(in);

    n->window_ms = take_u32(in);
    *window = take_u64(in);
    *counts = take_u16(in);
    n->name = take_span(in, name_bytes);
    n->key = take_span(in, key_bytes);
    return !in->failed && is_valid(n) && *counts <= COUNTER_NODES_MAX;
}

static bool is_well_formed(struct span page)
{
    struct reader in = reader_of(page);

    if (page.bytes > COUNTER_PAGE_BYTES || take_u8(&in) & ~FLAG_ANSWER)
        return false;
    while (!in.failed && reader_left(&in)) {
        struct counter_name n;
        uint64_t window;
        uint16_t counts;
        if (!take_head(&in, &n, &window, &counts))
            return false;
        take_span(&in, counts * sizeof(struct count));
    }
    return take_done(&in);
}

/* The place of a node's count, or where it would go. */
static uint32_t seek(const struct counter_record *r, uint64_t node_id)
{
    uint32_t low = 0, high = r->count;

    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (r->counts[middle].node_id < node_id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool make_place(struct counter_record *r, uint32_t at, uint64_t node_id)
{
    struct count *counts;

    if (r->count == COUNTER_NODES_MAX - 1 ||    /* with this node's own a page is full */
        !(counts = mem_room(r->counts, r->count, &r->room, sizeof *counts)))
        return false;
    r->counts = counts;
    memmove(counts + at + 1, counts + at, (r->count - at) * sizeof *counts);
    counts[at] = (struct count){node_id, 0};
    r->count++;
    return true;
}

static void merge_count(struct counter_table *t, struct counter_record *r, uint64_t node_id,
                        uint64_t count)
{
    if (node_id == 0) {
        r->owner_sum = max_u64(r->owner_sum, count);
        return;
    }
    if (node_id == t->node_id) {    /* this node forgot it when its clock was set back */
        if (count > r->own)
            set_own(t, r, count);
        return;
    }
    uint32_t at = seek(r, node_id);
    if ((at == r->count || r->counts[at].node_id != node_id) && !make_place(r, at, node_id)) {
        t->refused++;
        return;
    }
    if (count > r->counts[at].count) {
        r->others = add_up(r->others, count - r->counts[at].count);
        r->counts[at].count = count;
    }
}

bool counter_merge(struct counter_table *t, struct span page, uint64_t wall_ms)
{
    struct reader in = reader_of(page);

    if (!is_well_formed(page))
        return false;
    take_u8(&in);
    while (reader_left(&in)) {
        struct counter_name n;
        struct counter_record *r = NULL;
        uint64_t window;
        uint16_t counts;
        take_head(&in, &n, &window, &counts);
        if (has_ended(window, n.window_ms, wall_ms) ||
            window > (wall_ms + CLOCK_SKEW_MS_MAX) / n.window_ms)
            t->misplaced++;
        else if (counts > 0 && obtain(t, &n, window, true, wall_ms, &r) == ERR_FULL)
            t->refused++;       /* its sender still counts it */
        for (; counts > 0; counts--) {
            uint64_t node_id = take_u64(&in), count = take_u64(&in);
            if (r)
                merge_count(t, r, node_id, count);
        }
    }
    return true;
}

bool counter_wants_answer(struct span page)
{
    return page.bytes > 0 && (page.at[0] & FLAG_ANSWER);
}

void counter_answer(const struct counter_table *t, struct span page, uint64_t sender_id,
                    struct writer *w)
{
    struct reader in = reader_of(page);

    take_u8(&in);
    put_u8(w, 0);
    while (reader_left(&in)) {
        struct counter_name n;
        uint64_t window;
        uint16_t counts;
        take_head(&in, &n, &window, &counts);
        take_span(&in, counts * sizeof(struct count));
        const struct counter_record *r = find(t, &n, window, hash(t, &n, window));
        uint64_t sum = r ? r->own : 0;
        for (uint32_t i = 0; r && i < r->count; i++)
            if (r->counts[i].node_id != sender_id)
                sum = add_up(sum, r->counts[i].count);
        if (sum == 0)
            continue;
        if (!put_head(w, &n, window, 1))
            return;     /* the sender asks again */
        put_count(w, 0, sum);
    }
}

void counter_tick(struct counter_table *t, uint64_t wall_ms)
{
    remove_ended(t, wall_ms, TICK_STEPS + t->records.count / 8);
}

void counter_stats(const struct counter_table *t, struct counter_stats *out)
{
    *out = (struct counter_stats){t->records.count, t->refused, t->misplaced, t->shared};
}

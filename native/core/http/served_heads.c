/* See served_heads.h. */
#include "core/http/served_heads.h"

#include "core/base/memory.h"
#include "core/base/siphash.h"
#include "core/http/dates.h"

#define READERS_MAX 64u         /* so many readers of one file may run at once */
#define DATE_ERROR_S 2.0        /* the difference of two dates in headers may be wrong by this much */

/* A version that HEADs from the cache have shown, and how many readers may still believe in it. */
struct belief {
    struct http_version version;
    unsigned readers;
};

/* The record of a URL or an origin, identified only by its hash. For an origin, only the record's existence matters. */
struct served_head {
    struct map_link link;
    struct belief unchecked;    /* the upstream has neither confirmed nor contradicted it */
    struct belief outdated;
    double served_at;           /* when the cache last showed the unchecked version */
    bool has_later_head;        /* a HEAD has shown a later version than the outdated one */
    bool is_sizeless;
};

static uint64_t hash_of_origin(struct http_address address) { return siphash_span(&(struct siphash_key){0}, address.origin); }

/* A signature of AWS differs for each request, so it can't tell one reader from another. */
static bool names_reader(struct http_header h)
{
    return span_equal(h.name, TEXT("cookie")) || span_equal(h.name, TEXT("x-api-key")) ||
           (span_equal(h.name, TEXT("authorization")) && !text_starts(h.value, TEXT("AWS")));
}

/* Hash the URL and the credentials, since one URL may be another file for each user. */
static uint64_t hash_of_url(struct http_address address)
{
    struct span target = address.url;

    for (unsigned slashes = 0; slashes < 3; slashes++)
        text_take(&target, '/');
    uint64_t hash = siphash_span(&(struct siphash_key){hash_of_origin(address), 1}, target);
    struct http_headers headers = address.request->headers;
    for (size_t i = 0; i < headers.count; i++)
        hash += names_reader(headers.at[i]) ? siphash_span(&(struct siphash_key){0}, headers.at[i].value) : 0;
    return hash;
}

static void lock(struct http_served_heads *heads)
{
    while (atomic_exchange_explicit(&heads->is_locked, true, memory_order_acquire))
        continue;
    if (!heads->records.buckets)
        map_init(&heads->records);
}

static void unlock(struct http_served_heads *heads) { atomic_store_explicit(&heads->is_locked, false, memory_order_release); }

/* Return a record, which is then the most recently used one, or NULL. */
static struct served_head *find(struct http_served_heads *heads, uint64_t hash)
{
    struct map_link *link = map_find(&heads->records, hash);

    if (!link)
        return NULL;
    list_remove(&link->of);
    list_add_tail(&heads->records.all, &link->of);
    return CONTAINER_OF(link, struct served_head, link);
}

static void forget_oldest(struct http_served_heads *heads)
{
    struct served_head *oldest = MAP_ELEMENT(heads->records.all.next, struct served_head, link);

    map_remove(&heads->records, &oldest->link);
    mem_free(oldest);
}

static struct served_head *find_or_add(struct http_served_heads *heads, uint64_t hash)
{
    struct served_head *record = find(heads, hash);

    if (record || !(record = mem_zalloc(sizeof *record)))
        return record;
    if (heads->records.count == HTTP_SERVED_URLS_MAX)
        forget_oldest(heads);
    map_add(&heads->records, &record->link, hash);
    return record;
}

void http_served_heads_clear(struct http_served_heads *heads)
{
    lock(heads);
    while (heads->records.count)
        forget_oldest(heads);
    map_deinit(&heads->records);
    map_init(&heads->records);
    heads->has_sizeless = heads->has_hits = false;
    unlock(heads);
}

/* Origins. */

bool http_served_heads_note_unpinned(struct http_served_heads *heads, struct http_address address)
{
    lock(heads);
    bool is_noted = find_or_add(heads, hash_of_origin(address));
    unlock(heads);
    return is_noted;
}

bool http_served_heads_has_unpinned(struct http_served_heads *heads, struct http_address address)
{
    lock(heads);
    bool has_unpinned = find(heads, hash_of_origin(address));
    unlock(heads);
    return has_unpinned;
}

/* HEADs. */

bool http_served_heads_note_sizeless(struct http_served_heads *heads, struct http_address address)
{
    uint64_t hash = hash_of_url(address);

    lock(heads);
    struct served_head *record = find_or_add(heads, hash);
    if (record)
        heads->has_sizeless = record->is_sizeless = true;
    unlock(heads);
    return record;
}

bool http_served_heads_is_sizeless(struct http_served_heads *heads, struct http_address address)
{
    if (!atomic_load_explicit(&heads->has_sizeless, memory_order_relaxed))
        return false;
    uint64_t hash = hash_of_url(address);
    lock(heads);
    struct served_head *record = find(heads, hash);
    bool is_sizeless = record && record->is_sizeless;
    unlock(heads);
    return is_sizeless;
}

static enum http_likeness compare(const struct belief *belief, struct http_version version)
{
    return belief->readers ? http_compare_versions(belief->version, version) : HTTP_INCOMPARABLE;
}

static void outdate(struct served_head *record)
{
    record->outdated = record->unchecked;
    record->unchecked.readers = 0;
    record->has_later_head = false;
}

static void note_head(struct served_head *record, struct http_version version, bool is_from_cache)
{
    enum http_likeness likeness = compare(&record->unchecked, version);

    if (likeness == HTTP_OTHER_VERSION)
        outdate(record);
    record->has_later_head |= compare(&record->outdated, version) == HTTP_OTHER_VERSION;
    if (is_from_cache)
        record->unchecked = (struct belief){version, (unsigned)min_size(record->unchecked.readers + 1, READERS_MAX)};
    else if (likeness == HTTP_SAME_VERSION)
        record->unchecked.readers = 0;
}

bool http_served_heads_note(struct http_served_heads *heads, struct http_address address, struct http_version version, bool is_from_cache)
{
    uint64_t hash = hash_of_url(address);

    lock(heads);
    struct served_head *record = is_from_cache ? find_or_add(heads, hash) : find(heads, hash);
    if (record)
        note_head(record, version, is_from_cache);
    if (record && is_from_cache) {
        record->served_at = address.began_at;
        heads->has_hits = true;
    }
    unlock(heads);
    return record || !is_from_cache;
}

void http_served_heads_note_write(struct http_served_heads *heads, struct http_address address)
{
    if (!atomic_load_explicit(&heads->has_hits, memory_order_relaxed))
        return;
    uint64_t hash = hash_of_url(address);
    lock(heads);
    struct served_head *record = find(heads, hash);
    if (record)
        record->unchecked.readers = record->outdated.readers = 0;
    unlock(heads);
}

/* Ranges. */

/* Return whether a range comes from a reader who relies on the outdated size. A reader who knows the new size may stop
 * there too, but only after a whole number of equal blocks. */
static bool stops_at_outdated_size(const struct served_head *record, struct http_range asked, struct http_version present)
{
    int64_t bytes = record->outdated.version.bytes;

    if (!record->outdated.readers || asked.last == HTTP_NO_NUMBER || asked.last + 1 != bytes || present.bytes == bytes)
        return false;
    return !(record->has_later_head && asked.first > 0 && asked.first % (bytes - asked.first) == 0);
}

/* Return whether the file has changed within the last `since_s`. Both dates are the upstream's, so no skew matters. */
static bool has_changed_within(const struct http_head *response, double since_s)
{
    int64_t date = http_date(response->value[HTTP_DATE]), modified = http_date(response->value[HTTP_LAST_MODIFIED]);

    return date != HTTP_NO_DATE && modified != HTTP_NO_DATE && (double)(date - modified) + DATE_ERROR_S < since_s;
}

static bool refuses(struct served_head *record, const struct http_head *request, const struct http_response *response, double arrived_at)
{
    struct http_range asked = http_asked_range(request);
    struct http_version present = http_version_of(response);
    enum http_likeness likeness = compare(&record->unchecked, present);
    bool lacks_bytes = response->status == 416 && asked.first != HTTP_NO_NUMBER && asked.first < record->unchecked.version.bytes;
    double since_s = arrived_at - record->served_at;

    /* A change after the hit would also affect a reader without a cache. */
    if (likeness == HTTP_SAME_VERSION || since_s > HTTP_BELIEVED_S || has_changed_within(&response->head, since_s))
        record->unchecked.readers = 0;
    if (record->unchecked.readers && ((likeness == HTTP_OTHER_VERSION && http_asks_fixed_bytes(request)) || lacks_bytes))
        outdate(record);
    else if (!stops_at_outdated_size(record, asked, present))
        return false;
    record->outdated.readers--;
    return true;
}

bool http_served_heads_refuse(struct http_served_heads *heads, struct http_address address, const struct http_response *response,
                              double arrived_at)
{
    uint64_t hash = hash_of_url(address);

    lock(heads);
    struct served_head *record = find(heads, hash);
    bool is_refused = record && refuses(record, address.request, response, arrived_at);
    unlock(heads);
    return is_refused;
}

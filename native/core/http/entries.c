/* See entries.h. */
#include "core/http/entries.h"

#include <math.h>

#define SLACK_S 1.0             /* an entry is not stored again to gain less than this */

static bool has_conditions(const struct http_reply *reply) { return http_is_conditional(http_conditions_for(&reply->response)); }

void http_entry_make(struct http_entry *entry, const struct http_reply *reply, const struct http_terms *terms,
                     const struct http_arrival *arrival, struct arena *arena)
{
    struct http_lifetime lifetime = http_lifetime_of(&reply->response, terms, arrival->trip);

    *entry = (struct http_entry){0};
    if (lifetime.age_s >= lifetime.loading_s || arrival->has_signing_keys) {
        lifetime.fresh_s = lifetime.loading_s = 0;
        if (lifetime.age_s >= lifetime.failing_s) {
            if (!has_conditions(reply))
                return;
            lifetime = (struct http_lifetime){0};
        }
    }
    entry->reply = *reply;
    http_head_init(&entry->reply.response.head, http_for_others(&reply->response.head, arena), arena);
    entry->lifetime = lifetime;
    entry->needs_token = true;
    entry->terms = *terms;
    entry->arrival = *arrival;
    entry->first_age_s = lifetime.age_s;
}

static bool are_equal(const struct http_terms *a, const struct http_terms *b)
{
    return a->has_ttl == b->has_ttl && (!a->has_ttl || a->ttl_s == b->ttl_s) && a->stale_s == b->stale_s && a->force == b->force &&
           a->is_named == b->is_named;
}

/* Make an entry as it would be if `stored` had arrived under these terms. */
static void judge_again(struct http_entry *entry, const struct http_entry *stored, const struct http_terms *terms, double left_s,
                        struct arena *arena)
{
    struct http_reply reply = stored->reply;

    reply.response.head.value[HTTP_AGE] = stored->arrival.stated_age;
    if (http_why_unstored(&reply.response, terms, stored->arrival.has_authorization)) {
        *entry = (struct http_entry){0};
        return;
    }
    http_entry_make(entry, &reply, terms, &stored->arrival, arena);
    struct http_lifetime *lifetime = &entry->lifetime;
    lifetime->age_s += stored->lifetime.age_s - stored->first_age_s;
    double useful_s = fmin(fmax(lifetime->loading_s, lifetime->failing_s), HTTP_STORED_S_MAX) - lifetime->age_s;
    entry->goes_early = useful_s > left_s + SLACK_S;
}

void http_entry_update(struct http_entry *entry, const struct http_residence *residence, const struct http_terms *terms,
                       struct arena *arena)
{
    if (http_entry_has_reply(entry))
        entry->kept_s = residence->stored_s + entry->lifetime.age_s - entry->first_age_s;
    /* The last step of a refresh resets the store's age, but keeps the time of expiry. So the greater age counts. */
    entry->lifetime.age_s += fmax(residence->counted_s, residence->stored_s - residence->left_s);
    if (!http_entry_has_reply(entry) || (residence->has_terms && are_equal(&entry->terms, terms)))
        return;
    struct http_entry stored = *entry;
    judge_again(entry, &stored, terms, residence->left_s, arena);
    entry->token = stored.token;
    entry->needs_token = false;
    entry->source = stored.source;
    entry->kept_s = stored.kept_s;
    entry->has_other_terms = residence->has_terms && stored.lifetime.failing_s > 0 && entry->lifetime.failing_s <= 0;
    entry->other_terms = stored.terms;
}

double http_entry_stored_s(const struct http_entry *entry)
{
    const struct http_lifetime *lifetime = &entry->lifetime;
    double stored_s = fmax(lifetime->loading_s, lifetime->failing_s) - lifetime->age_s;

    if (!http_entry_is_shareable(entry) || has_conditions(&entry->reply))
        stored_s = fmax(stored_s, fmax(lifetime->fresh_s - lifetime->age_s, 0) + HTTP_KEPT_S);
    if (http_entry_has_reply(entry))
        stored_s = fmax(stored_s, entry->kept_s - (lifetime->age_s - entry->first_age_s));
    return fmin(stored_s, HTTP_STORED_S_MAX);
}

bool http_entry_replaces(const struct http_entry *entry, const struct http_entry *earlier)
{
    if (!earlier || earlier->lifetime.failing_s > 0 || (entry->lifetime.failing_s > 0 && !earlier->has_other_terms))
        return true;
    struct http_conditions present = http_conditions_for(&entry->reply.response), former = http_conditions_for(&earlier->reply.response);
    return !span_equal(present.etag, former.etag) || !span_equal(present.modified, former.modified);
}

/* Dependent results in the fleet (see fleet.h). The function of such a key asks for its inner key, and returns that
 * value with a header in front, as the binding does. */
#include "fleet_state.h"

#include <stdlib.h>

#include "core/base/errors.h"
#include "core/cache/collector.h"

struct dependent_run {
    struct collector collector;
    struct blob *value;             /* the inner result's, without a header */
    struct dependent_run *earlier;
};

void fleet_dependents_start(struct fleet *f, unsigned i)
{
    if (!f->config.ledger_names)
        return;
    if (!replication_keep_ledger(node_replication(fleet_node(f, i)), f->now_ms))
        abort();
    struct ledger *l = dependents_ledger(cache_store(fleet_cache(f, i)));
    l->names_max = f->config.ledger_names;
    l->broken_rules = f->config.broken_ledger_rules;
}

void fleet_dependents_free(struct fleet *f)
{
    for (struct dependent_run *run = f->latest_run, *earlier; run; run = earlier) {
        earlier = run->earlier;
        collector_deinit(&run->collector);
        blob_unref(run->value);
        free(run);
    }
}

struct dependent_run *fleet_dependents_begin(struct fleet *f, unsigned node, const char *key)
{
    if (strncmp(key, FLEET_DEPENDENT, strlen(FLEET_DEPENDENT)) != 0)
        return NULL;
    struct dependent_run *run = calloc(1, sizeof *run);
    if (!run)
        abort();
    collector_init(&run->collector, fleet_cache(f, node));
    run->earlier = f->latest_run;
    return f->latest_run = run;
}

bool fleet_dependents_asks_again(struct caller *a, const struct answer *answer)
{
    if (answer->outcome != OUTCOME_FAILED || !span_equal(blob_span(answer->blob), span_text(ERROR_OUTDATED)))
        return false;
    if (a->times_outdated++) {
        a->question.here = true;
        a->question.ask.flags |= MESSAGE_FRESH;
    }
    return a->waiter.loads;
}

struct span fleet_dependents_take(struct fleet *f, struct caller *a, const struct answer *answer)
{
    struct span whole = blob_span(answer->blob), value = whole;
    uint8_t value_type = answer->value_type;
    uint32_t header_bytes = uses_skip(&value_type, &value);
    struct dependent_run *run = a->outer.run;

    if (!run || answer->outcome != OUTCOME_VALUE)
        return value;
    struct cache *s = fleet_cache(f, a->node);
    struct used_result used = {
        .key = span_text(a->key),
        .header = span_of(whole.at, header_bytes),
        .channel_hash = cache_channel_hash(s, fleet_channel(a->key)),
        .tags = a->has_run ? fleet_tags(f, a->key) : answer->tags,
        .version = answer->delete_id,
        .stored_ms = a->has_run ? NEVER_MS : answer->stored_ms,
        .expires_ms = answer->expires_ms,
        .is_unsure = answer->updated,
    };
    collector_add_result(&run->collector, s, &used, f->now_ms);
    run->value = blob_copy(value);
    return value;
}

struct blob *fleet_dependents_seal(struct fleet *f, const struct event *e, struct loaded *item)
{
    struct dependent_run *run = e->run;
    struct blob *header = collector_draft(&run->collector);
    bool is_sealed = header && collector_seal(&run->collector, fleet_cache(f, e->node), header, f->now_ms);

    blob_unref(item->blob);
    if (is_sealed) {
        item->ttl_ms = (uint32_t)min_u64(item->ttl_ms, run->collector.expires_ms - min_u64(f->now_ms, run->collector.expires_ms));
        item->value_type = VALUE_PLAIN;
        item->blob = blob_new(header->bytes + run->value->bytes);
        uint8_t *at = blob_fill(item->blob);
        span_copy(blob_span(header), &at);
        span_copy(blob_span(run->value), &at);
    } else {
        item->blob = blob_copy(span_text(ERROR_OUTDATED));
    }
    blob_unref(header);
    return is_sealed ? NULL : run->value;
}

/* See manifests.h. */
#include "core/store/manifests.h"

#include "core/base/memory.h"
#include "core/store/store_state.h"

#define DROPPED_MAX 256u

bool manifests_is_piece(struct span key)
{
    size_t at = 0;

    if (key_has_copies(key))
        return false;
    while (at < key.bytes && key.at[at] != '=' && key.at[at] != ':' && key.at[at] != '/')
        at++;
    return at + 1 < key.bytes && key.at[at] == ':' && key.at[at + 1] == '=';
}

/* Return whether the pieces must stay although their manifest is replaced.
 * A touch or a repair stores the same manifest again. After a refresh, others still have copies of
 * the old result, which is good until it expires. */
static bool keeps_pieces(const struct entry *e, struct span manifest, const struct store_item *successor)
{
    return (!e->is_set && !successor->is_set) ||
           span_equal(manifest, successor->blob ? blob_span(successor->blob) : successor->bytes);
}

void manifests_note(struct store *s, const struct entry *e, const struct store_item *successor)
{
    struct span value = span_of(key_at(e) + e->key_bytes, e->value_bytes);

    if (!manifest_is((uint8_t)e->value_type, value) || e->queue == COPIES ||
        s->manifest_count == DROPPED_MAX || (successor && keeps_pieces(e, value, successor)))
        return;
    struct dropped_manifest *m = mem_alloc(sizeof *m);
    if (!m)
        return;
    m->key_bytes = e->key_bytes;
    m->bytes = value.bytes;
    memcpy(m->key, key_at(e), m->key_bytes);
    memcpy(m->at, value.at, m->bytes);
    m->next = s->manifests;
    s->manifests = m;
    s->manifest_count++;
}

struct dropped_manifest *manifests_take(struct store *s)
{
    struct dropped_manifest *m = s->manifests;

    if (m) {
        s->manifests = m->next;
        s->manifest_count--;
    }
    return m;
}

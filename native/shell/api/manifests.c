/* The public function that takes the manifests which the store has dropped (core/store/manifests.h). */
#include "peerage.h"

#include "core/base/errors.h"
#include "core/base/memory.h"
#include "core/store/manifests.h"
#include "shell/runtime/runtime.h"

_Static_assert(PEERAGE_MANIFEST_TAG == MANIFEST_TAG, "one tag");
_Static_assert(sizeof (struct peerage_manifest){0}.key == KEY_BYTES_MAX &&
               sizeof (struct peerage_manifest){0}.at == STORE_INLINE_BYTES_MAX, "room for each");

int peerage_take_manifest(peerage *p, struct peerage_manifest *out)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    shell_lock(p);
    struct dropped_manifest *m = manifests_take(cache_store(node_cache(p->node)));
    pthread_mutex_unlock(&p->lock);
    if (!m)
        return 0;
    out->key_bytes = m->key_bytes;
    out->bytes = m->bytes;
    memcpy(out->key, m->key, m->key_bytes);
    memcpy(out->at, m->at, m->bytes);
    mem_free(m);
    return 1;
}

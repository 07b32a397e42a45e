/* The public functions that register the definitions of this process's cached functions (core/store/definitions.h). */
#include "core/base/errors.h"
#include "shell/runtime/locked.h"
#include "shell/runtime/runtime.h"

int peerage_define(peerage *p, const void *prefix, size_t bytes, uint64_t digest, int is_strict)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    if (bytes < 1 || bytes > KEY_BYTES_MAX)
        return ERR_TOO_BIG;
    shell_lock(p);
    bool is_added = store_define(cache_store(node_cache(p->node)), span_of(prefix, bytes), stamp_new(digest, is_strict));
    pthread_mutex_unlock(&p->lock);
    return is_added ? 0 : ERR_NOMEM;
}

int peerage_met_other_definition(peerage *p, const void *prefix, size_t bytes)
{
    if (shell_is_foreign(p))
        return ERR_FORKED;
    shell_lock(p);
    bool has_met = definitions_have_refused(store_definitions(cache_store(node_cache(p->node))), span_of(prefix, bytes));
    pthread_mutex_unlock(&p->lock);
    return has_met;
}

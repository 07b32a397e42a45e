/* For the binding: local hits together with their kept objects (core/store/kept.h). */
#ifndef PEERAGE_SHELL_CLIENT_LOCAL_HITS_H
#define PEERAGE_SHELL_CLIENT_LOCAL_HITS_H

#include "core/store/kept.h"
#include "peerage.h"

struct kept_search {
    struct kept_reader reader;
    void (*retain)(void *object);   /* gives the caller a reference. It runs under the node's lock */
    struct kept_found found;        /* the result; all zero at first */
};

/* peerage_get, which also searches unless `search` is NULL. */
int local_hits_get(peerage *, struct span key, struct peerage_answer *, struct kept_search *search);
/* The search for a value that any other call has answered with. */
void local_hits_search(peerage *, const struct kept_source *, struct kept_search *);
/* kept_add. The object is released as peerage_set_release says. */
enum kept_verdict local_hits_keep(peerage *, const struct kept_source *, struct kept_reader, void *object,
                                  size_t bytes);

#endif

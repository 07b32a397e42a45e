/* Tracking the workers that miss a node's writes (see directory.h). */
#include "core/ownership/directory.h"

void absentees_add(struct absentees *all, const struct addr *a)
{
    if (a->port && all->count < ABSENTEES_MAX)
        all->at[all->count++] = *a;
}

/* Return whether one of the last workers is handing its entries to this guest. A worker that has no files becomes a
 * guest as it drains, and hands its entries to the other guests. */
static bool inherits(const struct directory_view *d, const struct member_list *list)
{
    for (unsigned i = 0; i < d->last_workers.count; i++) {
        int at = member_list_find(list, &d->last_workers.at[i]);
        if (at >= 0 && list->members[at].draining)
            return true;
    }
    return false;
}

void directory_follow(struct directory_view *d, const struct member_list *list)
{
    bool had_workers = !d->lacks_workers, is_guest = list->self >= 0 && list->members[list->self].guest;

    d->lacks_workers = is_guest && !member_list_has_worker(list);
    if (!d->lacks_workers || (had_workers && inherits(d, list)))
        d->last_workers.count = 0;
    for (unsigned i = 0; is_guest && !d->lacks_workers && i < list->count; i++) {
        if (!list->members[i].guest && !list->members[i].observer)
            absentees_add(&d->last_workers, &list->members[i].addr);
    }
}

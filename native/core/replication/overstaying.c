/* The duty of a stopping worker whose requests don't end (see overstaying.h). */
#include "core/replication/overstaying.h"

#include "core/replication/replication_state.h"

enum overstaying_duty overstaying_duty_of(const struct replication *r)
{
    const struct member_list *list = r->view->list;
    bool has_earlier_release = false;
    bool is_first = true;       /* of the overstaying owners, by address */

    for (int i = 0; list && i < (int)list->count; i++) {
        const struct listed_member *m = &list->members[i];
        const struct partner *p = partners_find(r, m->node_id);
        if (!p || !m->candidate || m->guest)
            continue;
        if (m->overstays)
            is_first &= list->self < i;
        else if (p->sync.has_annex)
            return OVERSTAYING_DRAINS;
        else
            has_earlier_release = true;
    }
    if (!has_earlier_release)
        return OVERSTAYING_SAVES;
    return is_first ? OVERSTAYING_OWNS : OVERSTAYING_DRAINS;
}
